"""`init` writes a project that works, and changes nothing that was there."""

import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from harness.cli.init import CAMPAIGN, MESH, SERVER, init
from harness.cli.parser import main
from harness.explain.render import failing_anomalies
from harness.fit.fit import plan_for
from harness.plan.campaign import parse_campaign, read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from harness.run.target import where_to
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.places import ROOT
from tests.harness.namespaces.servers_here import needs_namespaces, run

SETTINGS = {"subject": "subject.toml", "campaigns": ["campaigns"], "corpus": "corpus", "store": "store"}
WORKFLOW = ".github/workflows/knhk-nightly.yml"
FOR_CI = (WORKFLOW, ".github/workflows/knhk.yml", ".gitignore", "corpus/.gitkeep")


def files(directory: Path) -> dict[str, bytes]:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("", ""),
        ("ACKNOWLEDGE_EARLY = False", "ACKNOWLEDGE_EARLY = True"),
        ("in records:", "in []:"),
        ("self.config.fanout", "0"),
        ("config.random.getrandbits(64):x", "config.name"),
        (".add(element)", ".add(str(element))"),
        ("body.get(author, 0) :", "-1:"),
    ],
)
def test_the_campaign_passes_the_mesh_and_finds_bugs_in_it(right, wrong, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    assert init(tmp_path) == 0
    module, subject = tmp_path.name, tmp_path / "subject.toml"  # a process imports each name only once
    (tmp_path / f"{module}.py").write_text((tmp_path / MESH).read_text().replace(right, wrong))
    subject.write_text(subject.read_text().replace("my_mesh", module))
    campaign = parse_campaign((tmp_path / "campaigns" / CAMPAIGN).read_bytes(), source="x")
    verdict = execute(compile_campaign(campaign, 0, source="x"), subject=read_subject(subject)).verdict
    assert verdict.validity == ("invalid" if wrong else "valid"), verdict


def test_a_second_init_changes_nothing(tmp_path, capsys):
    init(tmp_path / "new")
    (tmp_path / "new" / MESH).write_text("mine")
    before = files(tmp_path)
    assert capsys.readouterr().out.count("wrote ") == len(before)
    assert init(tmp_path / "new") == 0
    output = capsys.readouterr().out
    assert files(tmp_path) == before and "wrote " not in output and "added " not in output


@pytest.mark.parametrize("before", [b"", b"# [tool.knhk]", b"[tool.x]\r\na = 1\r\n", b"\xef\xbb\xbf[project]\n"])
def test_the_table_is_appended(before, tmp_path):
    path = tmp_path / "pyproject.toml"
    path.write_bytes(before)
    init(tmp_path)
    assert path.read_bytes().startswith(before)
    assert tomllib.loads(path.read_text("utf-8-sig"))["tool"]["knhk"] == SETTINGS


@pytest.mark.parametrize("before", [b"[tool", b"tool = 1", b"tool = { x = 1 }", b"tool.knhk.subject = 1", b"\xff"])
def test_a_bad_pyproject_is_refused_before_anything_is_written(before, tmp_path):
    (tmp_path / "pyproject.toml").write_bytes(before)
    with pytest.raises(BadInput, match=r"pyproject\.toml"):
        init(tmp_path)
    assert files(tmp_path) == {"pyproject.toml": before}


def test_an_existing_table_says_where_the_files_go(tmp_path):
    (tmp_path / "pyproject.toml").write_text('[tool.knhk]\nsubject = "a/s.toml"\ncampaigns = "b"\nstore = "c: #d"')
    init(tmp_path)
    assert set(files(tmp_path)) == {"pyproject.toml", "a/s.toml", f"a/{MESH}", f"b/{CAMPAIGN}", *FOR_CI}
    assert yaml.safe_load((tmp_path / WORKFLOW).read_text())["env"]["NIGHTS"] == "c: #d/nights"


def test_a_project_with_its_own_subject_gets_no_example(tmp_path):
    (tmp_path / "subject.toml").write_text('name = "mine"')
    init(tmp_path)
    assert set(files(tmp_path)) == {"pyproject.toml", "subject.toml", f"campaigns/{CAMPAIGN}", *FOR_CI}


def test_the_campaign_fits_the_types_of_the_subject(tmp_path):
    init(tmp_path, template="asyncio")
    file = tmp_path / "subject.toml"
    file.write_text(file.read_text().replace("gset", "register"))
    plan = plan_for(read_campaign(tmp_path / "campaigns" / CAMPAIGN), 0, where_to("sim", file), source="x")
    assert {entry.workload for entry in plan.objects} == {"register"}
    assert "gset" not in (tmp_path / "campaigns" / CAMPAIGN).read_text() + str(plan.fitted)


def test_only_a_campaign_that_fits_itself_may_leave_out_the_type():
    with pytest.raises(BadInput, match="type"):
        parse_campaign(b'name = "a"\nshows = "b"\n[[workloads]]\nrate = 5', source="x")


@pytest.mark.parametrize(
    ("adapter", "type", "seconds"),
    [
        ("def command(node): ...\nclass Client:\n def submit(s, k, j): ...\n def effects(s, k): ...", "job-queue", 4.5),
        ("async def start(node): ...\nclass Store:\n def write(s, k, v): ...\n def read(s, k): ...", "register", 8),
    ],
)
def test_an_adapter_gets_its_subject_file_and_the_campaign_for_its_backend(tmp_path, adapter, type, seconds):
    (tmp_path / "adapter.py").write_text(adapter)
    assert main(["init", str(tmp_path)]) == 0
    assert read_subject(tmp_path / "subject.toml").types == (type,)
    assert read_campaign(tmp_path / "campaigns" / CAMPAIGN).load.duration_s == seconds


def test_an_example_says_that_it_is_one_and_names_a_compose_file_in_sight(tmp_path, capsys):
    (tmp_path / "adapter.py").write_text("class PaymentAdapter:\n    def add(self): ...")
    (tmp_path / "deploy").mkdir()
    (tmp_path / "deploy/docker-compose.prod.yml").touch()
    assert main(["init", str(tmp_path)]) == 0
    output = capsys.readouterr().out
    assert "the subject is an example" in output and "--compose deploy/docker-compose.prod.yml" in output


def test_a_named_template_is_written_beside_a_compose_file(tmp_path):
    (tmp_path / "compose.yaml").touch()
    assert main(["init", str(tmp_path), "--template", "class"]) == 0
    assert (tmp_path / MESH).exists()


def test_the_folders_of_an_application_are_left_to_it(tmp_path):
    for name in ("store", "campaigns"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "models.py").touch()
    init(tmp_path)
    table = tomllib.loads((tmp_path / "pyproject.toml").read_text())["tool"]["knhk"]
    assert table == SETTINGS | {"store": "knhk-store", "campaigns": ["knhk-campaigns"]}
    assert (tmp_path / ".gitignore").read_text() == "/knhk-store/\n__pycache__/\n"


@pytest.mark.parametrize(
    ("before", "added"),
    [
        (b"*.pyc", b"\n/store/\n/.venv/\n__pycache__/\n"),
        (b".venv\r\n__pycache__\r\n", b"/store/\r\n"),
        (b"store/\n.venv/\n__pycache__/\n", b""),
        ("a\n".encode("utf-16"), b""),
    ],
)
def test_git_ignores_the_store_and_the_environment(tmp_path, monkeypatch, before, added):
    monkeypatch.setattr(sys, "prefix", str(tmp_path / ".venv"))
    (tmp_path / ".gitignore").write_bytes(before)
    init(tmp_path)
    assert (tmp_path / ".gitignore").read_bytes() == before + added


@pytest.mark.parametrize("bug", [False, True])
def test_the_campaign_passes_the_asyncio_example_and_finds_its_bug(bug, tmp_path):
    init(tmp_path, template="asyncio")
    (tmp_path / SERVER).write_text((tmp_path / SERVER).read_text().replace("EARLY = False", f"EARLY = {bug}"))
    where = where_to("sim", tmp_path / "subject.toml")
    plan = plan_for(read_campaign(tmp_path / "campaigns" / CAMPAIGN), 1, where, source="x")
    assert execute(plan, subject=where.subject, repeat=False).verdict.validity == ("invalid" if bug else "valid")


@needs_namespaces
def test_the_example_server_runs(tmp_path):
    init(tmp_path, template="server")
    assert run(read_subject(tmp_path / "subject.toml"), seconds=1).verdict.validity == "valid"


@needs_namespaces
def test_the_campaign_of_the_example_server_finds_its_bug(tmp_path):
    """tests/docs/test_ci_jobs.py runs it with the correct server."""
    init(tmp_path, template="server")
    (tmp_path / SERVER).write_text((tmp_path / SERVER).read_text().replace("EARLY = False", "EARLY = True"))
    where = where_to("local", tmp_path / "subject.toml")
    campaign = read_campaign(tmp_path / "campaigns" / CAMPAIGN)
    verdict = execute(plan_for(campaign, 0, where, source="x"), backend="local", subject=where.subject).verdict
    assert "durability/lost-write" in failing_anomalies(verdict)


def test_nothing_is_written_through_a_link_to_the_outside(tmp_path):
    project, outside = tmp_path / "project", tmp_path / "outside"
    project.mkdir()
    outside.mkdir()
    (project / MESH).symlink_to(outside / "missing")
    (project / "campaigns").symlink_to(outside)
    init(project)
    assert files(outside) == {}


def test_a_file_in_the_way_is_named(tmp_path):
    (tmp_path / "campaigns").write_text("mine")
    with pytest.raises(BadInput, match="campaigns: cannot be written"):
        init(tmp_path)


@pytest.mark.parametrize(
    "options",
    [
        *(["--template", name] for name in ("class", "server", "asyncio", "maelstrom")),
        ["--maelstrom", "maelstrom test -w broadcast --bin /bin/cat"],
    ],
)
def test_the_next_steps_are_the_readmes_and_the_commented_keys_are_valid(tmp_path, capsys, options):
    assert main(["init", str(tmp_path), *options]) == 0
    steps = capsys.readouterr().out.partition("next:\n")[2].splitlines()
    commands = [step.strip().partition("  ")[0] for step in steps[:2]]
    assert commands == ["knhk check-subject", "knhk sweep --for 2m"]
    assert all(command in (ROOT / "README.md").read_text() for command in commands)
    file = tmp_path / "subject.toml"
    before = read_subject(file)
    file.write_text(file.read_text().replace("# offers =", "offers =").replace("# tolerates =", "tolerates ="))
    after = read_subject(file)
    assert {*after.offers, *after.tolerates} > {*before.offers, *before.tolerates}
