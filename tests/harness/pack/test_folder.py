"""The folder of `knhk pack` reproduces a failure where the sender's project does not exist."""

import json
import re
import shutil
import sys
from pathlib import Path

import pytest

from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.backends.simulator.lockstep.kernel.project_path import GO_MARK
from harness.cli.parser import main
from harness.pack import copies, folder
from harness.pack.copies import FileCopier
from harness.pack.files import RequiredFiles
from harness.pack.placeholders import Placeholders
from harness.plan.stored_plan import read_plan
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.lockstep.odd_subject import needs_virtual_time

BUG = Path("bug")
EXAMPLES = Path(__file__).resolve().parents[3] / "docs" / "examples"
needs_namespaces = pytest.mark.skipif(bool(why_not_isolated()), reason=str(why_not_isolated()))


def files_in(directory):
    return {
        file.relative_to(directory).as_posix(): file.read_bytes() for file in directory.rglob("*") if file.is_file()
    }


def assert_reproduces_elsewhere(project):
    """Return the folder's files."""
    assert main(["pack", "store", "bug"]) == 0
    files = files_in(BUG)
    assert [name for name, content in files.items() if bytes(project.root) in content] == []
    code, record, output = project.replay_elsewhere(BUG)
    assert (code, record["trace_hash"]) == (1, json.loads(files["pack.json"])["trace_hash"])
    assert "another build" not in output and "the stored run was of" not in output
    return files


def subject_files(files):
    return {name.removeprefix("subject/") for name in files if name.startswith("subject/")} - {"pyproject.toml"}


def test_a_folder_has_what_the_run_needs_and_no_secret(project, monkeypatch, capsys):
    monkeypatch.setenv("IDS_TOKEN", "t0ken-of-the-shell")
    project.write("test/.env", "LICENSE=0123456789abcdef0123\n")
    project.write("test/notes.txt", "private")
    project.write("test/settings/first.txt", "7")
    project.write("test/faults_of_ours.py", OWN_FAULT)
    project.edit(
        "test/restart.toml", 'fault = "kill", nodes = [0]', 'fault = "faults_of_ours:Restart", token = "in-the-plan-3"'
    )
    project.edit("test/subject.toml", "\ntypes", '\noptions = { password = "hunter2" }\ntypes')
    project.edit("test/adapter.py", "    return Ids()", TALKATIVE_START)
    project.fail()
    capsys.readouterr()
    files = assert_reproduces_elsewhere(project)

    needed = {"test/subject.toml", "test/adapter.py", "test/faults_of_ours.py", "test/settings/first.txt"}
    assert subject_files(files) == {*needed, "ids/__init__.py", "ids/counting.py"}
    everything = b"".join(files.values()) + capsys.readouterr().out.encode()
    for secret in (b"hunter2", b"t0ken-of-the-shell", b"in-the-plan-3", b"0123456789abcdef0123"):
        assert secret not in everything
    assert b"logged in with SECRET_" in files["log.txt"]
    report = files["README.md"].decode()
    assert "export IDS_TOKEN=SECRET_" in report and "subject/test/.env" in report
    assert r"\<b\>twice" in report
    assert b'href="log.txt"' in files["page.html"] and b"index.html" not in files["page.html"]


OWN_FAULT = """
import knhk


class Restart(knhk.Fault):
    token: str

    async def start(self, nemesis):
        await nemesis.inject("kill", nodes=[0])
"""
TALKATIVE_START = """\
    import os
    from pathlib import Path

    first = (Path(__file__).parent / "settings" / "first.txt").read_text()
    print("logged in with", node.options["password"], os.environ.get("ids_token".upper()), first, __file__)
    return Ids()"""


