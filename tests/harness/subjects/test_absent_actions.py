"""An adapter that surely lacks `cas` gets none, and one that may have it gets it."""

import pytest

import knhk
from harness.explain.untested import untested_actions
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.subject import read_subject

PLAIN = "class Client:\n def read(self, key): 'There is no cas.'\n"
WITH_CAS = PLAIN + " def cas(self, key, old, new): pass\n"
STORE = """
class Store:
    values = {}
    async def read(self, key): return self.values.get(key)
    async def write(self, key, value): self.values[key] = value
"""
START = "async def start(node): return Store()\n"
CALM = knhk.campaign("calm", cluster={"nodes": 1}, load={"duration_s": 1}, workloads=[{"type": "register", "rate": 50}])


@pytest.mark.parametrize(
    ("source", "is_absent"),
    [
        (PLAIN, True),
        ("from plain import Client", True),
        ("from plain import Client as Base\nclass Client(Base): pass", True),
        (WITH_CAS, False),
        ("from with_cas import Client", False),
        ("from with_cas import Client as Base\nclass Client(Base): pass", False),
        ("import with_cas\nclass Client(with_cas.Client): pass", False),
        ("from library import Base\nclass Client(Base): pass", False),
        ("from adapter import Client", False),
        (PLAIN + "from with_cas import *", False),
        (PLAIN + "if True:\n from with_cas import Client", False),
        (PLAIN + "Client.cas = swap", False),
        (PLAIN + " def __init__(self, node): self.cas = swap", False),
        (PLAIN + " def __getattr__(self, name): pass", False),
        (PLAIN + "for name in NAMES: setattr(Client, name, call)", False),
        ("@with_actions\n" + PLAIN, False),
        ("class Client(metaclass=Actions): pass", False),
        ("class Client(", False),
    ],
)
def test_a_server(tmp_path, source, is_absent):
    for name, text in {"plain": PLAIN, "with_cas": WITH_CAS, "adapter": source}.items():
        (tmp_path / f"{name}.py").write_text(text)
    assert absent_actions(tmp_path / "adapter.py", is_asyncio=False) == ({"cas"} if is_absent else set())


@pytest.mark.parametrize(
    ("start", "is_absent"),
    [
        ("return Store()", True),
        ("store = Store(); await store.open(); return store", True),
        ("store = Store(); store = wrap(store); return store", False),
        ("return await Store()", False),
        ("return library.Store()", False),
        ("return Store() if node.number else Other()", False),
        ("from library import Store; return Store()", False),
    ],
)
def test_an_asyncio_program(tmp_path, start, is_absent):
    (tmp_path / "adapter.py").write_text(f"{STORE}\nasync def start(node): {start}")
    assert absent_actions(tmp_path / "adapter.py", is_asyncio=True) == ({"cas"} if is_absent else set())


def a_subject(directory, source):
    (directory / "adapter.py").write_text(source)
    (directory / "subject.toml").write_text('name = "own"\nadapter = "adapter.py"\ntypes = ["register"]')
    return directory / "subject.toml"


def test_a_run_sends_no_cas_and_says_so_but_a_stored_plan_keeps_its_operations(tmp_path):
    in_doubt = a_subject(tmp_path, STORE + START.replace("Store()", "[Store][0]()"))
    seed = 1  # seed 0 would be rerun, to check for determinism
    stored = knhk.run(CALM, seed=seed, subject=in_doubt, store=tmp_path / "store")
    subject = a_subject(tmp_path, STORE + START)
    new, replayed = knhk.run(CALM, seed=seed, subject=subject, store=tmp_path / "store"), knhk.replay(stored)
    assert new.plan.operations == tuple(op for op in stored.plan.operations if op.action != "cas")
    assert not list(new.evidence.ops("cas"))
    assert {op.outcome for op in replayed.evidence.ops("cas")} == {"fail"}
    assert replayed.trace_hash == stored.trace_hash
    for run in (new, replayed):
        assert (run.verdict.validity, untested_actions(run.verdict)) == ("valid", ["cas"])


@pytest.mark.parametrize(("source", "has_cas"), [(PLAIN, False), (WITH_CAS, True)])
def test_no_write_of_a_swarm_turns_into_an_absent_cas(tmp_path, source, has_cas):
    where, swarm = RunTarget("local", read_subject(a_subject(tmp_path, source))), bundled()["swarm-consensus"]
    plans = [plan_for(read_campaign(swarm), seed, where, source="test") for seed in range(4)]
    assert any(op.chained for plan in plans for op in plan.operations) == has_cas
