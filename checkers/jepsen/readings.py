"""Decides what the calls of a file mean to a model, and tells if another reading would change the verdict.

A file does not say what a register held at first, whether nil is a value, or whether a pair begins with a key.  A wrong
guess gives a wrong verdict, so the other readings are judged too.  A note names a reading that changes the verdict.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from numbers import Number
from typing import Any

from msgspec.structs import replace

from checkers.calls import answers_each_step
from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.jepsen.failed_writes import with_failed_writes
from checkers.jepsen.formats import Reading
from checkers.jepsen.keys import fits_only_keys, is_pair, split_failed, split_keys
from checkers.linear.explain import show
from checkers.linear.model import Call, FrozenDict, until
from checkers.linear.values import plain
from checkers.places import named
from checkers.queue.messages import without_drains
from checkers.verdict import CheckResult
from checkers.words import clip

ANSWERS = ("read", "get", "dequeue", "drain", "txn", "generate")
"""The actions of the bundled models whose completions have an answer, and not the argument again."""
AS_WRITTEN = ("mutex", "kafka", "log", "lease")
"""These models ignore values, or check them themselves.  So no value is required, and no completion replaces one."""
REGISTERS = ("register", "cas-register")
INITIALS_TRIED = 3
OPTION_CHARACTERS_MAX = 400

Judge = Callable[[list[Call], str, Mapping[str, Any]], CheckResult]
"""Gets the calls, and the name and options of a model."""


@dataclass(frozen=True)
class Question:
    """One reading of the calls.  `model` is a bundled model's name, or empty for a user's own."""

    calls: list[Call]
    model: str
    options: Mapping[str, Any]
    reading: Reading
    by_time: bool = False
    read_by_time: Callable[[], Question] | None = None
    """Reads the history again, in the order of `time`, if it can be read again."""
    split: bool = False
    """Whether the calls are still to be split into keys."""
    completions: bool = True
    """Whether the value of a completion replaces that of its invocation."""

    def but(self, **changes: Any) -> Question:
        return dataclasses.replace(self, **changes)

    def ask(self, judge: Judge) -> CheckResult:
        notes: list[str] = []
        calls = self.prepared(notes)
        if self.model == "queue" and any(call.action == "drain" for call in calls):
            if (counted := judge(calls, "total-queue", {"repeats": False})).validity == "invalid":
                return counted  # it names the message, and needs no search
            calls = without_drains(calls)
            notes.append("the order within a drain is not checked")
        found = judge(calls, self.model, self.options)
        return replace(found, notes=[*found.notes, *notes])

    def prepared(self, notes: list[str]) -> list[Call]:
        calls = split_keys(self.calls) if self.split else self.calls
        if not self.model:
            return [replace(call, value=plain(call.value), result=plain(call.result)) for call in calls]
        if self.model not in AS_WRITTEN:
            _require_same_steps(calls)
        return _completed(calls, notes) if self.completions and self.model not in AS_WRITTEN else calls


def _require_same_steps(calls: list[Call]) -> None:
    """Raise HistoryError for a transaction whose completion has other steps than its invocation."""
    for call in calls:
        is_comparable = call.action == "txn" and call.ok and call.value is not None and call.result is not None
        if is_comparable and call.result != call.value and not answers_each_step(call.result, call.value):
            problem = f"{named(call.line)} was asked {show(call.value)}, but answered {show(call.result)}"
            raise HistoryError(f"{problem}; a completion has each step of its invocation")


def _changed(calls: list[Call]) -> list[int]:
    return [
        place
        for place, call in enumerate(calls)
        if call.result != call.value and call.action not in ANSWERS and call.result is not None
    ]


def _completed(calls: list[Call], notes: list[str]) -> list[Call]:
    """As in Knossos, an update has the value of its completion.  Nil, or "OK" for a number, only acknowledges it."""
    changed, acknowledged = _changed(calls), []
    calls = calls.copy() if changed else calls
    for place in changed:
        call = calls[place]
        if (
            call.value is None
            or len({isinstance(part, Number) or type(part) for part in (call.value, call.result)}) == 1
        ):
            calls[place] = replace(call, value=call.result)
        else:
            acknowledged.append(call)
    for call in acknowledged[:1]:
        words = f"{call.action} {show(call.value)} completes with {show(call.result)}, a value of another type"
        notes.append(f"{named(call.line)}: {words}; it counts as a success with the invocation's value")
    return calls


def require_values(calls: list[Call], model: str, reading: Reading) -> None:
    """Note the calls that have no field `value`.  Raises HistoryError if no call of an action has it."""
    bare = reading.without_value
    if not bare or model in AS_WRITTEN:
        return
    lacking: dict[str, list[Call]] = {}
    given = set()
    for call in calls:
        if call.action in ANSWERS and model and not call.ok:
            continue
        is_invoked_bare = call.line in reading.invoked_without_value
        if (not call.ok or call.line in bare) and (is_invoked_bare or (call.action in ANSWERS and model)):
            lacking.setdefault(call.action, []).append(call)
        else:
            given.add(call.action)
    for action, without in lacking.items():
        head = named(without[0].line)
        if model and action not in given:
            what = "event" if not given else f"successful {action}" if action in ANSWERS else action
            raise HistoryError(f"{head}: no {what} has `value`; an event has process, type, f and value")
        if model or not given:  # a user's model may have actions without values
            reading.notes.append(f"{head}: a {action} without `value` counts as nil ({len(without)} in all)")


def answer(question: Question, judge: Judge) -> tuple[Question, CheckResult]:
    """Judge the calls, with keys if only that fits the model.  Returns the reading that was judged."""
    if question.model and question.reading.has_no_keys and fits_only_keys(question.calls):
        question = question.but(split=True)
    try:
        return question, question.ask(judge)
    except Exception:
        keyed = question.but(split=True)
        if question.split or not question.reading.may_have_keys or (found := _tried(keyed, judge)) is None:
            raise
        return keyed, replace(found, notes=[*found.notes, "the values fit the model only as [key value]"])


def naming_failed_writes(found: CheckResult, question: Question, failed: list[Call]) -> CheckResult:
    """Let each anomaly name the failed write whose value it has read.  A counter's reads show sums, and no values."""
    if not found.anomalies or not failed or question.model in ("", *AS_WRITTEN) or question.model.endswith("counter"):
        return found
    calls = question.prepared([])
    failed = split_failed(failed) if question.split else failed
    return replace(found, anomalies=with_failed_writes(found.anomalies, calls, failed))


