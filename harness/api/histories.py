"""Checks the histories of other tools against a model, within limits of time and memory.

This module imports no backend, so that a check starts fast.
"""

from __future__ import annotations

import gzip
import os
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from inspect import signature
from io import BufferedReader, FileIO
from itertools import starmap
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec.structs import replace

from checkers.history import HistoryError, gc_disabled
from checkers.jepsen.formats import Reading, Row, decode, row
from checkers.jepsen.invariants import INVARIANTS, each_key
from checkers.jepsen.other_model import other_model
from checkers.jepsen.pairing import FaultSpan, Paired, pair
from checkers.jepsen.readings import (
    REGISTERS,
    Question,
    answer,
    naming_failed_writes,
    require_values,
    with_other_readings,
)
from checkers.jepsen.streams import stream
from checkers.linear.decide import linearizable
from checkers.linear.initial import initial_by_key
from checkers.linear.model import Call, Model
from checkers.linear.models import MODELS
from checkers.linear.values import strict
from checkers.places import public_number
from checkers.transactions.models import DEFAULT, WORKLOADS, models_named
from checkers.verdict import CheckResult, LimitReached, result
from harness.api.limits import Limits, Progress
from harness.support.errors import BadInput, require
from harness.support.named import describe, is_reference, load, search_in

if TYPE_CHECKING:
    from checkers.jepsen.transactions import Transactions

TEXT_BYTES_MAX = 512 << 20
CHUNK_BYTES = 1 << 16
SECONDS, MEMORY_MB = 60.0, 2000
OTHER_READINGS_S = 2.0
"""The checks with other options get this time together, and a few times that of the first check."""
EVENTS_ARE_COUNTED = "some events share a line, so they are named by their count: the file begins with event 1"

History = str | os.PathLike[str] | Iterable[Mapping[str, Any]]


@gc_disabled()
def check(
    history: History,
    model: str | Model,
    *,
    independent: bool = False,
    by_time: bool = False,
    seconds: float = SECONDS,
    memory_mb: float = MEMORY_MB,
    explain: bool = True,
    progress: Progress | None = None,
    **options: Any,
) -> CheckResult:
    """Judge a history: a file, or events with process, type, f and value.  Raises BadInput.

    `options` are the model's.  The check ends after `seconds` of processor time, or when the process has grown by
    `memory_mb`.  The result is then unknown, unless an anomaly was found.  With `explain`, the notes name options that
    would change the verdict.
    """
    source = os.fspath(history) if isinstance(history, str | os.PathLike) else "history"
    chosen = model_named(model, options)
    name = model if isinstance(model, str) and not is_reference(model) else ""
    read = partial(_events, history, progress=progress)
    again = _can_be_read_again(history)
    limits = Limits(seconds, memory_mb, progress)
    try:
        if name in WORKLOADS:
            from checkers.jepsen.transactions import Transactions

            require(not independent, "model", "", f"{name} has no option independent")
            transactions = Transactions(read, name, by_time=by_time, can_be_read_again=again, **_frozen(options))
            found = _check_transactions(transactions, limits, explain=explain)
            return _with_public_numbers(found)

        def paired(*, by_time: bool = by_time) -> tuple[Question, Paired]:
            reading = Reading()
            pairs = pair(read(reading), independent=independent, by_time=by_time, reading=reading, model=name)
            require_values(pairs.calls, name, reading)
            timed = read_by_time if again else None
            return Question(pairs.calls, name, options, reading, by_time=by_time, read_by_time=timed), pairs

        def read_by_time() -> Question:
            return paired(by_time=True)[0]

        judge = partial(_judge, own=None if name else chosen, source=source, limits=limits)
        _, faults, found = _check_calls(paired, judge, limits, explain=explain)
        anomalies = [replace(item, data={**item.data, "faults": faults}) for item in found.anomalies]
        return _with_public_numbers(replace(found, anomalies=anomalies) if isinstance(chosen, Model) else found)
    except (HistoryError, ValueError) as error:
        raise BadInput(source, "", str(error) + _hint_at_model(history, name, limits)) from None
    except LimitReached:
        return result("history", [], unknown=[limits.explanation()])
    except MemoryError:
        pass  # the end of this block frees the memory
    return result("history", [], unknown=["the check needs more memory than this process may use"])


