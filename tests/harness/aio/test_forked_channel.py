"""Events on their way from a run's process to the harness."""

import os

import msgspec

from harness.backends.simulator.forked.channel import HarnessEnd, RunEnd


def test_an_unset_field_arrives_without_a_search_through_all_modules():
    harness_end = HarnessEnd()
    connection, events = harness_end.descriptors
    event = (1, ("ok", msgspec.UNSET, 2j))
    RunEnd(os.dup(connection), events).append(event)
    assert list(harness_end.new_events()) == [event]
    assert b"UNSET" not in os.pread(events, 1000, 0)  # pickle writes that name only after it has searched
    harness_end.handed_over()
    harness_end.close()
