"""Checks the histories of other tools against a model, within limits of time and memory.

This module imports no backend, so that a check starts fast.
"""

from __future__ import annotations

import gzip
import os
import time
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from inspect import signature
from itertools import starmap
from operator import itemgetter
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from checkers.history import HistoryError, no_search_for_cycles
from checkers.jepsen.formats import Reading, Row, decode, row
from checkers.jepsen.invariants import INVARIANTS, each_key
from checkers.jepsen.pairing import pair
from checkers.jepsen.readings import Question, answer, require_values, with_other_readings
from checkers.jepsen.streams import stream
from checkers.linear.decide import linearizable
from checkers.linear.model import Call, Model
from checkers.linear.models import MODELS
from checkers.linear.values import strict
from checkers.transactions.models import DEFAULT, WORKLOADS, models_named
from checkers.verdict import CheckResult, result
from harness.support.errors import BadInput, require
from harness.support.named import describe, is_reference, load, search_in

TEXT_BYTES_MAX = 512 << 20
SECONDS, MEMORY_MB = 60.0, 2000
LOOK_EVERY_S = 0.1
OTHER_READINGS_S = 2.0
"""The searches with other options get this time together, and three times that of the first search."""

Progress = Callable[[float, str], None]


@no_search_for_cycles()
def check(
    history: str | os.PathLike[str] | Iterable[Mapping[str, Any]],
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

    `options` are the model's.  The result is unknown if the search needs more than `seconds` of processor time, or more
    than `memory_mb` beside the history.  With `explain`, the notes name options that would change the verdict.
    """
    source = os.fspath(history) if isinstance(history, str | os.PathLike) else "history"
    chosen, reading = model_named(model, options), Reading()
    name = model if isinstance(model, str) and not is_reference(model) else ""
    try:
        if name in WORKLOADS:
            require(not (independent or by_time), "model", "", f"{name} has no option independent or by_time")
            return _transactions(_events(history, reading, progress), name, reading, **options)
        calls, faults = pair(_events(history, reading, progress), independent=independent, reading=reading)
        require_values(calls, name, reading)
        question = Question(calls, name, options, reading, by_time=by_time)
        judge = partial(_judge, own=None if name else chosen, source=source)
        begun = time.process_time()
        question, found = answer(
            question, partial(judge, limits=_Limits(seconds, memory_mb, progress), explain=explain)
        )
        spent = time.process_time() - begun
        limits = _Limits(min(seconds, OTHER_READINGS_S + 3 * spent), memory_mb, progress)
        found = with_other_readings(found, question, partial(judge, limits=limits, explain=False), hints=explain)
        drawn = {"faults": [] if by_time and reading.times else faults}
        anomalies = [replace(item, data={**item.data, **drawn}) for item in found.anomalies]
        return replace(found, anomalies=anomalies if isinstance(chosen, Model) else found.anomalies)
    except (HistoryError, ValueError) as error:
        raise BadInput(source, "", str(error)) from None
    except MemoryError:
        pass  # the end of this block frees the memory
    return result("history", [], unknown=["the check needs more memory than this process may use"])


def _transactions(
    events: Iterator[Row], workload: str, reading: Reading, consistency_models: str | Iterable[str] = DEFAULT
) -> CheckResult:
    from checkers.transactions.isolation import isolated

    found = isolated(map(itemgetter(0, 1, 2, 4), events), workload, consistency_models)
    return replace(found, notes=[*found.notes, *reading.notes])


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
    known: dict[str, Callable[..., Any]] = {**MODELS, **INVARIANTS, **dict.fromkeys(WORKLOADS, models_named)}
    require(model in known, "model", "", f'no model "{model}"; one of {", ".join(known)}, or "module:name"')
    for name in options:
        require(name in signature(known[model]).parameters, "model", "", f"{model} has no option {name}")
    require(options.get("nil_read", "nil") in ("nil", "any"), "model", "nil_read", 'is "nil" or "any"')
    try:
        models_named(options.get("consistency_models", DEFAULT))
        return MODELS[model](**options) if model in MODELS else model
    except ValueError as error:
        raise BadInput("model", "", str(error)) from None


def _events(
    history: str | os.PathLike[str] | Iterable[Mapping[str, Any]], reading: Reading, progress: Progress | None
) -> Iterator[Row]:
    if not isinstance(history, str | os.PathLike):
        return starmap(row, enumerate(history, 1))
    return stream(_chunks(Path(history), reading.notes, progress), reading)


def read_text(path: Path, notes: list[str] | None = None) -> str:
    """Return the text of a file, which may be gzipped.  With `notes`, the gzip may be cut off.  Raises BadInput."""
    return decode(b"".join(_chunks(path, notes, None)))


def _chunks(path: Path, notes: list[str] | None, progress: Progress | None) -> Iterator[bytes]:
    """Each chunk but the last ends with a line."""
    data, total, lines = bytearray(), 0, 0
    try:
        with path.open("rb") as file:
            size = os.fstat(file.fileno()).st_size
            source = gzip.GzipFile(fileobj=file) if file.peek(2)[:2] == b"\x1f\x8b" else file
            while chunk := source.read1(1 << 16):
                data += chunk
                total += len(chunk)
                require(total <= TEXT_BYTES_MAX, str(path), "", f"has more than {TEXT_BYTES_MAX >> 20} MiB of text")
                if b"\n" in chunk:
                    if progress is not None:
                        progress(min(1, file.tell() / size) if size else 0, f"reading line {lines + 1:,}")
                    end, lines = data.rindex(b"\n") + 1, lines + chunk.count(b"\n")
                    yield bytes(data[:end])
                    del data[:end]
        yield bytes(data)
    except (OSError, EOFError, zlib.error) as error:
        if notes is None or not isinstance(error, EOFError) or not lines:
            raise BadInput(str(path), "", f"cannot be read: {getattr(error, 'strerror', None) or error}") from None
        notes.append("the gzip file is cut off; the verdict is about the whole lines before the cut")


def _judge(
    calls: list[Call], name: str, options: Mapping[str, Any], *, own: Any, limits: _Limits, explain: bool, source: str
) -> CheckResult:
    if name in INVARIANTS:
        return each_key(name, calls, options)
    model = own or MODELS[name](**{option: strict(value) for option, value in options.items()})
    try:
        return linearizable(calls, model, steps_max=1 << 62, watch=limits.reached, explain=explain)
    except Exception as error:
        if model.actions is not None or isinstance(error, MemoryError):
            raise
        hint = "; a state must be hashable, such as a tuple" if "unhashable" in str(error) else ""
        raise BadInput(source, "the model failed", describe(error) + hint) from None


class _Limits:
    def __init__(self, seconds: float, memory_mb: float, progress: Progress | None) -> None:
        self._seconds, self._memory_mb, self._progress = seconds, memory_mb, progress
        self._begun = self._looked = time.process_time()
        self._resident: int | None = None

    def reached(self, share: float) -> str | None:
        now = time.process_time()
        if now - self._begun > self._seconds:
            return f"{self._seconds:g} s"
        if now - self._looked < LOOK_EVERY_S:
            return None
        import psutil  # a short search never gets here, and starts sooner without it

        self._looked, resident = now, psutil.Process().memory_info().rss
        self._resident = self._resident or resident
        if self._progress is not None:
            self._progress(share, f"searching, {share:.0%} of the operations after {now - self._begun:.0f} s")
        return f"{self._memory_mb:g} MB" if resident - self._resident > self._memory_mb * 1e6 else None
