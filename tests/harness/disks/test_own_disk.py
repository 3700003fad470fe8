"""A node's home and /tmp lie on its disk, and no node changes a file of the machine."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from harness.backends.local.own_disk import confinement_of
from tests.further_cases import nightly
from tests.harness.disks.nodes import needs_images
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces
from tests.without_shrinking import MAIN

USERS_OWN = '{"mine": ["call ada"]}'
CAMPAIGN = """
name = "once"
shows = "Nothing is lost."
cluster = {{ nodes = {nodes}, deadline_s = 1 }}
assumes = {{ byzantine_and_wiped_max = 1 }}
load = {{ duration_s = 1.5 }}
workloads = [{{ type = "gset", objects = 1, rate = 20, reads = 0.1 }}]
faults = [{{ fault = "kill", disk = "{disk}", nodes = [0], start_s = 1, duration_s = 0.1 }}]
"""
HOSTS = [
    pytest.param("server", "sim", marks=needs_virtual_time),
    pytest.param("server", "local", marks=[needs_namespaces, needs_images]),
    ("asyncio", "sim"),
    pytest.param("asyncio", "local", marks=[needs_namespaces, needs_images, pytest.mark.nightly]),
]


class Machine:
    """A user's machine, on which the program also runs for real."""

    def __init__(self, scratch, in_tmp, elsewhere):
        self.project, self.home = scratch / "project", scratch / "home"
        shutil.copytree(Path(__file__).with_name("own_disk"), self.project)
        (self.project / "pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')
        self.files = {
            "data": "notes/notes.json",
            "home": "~/.notes/notes.json",
            "tmp": f"{in_tmp}/notes.json",
            "elsewhere": f"{elsewhere}/notes.json",
        }
        self.folders = [self.home / ".notes", in_tmp, elsewhere]
        for folder in (*self.folders, self.home / "toolchain"):
            folder.mkdir(parents=True, exist_ok=True)
        for folder in self.folders:
            (folder / "notes.json").write_text(USERS_OWN)
        (self.home / "toolchain/version").write_text("1")

    def run(self, kind, backend, place, *, syncs, disk="lose-unsynced", nodes=1):
        """Return the validity and the output."""
        (self.project / "place.json").write_text(json.dumps({"file": self.files[place], "syncs": syncs}))
        code = 'python = "of_class:Node"' if kind == "class" else f'adapter = "of_{kind}.py"'
        (self.project / "subject.toml").write_text(f'name = "notes"\n{code}\ntypes = ["gset"]\n')
        (self.project / "once.toml").write_text(CAMPAIGN.format(disk=disk, nodes=nodes))
        command = [sys.executable, "-c", MAIN, "run", "once.toml", "--backend", backend]
        variables = os.environ | {"HOME": str(self.home)}
        done = subprocess.run(command, cwd=self.project, env=variables, capture_output=True, text=True, timeout=300)
        self.assert_unchanged()
        return {0: "valid", 1: "invalid", 2: "unknown"}.get(done.returncode), done.stdout + done.stderr

    def assert_unchanged(self):
        for folder in self.folders:
            assert {file.name: file.read_text() for file in folder.iterdir()} == {"notes.json": USERS_OWN}


@pytest.fixture
def machine(tmp_path):
    with tempfile.TemporaryDirectory(dir="/tmp") as in_tmp, tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere:
        yield Machine(tmp_path, Path(in_tmp), Path(elsewhere))


@pytest.mark.parametrize("place", ["home", "tmp", *nightly("data")])
@pytest.mark.parametrize(("kind", "backend"), HOSTS)
@pytest.mark.parametrize("syncs", [False, True])
def test_a_power_loss_takes_what_is_not_synced(machine, kind, backend, place, syncs):
    validity, output = machine.run(kind, backend, place, syncs=syncs)
    assert validity == ("valid" if syncs else "invalid"), output
    assert syncs or "lost-write" in output


@pytest.mark.nightly
@pytest.mark.parametrize("place", ["home", "tmp"])
@pytest.mark.parametrize(("kind", "backend"), HOSTS)
def test_a_kill_keeps_the_folders_a_wipe_empties_them_and_no_node_shares_them(machine, kind, backend, place):
    assert machine.run(kind, backend, place, syncs=False, disk="keep")[0] == "valid"
    for disk, nodes in (("wipe", 1), ("keep", 2)):
        validity, output = machine.run(kind, backend, place, syncs=True, disk=disk, nodes=nodes)
        assert validity is not None, output
        _, *events = map(json.loads, (machine.project / "store/once/latest/history.jsonl").read_text().splitlines())
        added = {event["value"]: event["node"] for event in events if event.get("action") == "add"}
        final = next(event["op"] for event in events if event.get("final") and event["node"] == 0)
        shown = next(event["value"]["add"] for event in events if event["kind"] == "complete" and event["op"] == final)
        assert {added[element] for element in shown} <= {0}
        assert (next(element for element, node in added.items() if node == 0) in shown) == (disk == "keep")


@pytest.mark.parametrize(("kind", "backend"), HOSTS)
def test_a_file_anywhere_else_is_named_and_stays_as_it_was(machine, kind, backend):
    validity, output = machine.run(kind, backend, "elsewhere", syncs=True)
    assert validity not in ("valid", "invalid")
    assert f"{machine.folders[-1]}/notes." in output
    if backend == "local":  # the node's own copy of the file works, so only the probe can tell
        with (machine.project / "subject.toml").open("a") as subject:
            subject.write("nodes = 1\n")
        command = [sys.executable, "-m", "harness", "check-subject", "--backend", backend]
        variables = os.environ | {"HOME": str(machine.home)}
        done = subprocess.run(command, cwd=machine.project, env=variables, capture_output=True, text=True, timeout=300)
        assert done.returncode == 64 and f"{machine.folders[-1]}/notes." in done.stdout, done.stdout


@pytest.mark.parametrize("place", ["home", "elsewhere"])
def test_a_class_changes_no_file_in_the_simulator(machine, place):
    validity, output = machine.run("class", "sim", place, syncs=True)
    assert validity == "unknown" and "notes.new" in output, output


@needs_namespaces
@pytest.mark.parametrize("lacks", ["nothing", "overlays", "namespaces"])
def test_a_command_leaves_the_home_alone_also_on_a_lesser_machine(machine, tmp_path, monkeypatch, lacks):
    monkeypatch.setenv("HOME", str(machine.home))
    (folder := tmp_path / "run/node0").mkdir(parents=True)
    confinement = confinement_of(folder, machine.project)
    script = "echo new > ~/file; rm -f ~/.notes/notes.json; cat ~/file ~/toolchain/version"
    command = confinement.command(["sh", "-c", script], machine.project)
    if lacks == "overlays":
        for layer in confinement.layers_of(confinement.own).values():
            layer.mkdir(parents=True)
            layer.with_name("work").touch()
    if lacks == "namespaces":
        limit = 'echo 0 > /proc/sys/user/max_mnt_namespaces && exec "$@"'  # it holds only in the new user namespace
        command = ["unshare", "--map-root-user", "sh", "-c", limit, "sh", *command]
    done = subprocess.run(command, cwd=machine.project, capture_output=True, text=True, timeout=60)
    assert done.stdout == ("new\n" if lacks == "namespaces" else "new\n1"), done.stderr
    assert bool(confinement.why_unconfined()) == (lacks == "namespaces")
    assert not (machine.home / "file").exists()
    machine.assert_unchanged()