def test_a_class_and_an_expected_failure_are_red_for_the_reader(project):
    shutil.copy(EXAMPLES / "gossip-log" / "gossip_log.py", "test/packed_log.py")
    shutil.copy(EXAMPLES / "gossip-log" / "hasty.toml", "test/subject.toml")
    project.edit("test/subject.toml", "gossip_log:", "packed_log:")
    project.write("test/restart.toml", POWER_LOSS)
    run = project.fail("--seed", "7")
    anomalies = {
        found["name"]
        for result in json.loads((run / "verdict.json").read_text())["results"]
        for found in result["anomalies"]
    }
    shutil.rmtree("store")
    project.write(
        "test/restart.toml",
        f'{POWER_LOSS}expect = {{ validity = "invalid", anomalies = {json.dumps(list(anomalies))} }}',
    )
    assert main(["run", "test/restart.toml", "--seed", "7"]) == 0
    assert main(["pack", str(run), "bug"]) == 0
    assert subject_files(files_in(BUG)) == {"test/subject.toml", "test/packed_log.py"}
    assert project.replay_elsewhere(BUG)[0] == 1


POWER_LOSS = """
name = "restart"
shows = "x"
load = { duration_s = 0.5 }
workloads = [{ type = "gset", rate = 400 }]
cluster = { nodes = 3, disk_sync_ms_max = 20 }
faults = [{ fault = "kill", disk = "lose-unsynced", nodes = [0, 1, 2], start_s = 0.2, duration_s = 0.1 }]
"""


def test_the_reference_mesh_takes_a_users_checker_along(project):
    project.write("pyproject.toml", "[tool.knhk]\n")
    project.write(
        "test/never_content.py",
        "import knhk\ndef check(_):\n    'All is well.'\n    yield knhk.Anomaly('wrong', 'x', [])",
    )
    campaign = POWER_LOSS.partition("faults")[0].replace("400", "20")
    project.write("test/restart.toml", campaign + 'checks = [{ name = "never_content:check" }]')
    run = project.fail()
    assert main(["pack", "store", "bug"]) == 0  # `pack` replays the folder in a new process
    files = files_in(BUG)
    assert json.loads(files["pack.json"])["trace_hash"] == (run / "trace-hash.txt").read_text().strip()
    assert [name for name, content in files.items() if bytes(project.root) in content] == []
    assert subject_files(files) == {"test/never_content.py"}
    assert b"**The violated rule:** All is well (" in files["README.md"]


@pytest.mark.nightly
@needs_virtual_time
@needs_namespaces
def test_a_server_that_sees_its_own_path_has_one_trace_in_each_copy(project):
    here = Path(__file__).parents[1] / "lockstep"
    shutil.copy(here / "tiny_adapter.py", "test/adapter.py")
    server = (here / "tiny_server.py").read_text()
    project.write("test/tiny_server.py", server.replace("\nway, ", "\ntime.sleep(len(__file__) / 1000)\nway, "))
    project.write("test/subject.toml", 'name = "t"\nadapter = "adapter.py"\ntypes = ["gset"]\noptions.way = "unsynced"')
    project.write("test/restart.toml", POWER_LOSS.replace("400", "20").replace("3, d", "2, d").replace("1, 2]", "1]"))
    project.fail("--backend", "sim")
    files = assert_reproduces_elsewhere(project)
    assert subject_files(files) == {"test/subject.toml", "test/adapter.py", "test/tiny_server.py"}
    assert "| subject/test/tiny\\_server.py |" in files["README.md"].decode()


@needs_virtual_time
@needs_namespaces
def test_a_maelstrom_program_reaches_beyond_its_project_and_is_packed_with_its_modules(project):
    (project.root.parent / "first.txt").write_text("1")
    project.write("test/answers.py", "def reply(body):\n    return {'type': body['type'] + '_ok', 'id': 1}\n")
    project.write("test/node.py", MAELSTROM_NODE)
    words = json.dumps([sys.executable, "-S", str(project.root / "test/node.py")])
    project.write("test/subject.toml", f'name = "ids"\nmaelstrom = {words}\ntypes = ["unique-ids"]')
    project.edit("test/restart.toml", "faults = ", "# ")
    run = project.fail()
    assert "above the project: True" in (run / "log.txt").read_text()
    assert subject_files(assert_reproduces_elsewhere(project)) == {
        "test/subject.toml",
        "test/node.py",
        "test/answers.py",
    }


