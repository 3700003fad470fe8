"""The known bugs, and whether a failed run shows one of them.  A sweep never sees any of this."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.history import read_history
from harness.backends.support import kind_named
from harness.explain.render import failing_anomalies
from harness.fit.fit import fault_kinds
from harness.plan.stored_plan import read_plan
from harness.run.records.store import HISTORY, PLAN, read_verdict

HERE = Path(__file__).resolve().parent


class Failure(NamedTuple):
    """What a stored run shows.  `faults` are the kinds that were injected, and `log` has the lines of all nodes."""

    anomalies: frozenset[str]
    faults: frozenset[str]
    nodes: int
    log: list[str]
    errors: frozenset[str]

    @classmethod
    def of(cls, run: Path) -> Failure:
        plan, history = read_plan(run / PLAN), read_history(run / HISTORY)
        evidence, kinds = Evidence(history), fault_kinds(plan)
        faults: set[str] = set()
        for _, event in evidence.faults:
            if event.stage == "injected":
                faults.update(kinds.get(event.fault, ()))
                if needs := event.evidence.get("needs"):  # a fault that another one has started is not in the plan
                    faults.update(map(kind_named, str(needs).split(",")))
        return cls(
            anomalies=frozenset(failing_anomalies(read_verdict(run))),
            faults=frozenset(faults),
            nodes=plan.cluster.nodes,
            log=[line.data["text"] for line in evidence.told("log")],
            errors=frozenset(op.complete.error for op in evidence.operations if op.complete.error),
        )


class Signs(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A failure must have all of these.  bugs.toml explains them."""

    anomalies: list[str]
    faults: list[list[str]] = []
    nodes: list[int] = []
    error: str = ""
    logged: dict[str, int] = {}
    not_logged: list[str] = []

    def fit(self, failure: Failure) -> bool:
        lines = {text: sum(text in line for line in failure.log) for text in (*self.logged, *self.not_logged)}
        return (
            not failure.anomalies.isdisjoint(self.anomalies)
            and all(failure.faults.intersection(kinds) for kinds in self.faults)
            and (not self.nodes or failure.nodes in self.nodes)
            and (not self.error or any(self.error in error for error in failure.errors))
            and all(lines[text] >= least for text, least in self.logged.items())
            and not any(lines[text] for text in self.not_logged)
        )


class Bug(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    report: str
    what: str
    program: str
    faulty: str
    subject: str
    signs: Signs
    repaired: str = ""
    pypi: list[str] = []

    @property
    def versions(self) -> list[str]:
        return [self.faulty, self.repaired] if self.repaired else [self.faulty]


BUGS = msgspec.toml.decode((HERE / "bugs.toml").read_bytes(), type=dict[str, Bug])
