"""The CI jobs of `init` have what the project needs.  tests/docs/test_ci_jobs.py runs them."""

import json
import sys
from importlib import metadata

import pytest
import yaml

from harness.cli.ci.jobs import outdated_lines
from harness.cli.init import init
from harness.project import find_project

GIT = {"vcs_info": {"vcs": "git", "commit_id": "abc"}}
COMMIT, NIGHTLY = ".github/workflows/knhk.yml", ".github/workflows/knhk-nightly.yml"


@pytest.fixture
def project(tmp_path):
    (tmp_path / "project/.git").mkdir(parents=True)
    return tmp_path / "project"


@pytest.fixture(autouse=True)
def install(tmp_path, monkeypatch):
    """Give `init` an environment that has only the harness.  Calling the result installs a package there."""
    site = tmp_path / "environment"

    def install(name, *requirements, origin=None):
        folder = site / f"{name.replace('-', '_')}-1.0.dist-info"
        folder.mkdir(parents=True, exist_ok=True)
        lines = [f"Name: {name}", "Version: 1.0", *(f"Requires-Dist: {line}" for line in requirements)]
        (folder / "METADATA").write_text("\n".join(lines))
        if origin:
            (folder / "direct_url.json").write_text(json.dumps(origin))

    install("knhk-harness", "pytest>=8", "uvloop; extra == 'test'")
    install("pytest")
    install("pip")
    monkeypatch.setattr(sys, "prefix", str(site))
    monkeypatch.setattr(metadata, "distributions", lambda: map(metadata.Distribution.at, site.iterdir()))
    monkeypatch.setattr(metadata, "distribution", lambda _: metadata.Distribution.at(next(site.glob("knhk*"))))
    return install


def variables(file):
    return yaml.safe_load(file.read_text())["env"]


@pytest.mark.parametrize(
    ("origin", "source"),
    [
        ({"url": "https://me:secret@example.org/k.git", **GIT}, "git+https://example.org/k.git@abc"),
        ({"url": "https://example.org/k.zip", "subdirectory": "a"}, "https://example.org/k.zip#subdirectory=a"),
        ({"url": "https://example.org/k.whl?token=secret"}, ""),
        ({"url": "ssh://git@example.org/k.git", **GIT}, ""),
        ({"url": "file:///my%20clone"}, "knhk-wheel/knhk_harness-1.0-py3-none-any.whl"),
        (None, ""),
    ],
)
def test_the_jobs_install_the_harness_from_its_origin_or_ask_for_one(origin, source, project, install, capsys):
    install("knhk-harness", origin=origin)
    init(project)
    output = capsys.readouterr().out
    assert variables(project / COMMIT)["KNHK_SOURCE"] == variables(project / NIGHTLY)["KNHK_SOURCE"] == source
    assert ("fill in KNHK_SOURCE" in output) == (not source)
    assert ("--wheel-dir knhk-wheel '/my clone'" in output) == source.endswith(".whl")
    assert "secret" not in (project / COMMIT).read_text() + output


def test_the_jobs_install_what_the_user_has_installed(project, install):
    install("Celery", "kombu>=5", "redis; extra == 'redis'")
    install("hen", "egg")
    install("egg", "hen")
    install("shop", origin={"url": (project / "src/shop").as_uri()})
    install("fork", origin={"url": "https://me:secret@example.org/f.git", **GIT})
    for name in ("kombu", "redis", "uvloop"):
        install(name)
    init(project)
    assert sorted(variables(project / COMMIT)["KNHK_PACKAGES"].split()) == [
        "./src/shop",
        "celery==1.0",
        "egg==1.0",
        "git+https://example.org/f.git@abc",
        "redis==1.0",
        "uvloop==1.0",
    ]


