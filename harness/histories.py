"""Checks the histories of other tools against a model, within limits of time and memory.

This module imports no backend, so that a check starts fast.
"""

from __future__ import annotations

import gzip
import os
import time
import zlib
from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from inspect import signature
from itertools import starmap
from pathlib import Path
from typing import Any

import psutil
from msgspec.structs import replace

from checkers.functions import Unknown
from checkers.history import HistoryError, no_search_for_cycles
from checkers.jepsen.formats import Row, row, rows
from checkers.jepsen.invariants import INVARIANTS
from checkers.jepsen.pairing import pair
from checkers.linear.decide import linearizable
from checkers.linear.explain import show
from checkers.linear.model import Call, Model
from checkers.linear.models import MODELS
from checkers.verdict import Anomaly, CheckResult, result
from harness.errors import BadInput, require
from harness.named import describe, is_reference, load, search_in

TEXT_BYTES_MAX = 512 << 20
SECONDS, MEMORY_MB = 60.0, 2000
LOOK_EVERY_S = 0.1

Progress = Callable[[float, str], None]


@no_search_for_cycles()
def check(
    history: str | os.PathLike[str] | Iterable[Mapping[str, Any]],
    model: str | Model,
    *,
    independent: bool = False,
    seconds: float = SECONDS,
    memory_mb: float = MEMORY_MB,
    explain: bool = True,
    progress: Progress | None = None,
    **options: Any,
) -> CheckResult:
    """Judge a history: a file, or events with process, type, f and value.  Raises BadInput.

    `options` are the model's.  The result is unknown if the search needs more than `seconds` of processor time, or more
    than `memory_mb` beside the history.
    """
    source = os.fspath(history) if isinstance(history, str | os.PathLike) else "history"
    chosen = model_named(model, options)
    try:
        calls, faults = pair(_events(history, progress), independent=independent)
        if not isinstance(chosen, Model):
            return _each_key(chosen, calls, options)
        found = _search(calls, chosen, _Limits(seconds, memory_mb, progress), explain, source)
        return replace(
            found, anomalies=[replace(item, data={**item.data, "faults": faults}) for item in found.anomalies]
        )
    except (HistoryError, ValueError) as error:
        raise BadInput(source, "", str(error)) from None
    except MemoryError:
        pass  # the end of this block frees the memory
    return result("history", [], unknown=["the check needs more memory than this process may use"])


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
    known: dict[str, Callable[..., Any]] = {**MODELS, **INVARIANTS}
    require(model in known, "model", "", f'no model "{model}"; one of {", ".join(known)}, or "module:name"')
    for name in options:
        require(name in signature(known[model]).parameters, "model", "", f"{model} has no option {name}")
    require(options.get("nil_read", "nil") in ("nil", "any"), "model", "nil_read", 'is "nil" or "any"')
    try:
        return MODELS[model](**options) if model in MODELS else model
    except ValueError as error:
        raise BadInput("model", "", str(error)) from None


def _events(history: str | os.PathLike[str] | Iterable[Mapping[str, Any]], progress: Progress | None) -> Iterator[Row]:
    if not isinstance(history, str | os.PathLike):
        return starmap(row, enumerate(history, 1))
    text = read_text(Path(history))
    return rows(text) if progress is None else _shown(rows(text), text.count("\n") + 1, progress)


def _shown(events: Iterator[Row], lines: int, progress: Progress) -> Iterator[Row]:
    for number, event in enumerate(events):
        if not number % 20_000:
            progress(event[0] / lines, f"reading line {event[0]:,} of {lines:,}")
        yield event


def read_text(path: Path) -> str:
    """Return the text of a file, which may be gzipped.  Raises BadInput."""
    data = bytearray()
    try:
        with path.open("rb") as file:
            stream = gzip.GzipFile(fileobj=file) if file.peek(2)[:2] == b"\x1f\x8b" else file
            while chunk := stream.read(1 << 16):
                data += chunk
                require(len(data) <= TEXT_BYTES_MAX, str(path), "", f"has more than {TEXT_BYTES_MAX >> 20} MiB of text")
        return data.decode("utf-16" if data.startswith((BOM_UTF16_LE, BOM_UTF16_BE)) else "utf-8-sig")
    except (OSError, EOFError, zlib.error) as error:
        raise BadInput(str(path), "", f"cannot be read: {getattr(error, 'strerror', None) or error}") from None
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise BadInput(str(path), f"line {line}", "is not UTF-8") from None


def _search(calls: list[Call], model: Model, limits: _Limits, explain: bool, source: str) -> CheckResult:
    try:
        return linearizable(calls, model, steps_max=1 << 62, watch=limits.reached, explain=explain)
    except Exception as error:
        if model.actions is not None or isinstance(error, MemoryError):
            raise
        hint = "; a state must be hashable, such as a tuple" if "unhashable" in str(error) else ""
        raise BadInput(source, "the model failed", describe(error) + hint) from None


def _each_key(name: str, calls: list[Call], options: Mapping[str, Any]) -> CheckResult:
    keys: dict[Any, list[Call]] = defaultdict(list)
    for call in calls:
        keys[call.key].append(call)
    anomalies: list[Anomaly] = []
    unknown = [] if keys else ["no operation succeeded"]
    for key, on_key in keys.items():
        head = "" if key is None else f"key {show(key)}: "
        try:
            for anomaly in INVARIANTS[name](on_key, **options):
                anomalies.append(replace(anomaly, message=head + anomaly.message))
        except Unknown as error:
            unknown.append(f"{head}{error}")
    return result(name, anomalies, unknown=unknown, figures={"operations": len(calls), "keys": len(keys)})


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
        self._looked, resident = now, psutil.Process().memory_info().rss
        self._resident = self._resident or resident
        if self._progress is not None:
            self._progress(share, f"searching, {share:.0%} of the operations after {now - self._begun:.0f} s")
        return f"{self._memory_mb:g} MB" if resident - self._resident > self._memory_mb * 1e6 else None
