"""Makes a checker of a function.  It gets the evidence and its options, yields anomalies, and returns figures."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from inspect import Parameter, signature
from typing import Any, TypeVar, cast

import msgspec

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.surrogates import escaped
from checkers.traits import Property, Traits
from checkers.verdict import (
    Anomaly,
    CheckResult,
    Unknown,
    missing_answers,
    result,
)

CheckFunction = Callable[..., Iterable[Anomaly]]
RESERVED = ("anomalies", "bypassed")
"""The verdict itself reads these figures."""
_TRAITS = "knhk_traits"
_Function = TypeVar("_Function", bound=CheckFunction)


def judges(
    property: str,
    *,
    under_any_fault: bool = False,
    at_any_time: bool = False,
    needs_whole_run: bool = False,
    has_causes: bool = False,
) -> Callable[[_Function], _Function]:
    """Decorate a checker with what it judges: "safety", "liveness" or "performance".  Raises ValueError.

    docs/reference/extensions.md explains the other arguments.
    """
    if property not in list(Property):
        raise ValueError(f'judges: the property is one of {", ".join(Property)}, as in @knhk.judges("safety")')
    traits = Traits(
        Property(property),
        under_any_fault=bool(under_any_fault),
        at_any_time=bool(at_any_time),
        needs_whole_run=bool(needs_whole_run),
        has_causes=bool(has_causes),
    )

    def decorate(function: _Function) -> _Function:
        setattr(function, _TRAITS, traits)
        return function

    return decorate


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
        figures: dict[str, Any] = {}
        try:
            for anomaly in _yielded(function(evidence, **msgspec.structs.asdict(chosen)), figures):
                anomalies.append(_checked(anomaly, evidence))
        except Unknown as error:
            # We cannot tell what the function lacks.  If operations have failed, their errors are a likely cause.
            return result(name, anomalies, unknown=[missing_answers(str(error))])
        return result(name, anomalies, figures=figures)

    return Checker(name, check, options=options, traits=getattr(function, _TRAITS, Traits()))


def _yielded(found: Any, figures: dict[str, Any]) -> Iterator[object]:
    """Yield what the function yields, and put the dictionary that it returns into `figures`.  Raises Unknown."""
    if not isinstance(found, Iterable) or isinstance(found, Mapping):  # {"valid": False} must not pass
        raise Unknown(f"returned {found!r:.60}; a checker yields anomalies, or returns a list of them")
    returned = yield from cast(Generator[object, None, object], found)
    if isinstance(returned, Mapping):
        if not all(isinstance(key, str) and key not in RESERVED for key in returned):
            raise Unknown(f"the names of figures are strings, and not {' or '.join(RESERVED)}")
        figures.update(msgspec.json.decode(msgspec.json.encode(escaped(dict(returned)), enc_hook=repr)))


def _default(value: Any) -> Any:
    return msgspec.field(default_factory=lambda: value)


def _checked(anomaly: object, evidence: Evidence) -> Anomaly:
    """Return the anomaly as it will be stored.  Raises Unknown if `show` and the report could not read it."""
    if not isinstance(anomaly, Anomaly):
        raise Unknown(f"yielded {anomaly!r:.60}, which is no knhk.Anomaly")
    if not all(type(line) is int and 1 < line <= len(evidence.events) + 1 for line in anomaly.events):
        raise Unknown(f"{anomaly.name}: its events are lines of the history, such as [op.number]")
    return msgspec.json.decode(msgspec.json.encode(escaped(anomaly), enc_hook=repr), type=Anomaly)
