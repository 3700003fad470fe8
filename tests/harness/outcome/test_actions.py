"""Each action of the load is counted for its type, and one that has never succeeded leaves the type untested."""

import pytest

from harness.outcome.actions import ActionCount, add_actions, count_actions, why_untested
from harness.subjects.adapter.adapter import no_method
from tests.harness.outcome.by_hand import request, result

SERVED = ActionCount(2, 1, "busy")
REFUSED = ActionCount(2, 0, "read-only")


def counts_of(*requests):
    return {type: actions for type, actions in count_actions(result(events=requests).evidence).items() if actions}


def test_requests_are_counted_by_type_and_action_with_the_first_error():
    assert counts_of(
        request("write"),
        request("write", outcome="fail", error="busy"),
        request("write", outcome="fail", error="read-only"),
        request("read", outcome="info"),
        request("add", "s"),
        request("order", "u"),
    ) == {
        "register": {"write": ActionCount(3, 1, "busy"), "read": ActionCount(1, 0, "no answer")},
        "gset": {"add": ActionCount(1, 1)},
        "shop:orders": {"order": ActionCount(1, 1)},
    }


def test_only_the_load_counts_and_no_action_that_the_adapter_lacks():
    lacking = request("cas", outcome="fail", error=no_method("cas"))
    assert counts_of(request("read", final=True), request(process="observer"), lacking) == {}


def test_a_maelstrom_program_may_lack_only_an_optional_action():
    error = "error 10 (not-supported): later"
    requests = (request(action, outcome="fail", error=error) for action in ("cas", "write"))
    assert counts_of(*requests, request("cas", outcome="info")) == {"register": {"write": ActionCount(1, 0, error)}}


def test_transactions_are_told_apart_by_the_keys_that_they_write_except_those_of_a_user():
    steps = [[["r", 1, None]], [["w", 1, 1], ["w", 1, 2]], [["w", 1, 1], ["w", 2, 1]]]
    counts = counts_of(*(request("txn", object, value=value) for value in steps for object in "ru"))
    kinds = list(counts["register"])
    assert kinds == [
        "txn that only reads",
        "txn that writes one key",
        "txn that writes several keys",
    ]
    assert counts["shop:orders"] == {"txn": ActionCount(3, 3)}


def test_the_counts_of_runs_are_added():
    counts = {}
    for count in (REFUSED, SERVED, REFUSED):
        add_actions(counts, {"register": {"cas": count}})
    add_actions(counts, {"register": {"read": REFUSED}})
    assert counts == {"register": {"cas": ActionCount(6, 1, "read-only"), "read": REFUSED}}


@pytest.mark.parametrize(
    ("types", "words"),
    [
        (("gset",), ""),
        (("log",), 'no send succeeded in 2 requests; clients got "read-only"'),
        (("without load", "gset", "log"), 'log: no send succeeded in 2 requests; clients got "read-only"'),
    ],
)
def test_one_action_without_a_success_leaves_its_type_untested(types, words):
    assert why_untested({"gset": {"add": SERVED}, "log": {"read": SERVED, "send": REFUSED}}, types) == words


def test_an_optional_action_that_was_sent_must_succeed_or_be_given_up():
    assert 'unclaimed = ["cas"]' in why_untested({"register": {"cas": REFUSED}}, ("register",))
