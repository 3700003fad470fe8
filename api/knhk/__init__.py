"""A Jepsen-style test harness: run a system under faults, and judge its history.

docs/reference/api.md is the reference.  This package only re-exports.  It lies in api/, because ./knhk is a script.

Each name is imported when it is first used, because every process of a node may import this package.
"""

from typing import TYPE_CHECKING

from knhk_hidden import our_names, take_names

if TYPE_CHECKING:
    from checkers.evidence.evidence import Evidence
    from checkers.evidence.operations import Operation
    from checkers.functions import judges
    from checkers.history import History
    from checkers.laws import LawBroken, Mesh, OneOf, Replica, Untested, latest
    from checkers.linear.model import Model
    from checkers.verdict import Anomaly, Unknown, Verdict
    from faults.fault import Fault, Nemesis
    from harness.api.campaigns import campaign, replay, run, shrink
    from harness.api.cluster import CheckFailed, Cluster
    from harness.api.histories import check
    from harness.api.law_program import Program
    from harness.api.laws import laws
    from harness.plan.workloads.workload import Workload
    from harness.run.execution import Result
    from harness.subjects.adapter.adapter import Host, Refused
    from harness.subjects.adapter.http_requests import http_request
    from harness.support.errors import BadInput, OperationFailed, Unsupported
    from knhk import meanings, node

__all__ = [
    "Anomaly",
    "BadInput",
    "CheckFailed",
    "Cluster",
    "Evidence",
    "Fault",
    "History",
    "Host",
    "LawBroken",
    "Mesh",
    "Model",
    "Nemesis",
    "OneOf",
    "Operation",
    "OperationFailed",
    "Program",
    "Refused",
    "Replica",
    "Result",
    "Unknown",
    "Unsupported",
    "Untested",
    "Verdict",
    "Workload",
    "campaign",
    "check",
    "http_request",
    "judges",
    "latest",
    "laws",
    "meanings",
    "node",
    "replay",
    "run",
    "shrink",
]
_MODULES = {
    "checkers.evidence.evidence": ("Evidence",),
    "checkers.evidence.operations": ("Operation",),
    "checkers.functions": ("judges",),
    "checkers.history": ("History",),
    "checkers.laws": ("LawBroken", "Mesh", "OneOf", "Replica", "Untested", "latest", "meanings"),
    "checkers.linear.model": ("Model",),
    "checkers.verdict": ("Anomaly", "Unknown", "Verdict"),
    "faults.fault": ("Fault", "Nemesis"),
    "harness": ("node",),
    "harness.api.campaigns": ("campaign", "replay", "run", "shrink"),
    "harness.api.cluster": ("CheckFailed", "Cluster"),
    "harness.support.errors": ("BadInput", "OperationFailed", "Unsupported"),
    "harness.api.histories": ("check",),
    "harness.api.law_program": ("Program",),
    "harness.api.laws": ("laws",),
    "harness.plan.workloads.workload": ("Workload",),
    "harness.run.execution": ("Result",),
    "harness.subjects.adapter.adapter": ("Host", "Refused"),
    "harness.subjects.adapter.http_requests": ("http_request",),
}

if _problem := take_names():
    raise ImportError(_problem)

if not TYPE_CHECKING:  # a type checker must not accept every name

    def __getattr__(name: str) -> object:
        for module, names in _MODULES.items():
            if name in names:
                with our_names():
                    globals()[name] = getattr(__import__(module, fromlist=[name]), name)
                return globals()[name]
        raise AttributeError(f"module 'knhk' has no attribute '{name}'; it has {', '.join(__all__)}")

    def __dir__() -> list[str]:
        return __all__