@needs_virtual_time
@needs_namespaces
def test_a_program_in_go_sees_one_path_wherever_it_is_installed(project):
    project.write("test/answers.py", "def reply(body):\n    return {'type': body['type'] + '_ok', 'id': 1}\n")
    project.write("test/node.py", MAELSTROM_NODE)
    project.edit("test/restart.toml", "faults = ", "# ")
    logs = []
    for directory in ("bin", "another/longer/bin"):
        program = project.root.parent / directory / "starter"
        program.parent.mkdir(parents=True)
        program.write_bytes(b'#!/bin/sh\n# %b\necho "started as $0" >&2\nexec "$@"\n' % GO_MARK)
        program.chmod(0o755)
        words = json.dumps([str(program), sys.executable, "-S", "node.py"])
        project.write("test/subject.toml", f'name = "ids"\nmaelstrom = {words}\ntypes = ["unique-ids"]')
        logs.append((project.fail() / "log.txt").read_text())
    assert "started as" in logs[0] and logs[0] == logs[1]


MAELSTROM_NODE = """
import json, os, sys
from answers import reply

print("above the project:", os.path.exists(os.path.dirname(__file__) + "/../../first.txt"), file=sys.stderr)
for line in sys.stdin:
    asked = json.loads(line)
    body = reply(asked["body"]) | {"in_reply_to": asked["body"]["msg_id"]}
    print(json.dumps({"src": asked["dest"], "dest": asked["src"], "body": body}), flush=True)
"""


def test_a_compose_project_keeps_its_build_and_loses_its_secrets(project, tmp_path):
    plan = read_plan(project.fail() / "plan.json")
    project.write("test/compose.yaml", COMPOSE)
    project.write("test/app/Dockerfile", "FROM scratch\nCOPY . /app\n")
    project.write("test/app/.env", "A=1\n")
    project.write("test/app/tls.pem", "-----BEGIN " + "PRIVATE KEY-----\nMIIEvQIBADANBg\n")
    project.write("test/app.conf", "connect with from-a-file-9\n")
    project.write("test/db.txt", "from-a-file-9\n")
    project.write("test/variables", "# of Jo\nDB_PASSWORD=from-variables-9\nPORT=7000\nTENANT='acme'\nPEER=app:1\n")
    project.write("test/.gitignore", "variables\n")
    project.edit("test/subject.toml", "adapter =", 'compose = "compose.yaml"\nadapter =')
    try:
        subject = read_subject(Path("test/subject.toml"))
    except BadInput as error:
        if "docker compose" not in str(error):
            raise
        pytest.skip(str(error))
    copier = FileCopier(RequiredFiles(plan, subject, [], Path("store")), subject, Placeholders())
    copier.write_subject(tmp_path / "bug")
    files = files_in(tmp_path / "bug" / "subject" / "test")
    stand_ins = {"variables", "db.txt"}
    assert files.keys() == {"subject.toml", "adapter.py", "compose.yaml", "app/Dockerfile", "app.conf", *stand_ins}
    assert {Path(name).name for name in copier.left_out} == {".env", "tls.pem"}
    variables = re.sub(r"_\d+", "", files["variables"].decode()).splitlines()[1:]
    assert variables == ["DB_PASSWORD=SECRET", "PORT=7000", "TENANT=SECRET", "PEER=app:1"]
    assert files["app.conf"] == b"connect with " + files["db.txt"]
    assert "from-" not in copier.sanitize("from-variables-9") + files["app.conf"].decode()


COMPOSE = """
services:
  app:
    build: app
    env_file: variables
    secrets: [db]
    volumes: ["./app.conf:/app.conf:ro"]
secrets:
  db: { file: db.txt }
"""


