"""A look copies a disk as a power loss would leave it.  A real power loss in the same run shows whether that is so."""

import os
import stat

import msgspec
import pytest

import knhk
from harness.backends.simulator.undo_logs.copies import copy_as_it_is
from harness.backends.simulator.view import AFTER_POWER_LOSS, AS_IT_IS, Look
from harness.backends.undone import UNDONE, Undone
from harness.fit.fit import plan_for
from harness.run.stop_at import inspect_run
from harness.run.target import where_to
from harness.support import confined
from tests.harness.disks.nodes import HERE, needs_servers

POWER_LOSS = {"fault": "kill", "disk": "lose-unsynced", "nodes": [0], "start_s": 0.5, "duration_s": 0.2}
BEFORE_NS, AFTER_NS = 500_000_000, 600_000_000
SERVER = f"""
import sys
sys.path.insert(0, {str(HERE)!r})
from store_server import Client
def command(node):
    return [sys.executable, "-S", {str(HERE / "one_way.py")!r}, node.options["way"]]
"""


def plan_of(directory, kind, way, faults=(POWER_LOSS,)):
    adapter = HERE / "one_way.py"
    if kind == "server":
        adapter = directory / "adapter.py"
        adapter.write_text(SERVER)
    subject = directory / "subject.toml"
    subject.write_text(f'name = "way"\nadapter = "{adapter}"\ntypes = ["gset"]\nnodes = 1\noptions.way = "{way}"\n')
    campaign = knhk.campaign(
        "ways",
        cluster={"nodes": 1, "deadline_s": 0.5},
        load={"duration_s": 0.8},
        workloads=[{"type": "gset", "objects": 1, "clients": 1, "rate": 30}],
        faults=list(faults),
    )
    where = where_to("sim", subject)
    return plan_for(campaign, 1, where, source="ways"), where


def look(directory, plan, where, at_ns, **options):
    folder = directory / str(at_ns)
    folder.mkdir()
    return inspect_run(plan, where, Look(at_ns, folder), **options), folder / "node-0"


def tree_of(root):
    def content(path, status):
        if stat.S_ISREG(status.st_mode):
            return path.read_bytes(), status.st_nlink
        return path.readlink() if stat.S_ISLNK(status.st_mode) else "a directory"

    return {name: content(root / name, status) for name, status in confined.entries(root).items()}


def of_server(way, *marks):
    return pytest.param("server", way, marks=[*needs_servers, *marks])


@pytest.mark.parametrize(
    ("kind", "way"),
    [
        of_server("map_without_a_sync"),
        of_server("remove_and_fdatasync", pytest.mark.nightly),
        of_server("replace_without_a_sync_of_the_directory", pytest.mark.nightly),
        of_server("rwf_dsync_of_another_page", pytest.mark.nightly),
        ("program", "rewrite_in_place"),
    ],
)
def test_the_copy_is_what_a_power_loss_leaves_and_the_run_does_not_notice(tmp_path, kind, way):
    plan, where = plan_of(tmp_path, kind, way)
    looked, before = look(tmp_path, plan, where, BEFORE_NS, goes_on=True)
    looked_later, after = look(tmp_path, plan, where, AFTER_NS, goes_on=True)
    assert tree_of(before / AFTER_POWER_LOSS) == tree_of(after / AS_IT_IS) != tree_of(before / AS_IT_IS)
    assert looked.trace_hash == looked_later.trace_hash

    (event,) = (event for event in looked.history.events if getattr(event, "name", "") == UNDONE)
    foreseen = looked.view.nodes[0].disk.undone.event(event.data["fault"])
    assert msgspec.convert(foreseen, Undone) == msgspec.convert(event.data, Undone)


@pytest.mark.parametrize(("kind", "way"), [of_server("zero_ranges")])
def test_a_server_whose_writes_are_not_followed_gets_one_copy_and_the_reason(tmp_path, kind, way):
    looked, folder = look(tmp_path, *plan_of(tmp_path, kind, way, faults=()), BEFORE_NS)
    assert [path.name for path in folder.iterdir()] == [AS_IT_IS]
    assert "a kill or a fault of disks" in looked.view.nodes[0].disk.note


def test_a_copy_keeps_holes_and_hard_links_and_follows_no_link(tmp_path):
    data = tmp_path / "data"
    data.mkdir()
    with (data / "log").open("wb") as log:
        log.seek(1 << 29)
        log.write(b"end")
    (data / "same").hardlink_to(data / "log")
    (data / "inside").symlink_to(data / "log")
    (data / "outside").symlink_to("/usr")
    os.mkfifo(data / "pipe")
    copy_as_it_is(data, tmp_path)
    copy = tmp_path / AS_IT_IS
    status = (copy / "log").stat()
    assert (status.st_size, status.st_nlink) == ((1 << 29) + 3, 2)
    assert status.st_blocks < 1000
    assert [str((copy / name).readlink()) for name in ("inside", "outside")] == ["log", "/usr"]
    assert not (copy / "pipe").exists()