def _with_public_numbers(found: CheckResult) -> CheckResult:
    """Give the anomalies the numbers that their messages have, and say if these count events."""
    anomalies = [replace(item, events=list(map(public_number, item.events))) for item in found.anomalies]
    if all(new.events == old.events for new, old in zip(anomalies, found.anomalies, strict=True)):
        return found
    return replace(found, anomalies=anomalies, notes=[*found.notes, EVENTS_ARE_COUNTED])


def _hint_at_model(history: History, name: str, limits: Limits) -> str:
    """The end of a refusal, if the history has the operations of another model of registers or lists."""
    if (name in WORKLOADS or name.endswith("register")) and _can_be_read_again(history):
        with suppress(HistoryError, ValueError, BadInput, LimitReached, MemoryError):
            other = limits.enforce(lambda: other_model(_events(history, Reading(), None), name))
            if other is not None:
                return f"; try --model {other}"
    return ""


class _Checked(NamedTuple):
    question: Question
    faults: list[FaultSpan]
    found: CheckResult


def _check_calls(
    paired: Callable[[], tuple[Question, Paired]],
    judge: Callable[..., CheckResult],
    limits: Limits,
    *,
    explain: bool,
) -> _Checked:
    """Read and judge the calls, then try other readings of them."""
    checked: _Checked | None = None

    def all_steps() -> _Checked:
        nonlocal checked
        question, pairs = paired()
        question, found = answer(question, partial(judge, explain=explain))
        checked = _Checked(question, pairs.faults, found)
        limits.allow_at_most(OTHER_READINGS_S + 3 * limits.spent())
        limits.require_some_left()  # the checker may have caught LimitReached, which comes only once
        with_notes = with_other_readings(found, question, partial(judge, explain=False), hints=explain)
        if explain:
            with_notes = naming_failed_writes(with_notes, question, pairs.failed)
        return checked._replace(found=with_notes)

    try:
        return limits.enforce(all_steps)
    except LimitReached:
        if checked is None:
            raise
    # The verdict stands, and still needs the notes about the file.
    undecided = result("history", [], unknown=[limits.explanation()])
    found = with_other_readings(checked.found, checked.question, lambda *_: undecided, hints=False)
    return checked._replace(found=found)


def _check_transactions(transactions: Transactions, limits: Limits, *, explain: bool) -> CheckResult:
    reading = Reading()
    found = limits.enforce(partial(transactions.judge, reading))
    if not explain:
        return found
    notes = transactions.doubts(found, reading)
    if notes and transactions.can_be_read_again:
        limits.allow_at_most(OTHER_READINGS_S + 5 * limits.spent())  # up to four more passes over the file
        with suppress(LimitReached, MemoryError):
            notes = limits.enforce(partial(transactions.hints, found, reading))
    return replace(found, notes=[*found.notes, *notes])


def _can_be_read_again(history: History) -> bool:
    if isinstance(history, str | os.PathLike):
        return Path(history).is_file()
    return isinstance(history, Collection)