@pytest.mark.parametrize(
    ("compiled", "sources"),
    [
        ("lib/Server.class", ["Server.java"]),
        ("target/classes/Server.class", ["Server.java", "pom.xml"]),
        ("build/classes/java/main/org/ids/Server.class", ["src/main/java/org/ids/Server.java", "build.gradle"]),
    ],
)
def test_a_compiled_class_brings_its_source_and_no_other(project, compiled, sources):
    plan = read_plan(project.fail() / "plan.json")
    others = ["Private.java", "src/main/java/org/other/Server.java"]
    for name in (compiled, *sources, *others):
        project.write(f"test/{name}", "")
    project.edit("test/subject.toml", "\ntypes", f'\noptions = {{ main = "{compiled}" }}\ntypes')
    needed = RequiredFiles(plan, read_subject(Path("test/subject.toml")), [], Path("store")).files
    assert [name for name in (*sources, *others) if project.root / "test" / name in needed] == sources


def test_a_folder_that_lacks_a_file_says_so(project, monkeypatch, capsys):
    project.edit("ids/counting.py", "from itertools", "#" * 2000 + "\nfrom itertools")
    stored = files_in(project.fail().resolve())
    monkeypatch.setattr(copies, "FILE_BYTES_MAX", 1000)
    assert main(["pack", "store", "bug"]) == 2
    output = capsys.readouterr().out
    assert "subject/ids/counting.py: it has" in output and "did not reproduce the failure" in output
    assert "**Warning:**" in (BUG / "README.md").read_text()
    assert json.loads(files_in(BUG)["verdict.json"]) == json.loads(stored["verdict.json"])


def test_an_ignored_file_is_packed_only_if_the_user_names_it(project, capsys):
    project.write(".gitignore", "local/\n")
    project.write("test/local/login", "r7Kq2xW9fLp4\n")
    project.write("test/local/first.txt", "7")
    project.edit("test/adapter.py", "    return Ids()", READS_LOCAL_FILES)
    project.fail()
    assert main(["pack", "store", "bug"]) == 2
    files = files_in(BUG)
    assert not any("local" in name for name in files) and b"r7Kq2xW9fLp4" not in b"".join(files.values())
    output = capsys.readouterr().out
    assert "test/local/first.txt: .gitignore ignores it" in output and "--include test/local/first.txt" in output

    assert main(["pack", "store", "second", "--include", "test/local/first.txt"]) == 0
    assert [name for name in files_in(Path("second")) if "local" in name] == ["subject/test/local/first.txt"]
    assert main(["pack", "store", "third", "--include", "test/locale"]) == 64


READS_LOCAL_FILES = """\
    from pathlib import Path

    login = Path(__file__).parent / "local" / "login"
    print((Path(__file__).parent / "local" / "first.txt").read_text(), login.exists() and login.read_text())
    return Ids()"""


def test_pack_overwrites_nothing_and_leaves_no_half_folder(project, monkeypatch, capsys):
    project.fail()
    before = set(Path().iterdir())
    assert main(["pack", "store", "ids"]) == 64
    assert main(["pack", "store", "no/where"]) == 64

    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(folder, "run_trial", interrupt)
    assert main(["pack"]) == 130
    monkeypatch.setattr(folder, "RUN_BYTES_MAX", 10)
    assert main(["pack"]) == 64
    assert set(Path().iterdir()) == before
    assert "pack overwrites nothing" in capsys.readouterr().err


def test_a_valid_run_has_nothing_to_pack(project, capsys):
    project.edit("test/restart.toml", "faults = ", "# ")
    assert main(["run", "test/restart.toml"]) == 0
    assert "knhk pack" not in capsys.readouterr().out
    assert main(["pack", "store/restart/latest"]) == 64
    assert "no failure to pack" in capsys.readouterr().err