def test_the_packages_of_a_system_are_left_to_the_user(project, install, monkeypatch, capsys):
    install("python-apt")
    monkeypatch.setattr(sys, "base_prefix", sys.prefix)
    init(project)
    assert variables(project / COMMIT)["KNHK_PACKAGES"] == "" and "KNHK_PACKAGES" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("subject", "compose_file", "images", "tools"),
    [
        ('compose = "compose.yaml"', "a/compose.yaml", "", ""),
        ('compose = ["../compose.yaml", "b #c.yaml"]', "compose.yaml:a/b #c.yaml", "", ""),
        ('image = "etcd:3.5"\nprevious = "old.toml"', "", "etcd:3.5 etcd:3.4", ""),
        ("ports.peer = 2380", "", "", "toxiproxy-server"),
        ("image = 1", "", "", ""),
        ("[not TOML", "", "", ""),
    ],
)
def test_the_jobs_name_what_the_subject_needs(project, subject, compose_file, images, tools):
    (project / "pyproject.toml").write_text('[tool.knhk]\nsubject = "a/subject.toml"')
    (project / "a").mkdir()
    (project / "a/subject.toml").write_text(subject)
    (project / "a/old.toml").write_text('image = "etcd:3.4"')
    init(project)
    for job in (COMMIT, NIGHTLY):
        written = variables(project / job)
        assert (written["COMPOSE_FILE"], written["KNHK_IMAGES"], written["KNHK_TOOLS"]) == (compose_file, images, tools)


def test_a_second_init_adds_what_the_project_has_come_to_need_and_keeps_the_edits(project, install):
    init(project, template="server")
    assert outdated_lines(find_project(project)) == []
    edited = (project / COMMIT).read_text() + "      - run: pip install pika==0.9  # mine\n"
    (project / COMMIT).write_text(edited)
    install("redis")
    install("pika")
    with (project / "subject.toml").open("a") as subject:
        subject.write('image = "redis"\n')
    (note,) = outdated_lines(find_project(project))
    assert "redis==1.0, redis" in note and "knhk init" in note

    init(project)
    expected = edited.replace('PACKAGES: ""', 'PACKAGES: "redis==1.0"').replace('IMAGES: ""', 'IMAGES: "redis"')
    assert (project / COMMIT).read_text() == expected
    assert variables(project / NIGHTLY)["KNHK_PACKAGES"] == "pika==1.0 redis==1.0"
    assert outdated_lines(find_project(project)) == []


@pytest.mark.parametrize("template", ["asyncio", "server"])
def test_each_test_runs_as_root_and_only_a_simulated_subject_gets_a_sweep(project, template):
    init(project, template=template)
    commands = [
        step["run"]
        for file in (COMMIT, NIGHTLY)
        for job in yaml.safe_load((project / file).read_text())["jobs"].values()
        for step in job["steps"]
        if "working-directory" in step
    ]
    assert all(command.startswith("sudo ") for command in commands)
    assert len(commands) == 2 + (template == "asyncio") == 2 + sum("sweep" in command for command in commands)


def test_each_project_of_a_repository_has_its_own_jobs_at_the_root(project):
    for _ in range(2):
        for folder in ("services/shop", "services/mail", "."):
            init(project / folder)
    jobs = {file.name: variables(file)["KNHK_PROJECT"] for file in project.rglob("*.yml")}
    assert {file.parent for file in project.rglob("*.yml")} == {project / ".github/workflows"}
    assert jobs == {
        f"{name}{job}.yml": folder
        for name, folder in [("knhk", "services/shop"), ("knhk-services-mail", "services/mail"), ("knhk-root", ".")]
        for job in ("", "-nightly")
    }


def test_a_pipeline_of_gitlab_stays_as_it_is(project, capsys):
    (project / ".gitlab-ci.yml").write_text("include: [mine.yml]\n")
    init(project)
    assert (project / ".gitlab-ci.yml").read_text() == "include: [mine.yml]\n" and not (project / ".github").exists()
    assert "- local: .gitlab/knhk.yml" in capsys.readouterr().out
    assert yaml.safe_load((project / ".gitlab/knhk.yml").read_text()).keys() == {".knhk", "knhk", "knhk-nightly"}