def _frozen(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options, with values that compare equal to those of a history."""
    frozen = {name: strict(value) for name, value in options.items()}
    if "consistency_models" in options:
        frozen["consistency_models"] = models_named(options["consistency_models"])
    return frozen


def _options_of_transactions(consistency_models: Any = DEFAULT, initial: Any = None) -> None:
    """`model_named` reads the names of a model's options from a signature."""


def model_named(model: str | Model, options: Mapping[str, Any]) -> Model | str:
    """Return the model with its options, or the name of an invariant.  Raises BadInput."""
    if isinstance(model, Model) or is_reference(model):
        require(not options, "model", "", "your own model takes no options")
        if isinstance(model, str):
            search_in(())
        found = model if isinstance(model, Model) else load(model, "model")
        if not isinstance(found, Model):
            raise BadInput("model", "", f"{model} is no knhk.Model")
        return found
    known: dict[str, Callable[..., Any]] = {
        **MODELS,
        **INVARIANTS,
        **dict.fromkeys(WORKLOADS, _options_of_transactions),
    }
    require(model in known, "model", "", f'no model "{model}"; one of {", ".join(known)}, or "module:name"')
    for name in options:
        problem = f"{model} has no option {name}"
        if name == "consistency_models" and model.endswith("register"):
            problem += "; it is judged by linearizability, and rw-register judges its operations by other models"
        require(name in signature(known[model]).parameters, "model", "", problem)
    require(options.get("nil_read", "nil") in ("nil", "any"), "model", "nil_read", 'is "nil" or "any"')
    try:
        models_named(options.get("consistency_models", DEFAULT))
        return MODELS[model](**options) if model in MODELS else model
    except ValueError as error:
        raise BadInput("model", "", str(error)) from None


def _events(history: History, reading: Reading, progress: Progress | None) -> Iterator[Row]:
    if not isinstance(history, str | os.PathLike):
        return starmap(row, enumerate(history, 1))
    return stream(_chunks(os.fspath(history), reading.notes, progress), reading)


def read_text(path: Path, notes: list[str] | None = None) -> str:
    """Return the text of a file, which may be gzipped.  With `notes`, the gzip may be cut off.  Raises BadInput."""
    return decode(b"".join(_chunks(str(path), notes, None)))


def _chunks(path: str, notes: list[str] | None, progress: Progress | None) -> Iterator[bytes]:
    """Each chunk but the last ends with a line."""
    data, total, lines = bytearray(), 0, 0
    try:
        with BufferedReader(FileIO(path), CHUNK_BYTES) as file:
            size = 0 if progress is None else os.fstat(file.fileno()).st_size
            source = gzip.GzipFile(fileobj=file) if file.peek(2)[:2] == b"\x1f\x8b" else file
            while chunk := source.read1(CHUNK_BYTES):
                data += chunk
                total += len(chunk)
                require(total <= TEXT_BYTES_MAX, path, "", f"has more than {TEXT_BYTES_MAX >> 20} MiB of text")
                if b"\n" in chunk:
                    if progress is not None:
                        progress(min(1, file.tell() / size) if size else 0, f"reading line {lines + 1:,}")
                    end, lines = data.rindex(b"\n") + 1, lines + chunk.count(b"\n")
                    yield bytes(data[:end])
                    del data[:end]
        yield bytes(data)
    except (OSError, EOFError, zlib.error) as error:
        if notes is None or not isinstance(error, EOFError) or not lines:
            raise BadInput(path, "", f"cannot be read: {getattr(error, 'strerror', None) or error}") from None
        notes.append("the gzip file is cut off; the verdict is about the whole lines before the cut")


def _judge(
    calls: list[Call], name: str, options: Mapping[str, Any], *, own: Any, limits: Limits, explain: bool, source: str
) -> CheckResult:
    limits.require_some_left()  # an earlier reading may have caught LimitReached, which comes only once
    if name in INVARIANTS:
        return each_key(name, calls, options)
    model = own or MODELS[name](**{option: strict(value) for option, value in options.items()})
    by_key = initial_by_key(strict(options.get("initial")), calls) if name in REGISTERS else None
    try:
        return linearizable(
            calls, model, steps_max=1 << 62, watch=limits.reached, explain=explain, initial_by_key=by_key
        )
    except Exception as error:
        if model.actions is not None or isinstance(error, MemoryError):
            raise
        hint = "; a state must be hashable, such as a tuple" if "unhashable" in str(error) else ""
        raise BadInput(source, "the model failed", describe(error) + hint) from None