def _tried(question: Question, judge: Judge) -> CheckResult | None:
    try:
        return question.ask(judge)
    except MemoryError:
        raise
    except Exception:  # a user's model may fail in any way on a reading for which it was not written
        return None


def _tried_by_time(question: Question, judge: Judge) -> CheckResult | None:
    if question.read_by_time is None:
        return None
    try:
        timed = question.read_by_time()
    except HistoryError:
        return None
    return _tried(timed.but(split=question.split), judge)


def with_other_readings(found: CheckResult, question: Question, judge: Judge, *, hints: bool) -> CheckResult:
    """Add the notes of the reading.  A mutex ignores values, so it is unknown if they make it invalid as keys."""
    notes, validity, reading = [], found.validity, question.reading
    if reading.may_have_keys and not question.split and (validity != "valid" or question.model in ("", "mutex")):
        keyed = _tried(question.but(split=True), judge)
        if keyed is not None and keyed.validity not in (validity, "unknown"):
            notes.append(f"the values may be [key value]: with --independent, the history is {keyed.validity}")
            validity = "unknown" if validity == "valid" and question.model else validity
    if hints and reading.time_goes_back and not question.by_time and found.validity != "unknown":
        timed = _tried_by_time(question, judge)
        is_decided = timed is not None and timed.validity != "unknown"
        if timed is not None and is_decided and timed.validity != found.validity:
            notes.append(f"`time` contradicts the order of the lines: with --by-time, the history is {timed.validity}")
        elif question.read_by_time is None or (found.validity == "invalid" and not is_decided):
            notes.append("`time` contradicts the order of the lines, which counts; try --by-time")
    if hints and validity == "invalid":
        notes += _excuses(found, question, judge)
    if validity == "valid" and question.model in REGISTERS and not any(map(_sees, question.calls)):
        notes.append("no read gave a value and no cas succeeded, so the writes were not tested")
    if reading.is_log and question.model in ("g-counter", "pn-counter"):
        notes.append("a log does not mark final reads; each process's last read after all adds counts as final")
    return replace(found, validity=validity, notes=[*found.notes, *notes, *reading.notes])


