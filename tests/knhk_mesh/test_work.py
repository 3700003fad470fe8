"""What a node counts of its own work, and what its work leaves behind."""

import tracemalloc
from itertools import pairwise

from tests.mesh_shell import Shell


def total(shell, name):
    return sum(node.work()[name] for node in shell.nodes)


def test_each_node_folds_each_operation_and_verifies_what_others_wrote():
    shell = Shell(4)
    for number in range(8):
        shell.add(number % 4, number)
        shell.round()
    shell.round()
    assert total(shell, "operations_folded") == 8 * 4
    assert total(shell, "signatures_verified") == 8 * 3


def test_frames_and_their_bytes_are_counted_where_they_leave_and_where_they_come():
    shell = Shell(2)
    shell.add(0, 1)
    shell.take(0, shell.nodes[0].timer(shell.instant(), "gossip"))
    sent, came = 0, 0
    while shell.frames:
        sent, came = sent + len(shell.frames[0][2]), came + 1
        source, target, frame = shell.frames.pop(0)
        shell.take(target, shell.nodes[target].receive(shell.instant(), shell.ids[source], frame))
    assert total(shell, "frames_sent") == came
    assert total(shell, "bytes_sent") == total(shell, "bytes_decoded") == sent
    journals = sum(len(record.data) for journal in shell.journals for record in journal)
    assert total(shell, "bytes_encoded") == sent + journals


def test_a_vote_costs_its_receiver_a_signature():
    shell = Shell(4, roster=True).settle_down()
    before = total(shell, "signatures_verified")
    shell.add(0, 1, level="stable")
    for _ in range(5):
        shell.pulse()
    assert total(shell, "signatures_verified") - before >= 3 + 2, "three open the commit, the author counts two votes"


def test_a_restarted_node_counts_anew_and_with_what_it_reads():
    shell = Shell(2)
    shell.add(0, 1)
    shell.round()
    shell.restart(0)
    work = shell.nodes[0].work()
    assert work["frames_sent"] == work["bytes_sent"] == 0
    assert work["bytes_decoded"] == sum(len(record.data) for record in shell.journals[0]) > 0


def test_a_frame_that_brings_nothing_leaves_nothing_in_memory():
    shell = Shell(2)
    for _ in range(20):
        shell.round()
    tracemalloc.start()
    held = [tracemalloc.get_traced_memory()[0]]
    for _ in range(5):
        for _ in range(20):
            shell.round()
        held.append(tracemalloc.get_traced_memory()[0])
    tracemalloc.stop()
    grown = sorted(after - before for before, after in pairwise(held))
    assert grown[2] < 100_000, "of 40 frames"
