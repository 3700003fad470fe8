"""A defect changes the requests in its scope from its onset on, and no others."""

import asyncio

import pytest

from verdicts.program.defects import BEGAN, STRUCK, Defect
from verdicts.program.machines import Answer, Objects, Request

ADD, READ = Request("increment", "a", [1]), Request("read", "a", [])
ADD_ELSEWHERE = Request("increment", "b", [1])
REFUSED = Answer(refusal="not now")


@pytest.fixture
def start(tmp_path, monkeypatch):
    """Starts a counter with a defect.  Each further start is a restart."""
    monkeypatch.setattr("os.fsync", lambda _: None)

    def start(symptom, scope="all", onset="start", node=0):
        options = {"type": "gcounter", "symptom": symptom, "scope": scope, "onset": onset, "action": "read"}
        return Defect(options, node, tmp_path)

    return start


def answers(defect, *requests):
    objects = Objects("gcounter")

    async def correctly(request):
        return objects.apply(request)

    async def send_all():
        return [await asyncio.wait_for(defect.execute(request, correctly), 0.01) for request in requests]

    return asyncio.run(send_all())


@pytest.mark.parametrize(
    ("symptom", "reads"), [("drop", [0, 0]), ("twice", [2, 4]), ("stale", [1, 1]), ("refuse", [None, None])]
)
def test_a_symptom_changes_what_clients_read(start, capsys, symptom, reads):
    _, first, _, second = answers(start(symptom), ADD, READ, ADD, READ)
    assert [first.value, second.value] == reads
    assert capsys.readouterr().out.splitlines() == [BEGAN, STRUCK]


@pytest.mark.parametrize(("symptom", "error"), [("raise", RuntimeError), ("hang", TimeoutError)])
def test_a_symptom_leaves_the_outcome_unknown(start, symptom, error):
    with pytest.raises(error):
        answers(start(symptom), ADD)


def test_a_cached_answer_that_is_right_is_no_strike(start, capsys):
    answers(start("stale"), ADD, READ, READ)
    assert STRUCK not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("scope", "node", "refused"),
    [
        ("all", 0, [True, True, True]),
        ("writes", 0, [False, True, True]),
        ("action", 0, [True, False, False]),
        ("key", 0, [True, True, False]),
        ("key-writes", 0, [False, True, False]),
        ("node", 0, [False, False, False]),
        ("node", 1, [True, True, True]),
    ],
)
def test_a_scope_chooses_requests(start, scope, node, refused):
    found = answers(start("refuse", scope, node=node), READ, ADD, ADD_ELSEWHERE)
    assert [answer == REFUSED for answer in found] == refused


def test_a_defect_begins_at_a_restart(start):
    assert answers(start("refuse", onset="restart"), READ) == [Answer(0)]
    assert answers(start("refuse", onset="restart"), READ) == [REFUSED]


def test_a_defect_waits_for_its_own_fault_and_then_outlasts_a_restart_with_its_key(start):
    defect = start("refuse", "key", "partition")
    defect.notice("reset")
    assert answers(defect, ADD_ELSEWHERE) == [Answer()]
    defect.notice("silence")
    assert answers(defect, ADD) == [REFUSED]
    assert answers(start("refuse", "key", "partition"), ADD_ELSEWHERE, ADD) == [Answer(), REFUSED]
