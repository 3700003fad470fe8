"""The Raft example with a planted bug or with binary frames, and plans with a given script."""

import tomllib

from msgspec.structs import replace

from faults.ambush_script import LeaderTerm
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.limits import SECOND
from harness.subjects.subject import read_subject
from tests.harness.search.test_swarms import EXAMPLES

BUGS = tomllib.loads((EXAMPLES / "raft/bugs.toml").read_text())
BINARY = [
    ["encode([kind, self.term, *fields]).encode())", "encode([kind, self.term, *fields]).encode('utf-16'))"],
    ["decode(frame.decode())", "decode(frame.decode('utf-16'))"],
]


def raft(directory, *, bug="", binary=False):
    """The subject does not offer `leader`, so only the messages show who leads."""
    source = (EXAMPLES / "raft/raft.py").read_text()
    for old, new in [*(BUGS[bug]["replace"] if bug else ()), *(BINARY if binary else ())]:
        assert source.count(old) == 1
        source = source.replace(old, new)
    module = f"raft_{directory.name}_{bug.replace('-', '_')}"
    (directory / f"{module}.py").write_text(source)
    (directory / f"{module}.toml").write_text(f'name = "raft"\npython = "{module}:Node"\ntypes = ["register"]')
    return read_subject(directory / f"{module}.toml")


def ambush_plan(subject, seed, campaign="swarm-ambush", backend="sim"):
    return plan_for(read_campaign(bundled()[campaign]), seed, RunTarget(backend, subject), source="test")


def scripted(subject, scenes, count):
    """Yield `count` short plans for three nodes.  `scenes` has the fields of each leader's term."""
    plans = (ambush_plan(subject, seed) for seed in range(10 * count))
    suitable = (plan for plan in plans if plan.cluster.nodes == 3 and plan.faults[0].fault.terms)
    for _, plan in zip(range(count), suitable, strict=False):
        terms = tuple(LeaderTerm(seed=100 * plan.seed + place, **fields) for place, fields in enumerate(scenes))
        ambush = replace(plan.faults[0], fault=replace(plan.faults[0].fault, terms=terms), duration_ns=None)
        yield replace(plan, faults=(ambush,), load_ns=(2 + len(scenes)) * SECOND)
