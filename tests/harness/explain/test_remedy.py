"""An unknown run says what to do about the reason that explains its other reasons."""

import pytest

from checkers.compose import FOR_NO_ANSWER, check
from checkers.exposure.exposure import FOR_FEW_ANSWERS, FOR_NO_EFFECT
from checkers.history import FaultEntry, NodeEvent
from checkers.service.progress import FOR_FAILING_ACTIONS, FOR_STALLS
from checkers.verdict import Anomaly, Doubt, Load, Verdict, no_final_read, result
from harness.explain.remedy import FOR_LOAD, remedy_lines
from harness.explain.summary import summary_lines
from tests.checkers.exposure.test_exposure import run as run_with_cut
from tests.checkers.histories import Book, header


def remedy_of(book: Book, *names: str) -> str:
    book.phase("done")
    history = book.history
    verdict = check(history, names=names)
    assert verdict.validity == "unknown"
    last = summary_lines(history, verdict)[-1]
    assert last.startswith("what to do: "), last
    return last.removeprefix("what to do: ")


def failing_adds(*, only_under_faults: bool) -> Book:
    book = Book(header(s="gset", faults=[FaultEntry(id, "cut", True, "cut") for id in ("f0", "f1")]))
    book.phase("load")
    if only_under_faults:
        book.add(0, "first")
    for fault in ("f0", "f1"):
        book.fault(fault, "injected")
        for number in range(6):
            book.add(0, f"{fault}-{number}", outcome="fail")
        book.fault(fault, "lifted", bites=1)
    book.phase("heal")
    return book


def test_an_action_that_always_fails_explains_the_other_reasons() -> None:
    book = failing_adds(only_under_faults=False)
    assert remedy_of(book, "exposure", "durability", "progress") == FOR_FAILING_ACTIONS


def test_a_stall_names_round_s() -> None:
    assert remedy_of(failing_adds(only_under_faults=True), "exposure", "progress") == FOR_STALLS


def test_a_run_without_any_answer_names_the_address() -> None:
    book = Book(header(s="gset"))
    assert remedy_of(book, "exposure") == FOR_NO_ANSWER


def test_a_fault_without_effect_and_too_few_answers_have_their_own_remedies() -> None:
    assert remedy_of(run_with_cut("injected", "lifted", bites=0), "exposure") == FOR_NO_EFFECT
    assert remedy_of(run_with_cut("injected", "lifted", writes=0), "exposure") == FOR_FEW_ANSWERS


def test_a_missing_final_read_has_a_remedy_only_if_the_verdict_is_unknown() -> None:
    unread = result("durability", [], unknown=[no_final_read("s", [1])])
    assert "deadline_s" in remedy_lines(Verdict("unknown", [unread]))[0]
    crashed = result("crashes", [Anomaly("node-crashed", "", [])])
    assert remedy_lines(Verdict("invalid", [unread, crashed])) == []


def test_a_leading_reason_without_a_remedy_does_not_get_that_of_its_consequence() -> None:
    unread = result("durability", [], unknown=[no_final_read("s", [1])])
    assert remedy_lines(Verdict("unknown", [unread, result("progress", [], unknown=["raise timeout_s"])])) == []


@pytest.mark.parametrize("load", FOR_LOAD)
def test_a_full_machine_has_the_remedy_for_whose_load_it_was(load: Load) -> None:
    late = result("convergence", [], unknown=[Doubt(load, "late")])
    assert remedy_lines(Verdict("unknown", [late], load=load)) == [f"what to do: {FOR_LOAD[load]}"]


def test_runs_that_differ_name_the_key_that_allows_it() -> None:
    book = Book(header(s="gset"))
    book.add(0, 7)
    book.read(0, [7])
    book.events.append(NodeEvent(node=0, t=0, monotonic=0, wall=0, name="repeated", data={"difference": "at 0.1 s"}))
    assert "deterministic = false" in remedy_of(book, "exposure")