def _excuses(found: CheckResult, question: Question, judge: Judge) -> list[str]:
    """Name a reading that makes the history valid, or else an initial value that explains its first anomaly."""
    lines = {line for anomaly in found.anomalies for line in anomaly.events}
    blamed = [call for call in question.prepared([]) if call.line in lines and call.ok]
    other_initials = []
    for words, other in _kinder(question, {call.key for call in blamed}):
        again = _tried(other, judge)
        if again is not None and again.validity == "valid":
            return [f"with {words}, the history is valid"]
        if again is not None and other.options.get("initial") != question.options.get("initial"):
            other_initials.append((words, other.options, again))
    if not other_initials:
        return []
    first_blamed = [call for call in blamed if call.line in found.anomalies[0].events]
    for call in sorted(first_blamed, key=lambda call: call.end):
        beginning = _up_to(call, question)
        if _validity(beginning, judge) != "invalid":
            continue
        for words, options, again in other_initials:
            if _validity(beginning.but(options=options), judge) == "valid":
                rest = f"has another anomaly: {again.anomalies[0].message}" if again.anomalies else "is unknown"
                return [f"with {words}, {named(call.line)} is legal, but the history {rest}"]
        break
    return []


def _up_to(last: Call, question: Question) -> Question:
    """The history of one key, as it was when `last` ended."""
    on_key = [call for call in question.prepared([]) if call.key == last.key]
    return question.but(calls=until(on_key, last.end, ("read",)), split=False, completions=False)


def _validity(question: Question, judge: Judge) -> str:
    found = _tried(question, judge)
    return "unknown" if found is None else found.validity


def _sees(call: Call) -> bool:
    return call.ok and (call.action == "cas" or (call.action == "read" and call.result is not None))


def _kinder(question: Question, invalid_keys: set[Any]) -> Iterator[tuple[str, Question]]:
    """Yield the readings that may excuse an invalid history, the simplest first."""
    calls, options = question.but(completions=False).prepared([]), question.options
    if question.model.endswith("register"):
        prepared = question.prepared([])
        observed = list(_observed(prepared))
        guesses = _initials(observed, several=question.model == "multi-register")
        if question.model in REGISTERS and invalid_keys - {None}:
            guesses += _initials_by_key(prepared, invalid_keys, options.get("initial"))
        initials = [
            (f"--initial {clip(quoted(value), OPTION_CHARACTERS_MAX)}", {"initial": value})
            for value in guesses
            if value != options.get("initial")
        ]
        changes = initials.copy()
        if options.get("nil_read") != "any" and any(value is None and not writes for _, value, writes in observed):
            changes += [
                (f"{words} --nil-read any".strip(), {**more, "nil_read": "any"})
                for words, more in [("", {}), *initials]
            ]
        yield from ((words, question.but(options={**options, **more})) for words, more in changes)
    if question.model == "counter" and not question.reading.is_log and any(call.final for call in calls):
        yield "--model pn-counter, which judges only the final reads", question.but(model="pn-counter")
    if question.model not in ("", *AS_WRITTEN) and (changed := _changed(calls)):
        words = f"the invocations' values in place of the completions', as in {named(calls[changed[0]].line)}"
        yield words, question.but(completions=False)


def quoted(value: Any) -> str:
    text = edn.dumps(plain(value))
    return text if text.lstrip("-").isalnum() else f"'{text}'"


def _observed(calls: list[Call]) -> Iterator[tuple[Any, Any, bool]]:
    """Yield (register, value, whether it is written) of all steps.  The register of a transaction is its key."""
    for call in calls:
        if call.action == "txn":
            for action, key, value in call.result if call.ok and call.result is not None else call.value:
                if (writes := action in ("w", "write")) or call.ok:
                    yield key, value, writes
        elif call.action == "write":
            yield None, call.value, True
        elif call.action == "cas" and is_pair(call.value):
            yield from [(None, call.value[0], False)] * call.ok
            yield None, call.value[1], True
        elif call.ok:
            yield None, call.result, False


def _initials_by_key(calls: list[Call], invalid_keys: set[Any], given: Any) -> list[FrozenDict]:
    """Guess a first value for each invalid key.  The other keys keep the value that was given."""
    if not isinstance(given, Mapping):
        given = {call.key: given for call in calls if given is not None}
    observed = [
        (call.key, value, writes)
        for call in calls
        if call.key in invalid_keys
        for _, value, writes in _observed([call])
    ]
    return [FrozenDict({**given, **dict(reversed(guess.items()))}) for guess in _initials(observed, several=True)]


def _initials(observed: list[tuple[Any, Any, bool]], *, several: bool) -> list[Any]:
    """An initial value is one that is read and never written, or else one of the first that are read."""
    written = {(key, value) for key, value, writes in observed if writes}
    read = list(dict.fromkeys((key, value) for key, value, writes in observed if not writes))
    likely = sorted(read, key=lambda seen: (seen in written, seen[1] is None))
    if several:
        return list(dict.fromkeys(FrozenDict(dict(order[::-1])) for order in (likely, read)))
    return [value for _, value in islice(likely, INITIALS_TRIED)]
