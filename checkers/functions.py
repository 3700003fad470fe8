"""Makes a checker of a function.  The function gets the evidence and its options, and yields anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from inspect import Parameter, signature
from typing import Any

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.verdict import Anomaly, CheckResult, result

CheckFunction = Callable[..., Iterable[Anomaly]]


class Unknown(Exception):
    """A checker raises this if the history cannot decide its question.  The message says what is missing."""


def checker_of(function: CheckFunction, name: str) -> Checker:
    """Return the checker.  Its options are the function's parameters after the first."""
    fields: list[Any] = [
        (option.name, Any) if option.default is Parameter.empty else (option.name, Any, _default(option.default))
        for option in list(signature(function).parameters.values())[1:]
        if option.kind not in (Parameter.VAR_KEYWORD, Parameter.VAR_POSITIONAL)
    ]
    options: Any = msgspec.defstruct("Options", fields, bases=(Options,), kw_only=True)

    def check(evidence: Evidence, chosen: Options) -> CheckResult:
        anomalies = []
        try:
            found = function(evidence, **msgspec.structs.asdict(chosen))
            if not isinstance(found, Iterable):
                raise Unknown(f"returned {found!r:.60}; a checker yields anomalies, or returns a list of them")
            for anomaly in found:
                anomalies.append(_checked(anomaly, evidence))
        except Unknown as error:
            return result(name, anomalies, unknown=[str(error)])
        return result(name, anomalies)

    return Checker(name, check, options=options)


def _default(value: Any) -> Any:
    return msgspec.field(default_factory=lambda: value)


def _checked(anomaly: object, evidence: Evidence) -> Anomaly:
    """Return the anomaly as it will be stored.  Raises Unknown if `show` and the report could not read it."""
    if not isinstance(anomaly, Anomaly):
        raise Unknown(f"yielded {anomaly!r:.60}, which is no knhk.Anomaly")
    if not all(type(line) is int and 1 < line <= len(evidence.events) + 1 for line in anomaly.events):
        raise Unknown(f"{anomaly.name}: its events are lines of the history, such as [op.number]")
    return msgspec.json.decode(msgspec.json.encode(anomaly, enc_hook=repr), type=Anomaly)
