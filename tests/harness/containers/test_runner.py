"""The runner container: which commands get one, what it may do, and what is left after each kind of end."""

import json
import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from harness.backends.containers.runner import engines, files
from harness.backends.containers.runner.doctor import describe
from harness.backends.containers.runner.need import needs_runner
from harness.backends.containers.runner.record import Record, tidy_files
from harness.backends.docker.engine import connect
from harness.backends.docker.leftovers import RUNNER
from harness.cli.in_runner import entry_target, written_by
from harness.cli.parser import build_parser, main
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.namespaces.servers_here import a_server
from tests.harness.namespaces.test_rootless import AS_USER

USER = 4321
TESTED = {"ServerVersion": "20.10.24", "OperatingSystem": "Debian", "Architecture": "x86_64", "CgroupVersion": "1"}
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to another user")
with_engine = pytest.mark.containers(problem=engines.why_no_runner())

OUTSIDE = f"""
import os, sys
from pathlib import Path
from harness.backends.containers.runner.launch import run_in_runner
os.geteuid = lambda: {USER}
sys.exit(run_in_runner([sys.executable, "-c", sys.argv[1]], writable=[Path("store")]).code)
"""
INSIDE = """
import json, os, socket, sys, time
from pathlib import Path
from harness.backends.docker.engine import connect
from harness.backends.docker.workshop import Workshop
workshop = Workshop(connect())
workshop.make_volume(workshop.name("data"))
Path("store/run").mkdir()
Path("store/run/history").touch()
Path(os.environ["TMPDIR"], "knhk-run-1").mkdir()
seen = {
    "name": os.environ["KNHK_RUNNER"],
    "may write": [path for path in (".", "store", "/usr", sys.prefix) if os.access(path, os.W_OK)],
    "interfaces": [name for _, name in socket.if_nameindex()],
    "processes": len(list(Path("/proc").glob("[0-9]*"))),
}
try:
    print(json.dumps(seen), flush=True)
    time.sleep(60)
except KeyboardInterrupt:
    sys.exit(7)
"""


@with_engine
@as_root
@pytest.mark.parametrize("end", ["Ctrl-C", "both killed", *nightly("runner killed")])
def test_the_user_owns_the_store_and_nothing_is_left(tmp_path, monkeypatch, end):
    temporary, project = tmp_path / "tmp", tmp_path / "project"
    temporary.mkdir()
    project.mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(temporary))
    command, environment = [sys.executable, "-c", OUTSIDE, INSIDE], {**os.environ, "TMPDIR": str(temporary)}
    with (
        closing(connect()) as client,
        subprocess.Popen(command, cwd=project, env=environment, stdout=subprocess.PIPE) as outside,
    ):
        seen = json.loads(outside.stdout.readline())
        name = seen.pop("name")
        host = client.api.inspect_container(name)["HostConfig"]
        if end == "Ctrl-C":
            outside.send_signal(signal.SIGINT)
            assert outside.wait(60) == 7
        elif end == "runner killed":
            client.api.kill(name)
            assert outside.wait(60) == 137
        else:
            outside.send_signal(signal.SIGSTOP)  # so it cannot tidy up
            client.api.kill(name)
            outside.kill()
            outside.wait()
            assert main(["completion", "bash"]) == 0
        assert not client.api.containers(all=True, filters={"name": name})
        assert not client.volumes.list(filters={"label": f"{RUNNER}={name}"})
    assert not list(temporary.iterdir())
    assert [path.stat().st_uid for path in (project / "store").rglob("*")] == [USER, USER]
    assert seen == {"may write": ["store"], "interfaces": ["lo"], "processes": 2}
    assert (host["Privileged"], host["CapAdd"]) == (False, ["SYS_ADMIN", "NET_ADMIN"])


@as_root
def test_only_what_the_runner_wrote_changes_its_owner(tmp_path):
    store, outside = tmp_path / "store", tmp_path / "outside"
    store.mkdir()
    outside.mkdir()
    for path in (store / "new", store / "another user's", outside / "file"):
        path.touch()
    os.chown(store / "another user's", 1, 1)
    (store / "link").symlink_to(outside)
    (store / "second name").hardlink_to(outside / "file")

    def given(began_ns):
        tidy_files(Record("", USER, USER, str(tmp_path / "gone"), (str(store),), began_ns))
        return {
            path.name
            for folder in (tmp_path, store, outside)
            for path in folder.iterdir()
            if path.lstat().st_uid == USER
        }

    assert given(began_ns=2**62) == set()
    assert given(began_ns=0) == {"new", "link"}


