"""A power loss names the writes and the changes of names that it has undone."""

import msgspec
import pytest
from msgspec.structs import replace

from harness.backends.real.power_loss import undone_between
from harness.backends.undone import LISTED_MAX, UNDONE, LostContent, LostName, Undone, path_text
from harness.explain.event_words import EventWords
from harness.explain.undone_words import in_brief, on_nodes
from harness.run.execution import execute
from tests.harness.disks.nodes import needs_images, needs_servers
from tests.harness.disks.test_stores import POWER_LOSS, plan_of

RENAME = LostName("rename", "set", "draft", replaced=True)


def run_of(directory, kind, store, *, backend="sim", fault_s=0.5):
    power_loss = POWER_LOSS | {"start_s": fault_s}
    plan, where = plan_of(directory, kind, store, [power_loss], load_s=fault_s + 0.2, backend=backend)
    plan = replace(plan, recovery=None)  # these tests do not look at what happens after the heal
    return execute(plan, backend=where.backend, subject=where.subject, repeat=False)


def undone_in(run):
    return [msgspec.convert(told.data, Undone) for told in run.evidence.told(UNDONE)]


@pytest.mark.parametrize("kind", [pytest.param("server", marks=needs_servers), "program"])
class TestSimulatedDisks:
    def test_a_lost_rename_is_named_where_the_fault_begins(self, tmp_path, kind):
        run = run_of(tmp_path, kind, "SyncsDataAfterTheRename")
        (undone,) = undone_in(run)
        assert (list(undone.names), list(undone.files)) == ([RENAME], [])
        words = EventWords(run.history)
        begins, *_, ends = (words.say(line) for line, _ in run.evidence.faults)
        assert begins.endswith("BEGINS: on node 0 it undoes the rename of draft to set (the older file is back)")
        assert "record" not in ends

    def test_a_lost_write_has_its_file_and_its_bytes(self, tmp_path, kind):
        (undone,) = undone_in(run_of(tmp_path, kind, "RenamesWithoutASync"))
        (file,) = undone.files
        assert file == LostContent("set", file.size_before, 0, writes=1, written_bytes=file.size_before)
        assert file.size_before > 0

    def test_a_store_that_syncs_all_loses_nothing(self, tmp_path, kind):
        assert undone_in(run_of(tmp_path, kind, "Snapshots")) == []


@needs_images
def test_a_real_power_loss_names_a_file_whose_size_it_has_changed(tmp_path):
    (undone,) = undone_in(run_of(tmp_path, "server", "RenamesWithoutASync", backend="local", fault_s=1.3))
    assert [(file.path, file.size_after) for file in undone.files] == [("set", 0)]


def test_two_listings_show_names_and_sizes():
    undone = undone_between({"new": 1, "log": 9, "same": 2}, {"old": 1, "log": 4, "same": 2})
    assert undone == Undone([LostName("vanish", "old"), LostName("appear", "new")], [LostContent("log", 9, 4)])


def test_the_event_and_the_sentence_count_what_they_leave_out():
    names = [LostName("create", f"new{number}") for number in range(50)]
    files = [LostContent(f"log{number}", 9, 9, writes=2, written_bytes=5, offset=4) for number in range(30)]
    stored = msgspec.convert(Undone(names, files).event("f1"), Undone)
    assert len(stored.names) == len(stored.files) == LISTED_MAX
    assert in_brief(stored) == (
        "the creation of new0, the creation of new1, the creation of new2, 47 more changes of names, "
        "2 writes to log0 (5 bytes from offset 4), 2 writes to log1 (5 bytes from offset 4) "
        "and changes of 28 more files"
    )


def test_nodes_that_lose_the_same_are_named_together():
    removals = {node: Undone([LostName("remove", f"log{node // 2}")]) for node in range(16)}
    clauses = on_nodes(removals).split("; ")
    assert clauses[0] == "on nodes 0, 1 it undoes the removal of log0"
    assert clauses[7:] == ["it undoes more on nodes 14, 15"]


def test_a_history_can_store_any_name():
    assert msgspec.json.encode(path_text("caf\udce9")) == rb'"caf\\xe9"'