@pytest.mark.parametrize(
    ("command", "needed", "written"),
    [
        ("run halves", True, ["store"]),
        ("run halves --backend local", False, ["store"]),
        ("sweep --store elsewhere", True, ["elsewhere"]),
        ("list", True, []),
        ("nightly", True, ["store/nights"]),
        ("nightly --backend local", False, ["store/nights"]),
        ("campaigns", True, ["store"]),
    ],
)
def test_a_command_gets_the_runner_for_containers_alone(tmp_path, monkeypatch, command, needed, written):
    monkeypatch.setattr(engines, "why_no_runner", lambda: None)
    subject = a_server(tmp_path, toml='image = "x"')
    options = build_parser().parse_args([*command.split(), "--subject", str(subject.file)])
    where = entry_target(options)
    for user in (0, USER):
        monkeypatch.setattr(os, "geteuid", lambda user=user: user)
        assert needs_runner(where.backend, where.subject) == (needed and user == USER)
    assert written_by(options) == list(map(Path, written))


def test_mounts_follow_links_and_leave_the_containers_own_files(tmp_path, monkeypatch):
    project, disk = tmp_path / "project", tmp_path / "disk"
    project.mkdir()
    disk.mkdir()
    (project / "store").symlink_to(disk)
    monkeypatch.chdir(project)
    monkeypatch.setattr(files, "tool_paths", list)
    monkeypatch.setattr(files.shutil, "which", lambda name: None)
    monkeypatch.setenv("PATH", "")
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    mounts = files.mounts_for(map(Path, ("/", "/etc", "/proc/self", "/dev/null", "missing")), [Path("store")])
    assert {mount["Target"]: mount["ReadOnly"] for mount in mounts} == {str(project): True, str(disk): False}


def test_the_runner_writes_only_where_the_user_may(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "access", lambda path, mode: False)
    with pytest.raises(BadInput, match="cannot be written"):
        files.make_writable(tmp_path)


@pytest.mark.parametrize(
    ("host", "security", "word"),
    [("tcp://127.0.0.1:1", "", "remote"), ("", "name=rootless", "rootless"), ("", "name=userns", "remaps")],
)
@pytest.mark.linux("for the runner")
def test_an_engine_that_cannot_serve_is_named(monkeypatch, host, security, word):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    assert engines.why_unfit(TESTED) is None
    monkeypatch.setenv("DOCKER_HOST", host)
    assert word in engines.why_unfit({**TESTED, "SecurityOptions": [security]})


def test_doctor_claims_only_the_engine_that_was_tested():
    assert "not tested" not in describe(TESTED)
    desktop = {**TESTED, "OperatingSystem": "Docker Desktop", "CgroupVersion": "2"}
    assert describe(desktop).endswith("not tested with Docker Desktop, cgroup v2")


TESTS = """
import os, pytest

@pytest.fixture(scope="module")
def user():
    return os.geteuid()

def test_without_a_cluster(user):
    assert user != 0

def test_with_a_cluster(knhk_cluster, user):
    pytest.skip(f"user {user}")
"""


@with_engine
def test_pytest_runs_only_the_tests_with_a_cluster_in_the_runner(tmp_path):
    as_user = AS_USER if os.geteuid() == 0 else []
    if as_user and subprocess.run([*as_user, "true"]).returncode:
        pytest.skip("no user namespaces")
    subject = a_server(tmp_path, toml='image = "x"')
    (tmp_path / "test_a.py").write_text(TESTS)
    (tmp_path / "test_b.py").write_text("def test_in_the_next_module(): pass")
    command = [*as_user, sys.executable, "-m", "pytest", "-rs", f"--knhk-subject={subject.file}"]
    output = subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, timeout=120).stdout
    assert "2 passed, 1 skipped" in output, output
    assert ": user 0" in output
