"""The types on the way that a node takes: `prepare_operations`, `Replica.write`, `merge`, `recover` and `fold`.

Replicas write batches, get commits in any order and more than once, and restart from their journals.  After each step,
the replica must show the value that a model gives.  The model has no dots, clocks or states.  It only notes which
requests each replica knew at each write, and `checkers.types` says what they mean.
"""

from functools import cache
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from checkers import types
from checkers.types.fold import in_order
from checkers.types.update import Update
from harness.backends.simulator.reference_mesh import memoised_opener
from harness.backends.simulator.signatures import Signatures, SimulatedSigner
from knhk_mesh.config import NodeConfig
from knhk_mesh.crdt import TYPES
from knhk_mesh.effects import Instant, Record
from knhk_mesh.formats.commits import commit_id, decode_wire
from knhk_mesh.ledger.prepare import prepare_operations
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.requests import ClientOperation
from tests.further_cases import nightly
from tests.own_types import REQUESTS

NODES, STEPS_MAX = 3, 16
TWIN = NODES
"""The number of a replica with the key and the disk of the last node.  If both write, that is a fork."""
SECOND = 10**9
YEAR = 365 * 86_400 * SECOND
START_NS = 60 * YEAR
CONFIG = NodeConfig(network="laws", peers=(), faulty=0)
RELAY = bytes(32)
SIGNATURES = Signatures()
SIGNERS = [SimulatedSigner(bytes([number + 1]) * 32, SIGNATURES) for number in range(NODES)]
NEW = "a value that no other write has"
REGISTER_WRITES = {
    "lwwregister": [("write", NEW)],
    "ormap": [
        ("update", ["r", "lwwregister", "write", NEW]),
        ("update", ["r", "ormap", "update", ["r", "lwwregister", "write", NEW]]),
        ("remove", "r"),
    ],
}


def substituted(value, old, new):
    if isinstance(value, list | tuple):
        return [substituted(part, old, new) for part in value]
    return new if value == old else value


def is_allowed(shown, concurrent):
    """Whether each register of `shown` has one of the values that an `mvregister` in its place would have."""
    if isinstance(shown, dict):
        renamed = {name.replace("lwwregister", "mvregister"): name for name in shown}
        if renamed.keys() != concurrent.keys():
            return False
        return all(is_allowed(shown[name], concurrent[other]) for other, name in renamed.items())
    if isinstance(shown, str):
        return shown in concurrent
    return ([] if shown is None else shown) == concurrent


class Machine:
    """A replica with its journal.  The model says that it has got the commits `arrived`, and accepted `known`."""

    def __init__(self, number, opener):
        self.signer, self.random, self.opener = SIGNERS[number], Random(number), opener
        self.journal, self.known = [], set()
        self.start()

    def start(self):
        self.replica = Replica(CONFIG, self.signer, random=self.random, opener=self.opener)
        self.replica.recover(self.journal)
        self.journal += self.replica.begin()
        self.arrived = set(self.known)  # commits that wait for their past are not in the journal


class Cluster:
    def __init__(self, type, *, has_twin):
        self.type, self.has_twin = type, has_twin
        opener = memoised_opener(SIGNATURES.verify)
        self.machines = [Machine(number, opener) for number in range(NODES)]
        self.correct = self.machines[:-1] if has_twin else self.machines
        if has_twin:
            self.machines.append(Machine(NODES - 1, opener))
        self.now, self.has_right_clocks = START_NS, True
        self.wires, self.pasts = {}, {}  # by the commit's id, in the order of writing
        self.updates = []  # (the commit's id, the update), in the order of writing

    def store(self, machine, changes):
        """Journal the records, and return the ids of the commits among them that are new."""
        records = [change for change in changes if isinstance(change, Record)]
        machine.journal += records
        wires = {commit_id(wire.header): wire for wire in (decode_wire(record.data) for record in records)}
        new = [id for id in wires if id not in self.wires]
        self.wires |= wires
        return new

    def write(self, machine, requests, skew_ns):
        if machine.signer.agent_id in machine.replica.log.proofs:  # a node refuses writes then
            return
        self.now += SECOND
        self.has_right_clocks &= not skew_ns
        first = len(self.updates)
        requests = [substituted(request, NEW, f"v{first + place}") for place, request in enumerate(requests)]
        asked = [ClientOperation("o", self.type, *request) for request in requests]
        now = Instant(self.now, self.now + skew_ns)
        prepared = prepare_operations(machine.replica.state, asked, now.wall)
        _, changes = machine.replica.write(now, prepared.operations, dots_ahead=prepared.dots_ahead, time=prepared.time)
        for id in self.store(machine, changes):  # twins may write the same commit
            self.pasts[id] = set(machine.known)
            past = sum(1 << update.number for update in self.known_updates(machine))
            for number, request in enumerate(requests, first):
                self.updates.append((id, Update(request, number, past)))
                past |= 1 << number
            machine.known.add(id)

    def deliver(self, machine, picks):
        ids = [*self.wires]
        self.merge(machine, [ids[pick % len(ids)] for pick in picks] if ids else [])

    def catch_up(self, machine):
        self.merge(machine, [*self.wires])

    def merge(self, machine, ids):
        now = Instant(self.now, self.now)
        changes, refused = machine.replica.merge(now, [self.wires[id] for id in ids], source=RELAY)
        assert not refused
        self.store(machine, changes)
        machine.arrived.update(ids)
        for id, past in self.pasts.items():
            if id in machine.arrived and past <= machine.known:
                machine.known.add(id)

    def restart(self, machine):
        digest = machine.replica.state.digest()
        machine.start()
        assert machine.replica.state.digest() == digest or machine not in self.correct

    def known_updates(self, machine):
        """After a fork, the log decides which of the twins' commits count.  `tests/knhk_mesh/ledger` tests that."""
        known = machine.replica.log.accepted if self.has_twin else machine.known
        return [update for id, update in self.updates if id in known]

    def check(self, machine):
        shown, updates = machine.replica.state.shown(self.type, "o").value(), self.known_updates(machine)
        kind = types.TYPES[self.type]
        if self.has_right_clocks or self.type not in REGISTER_WRITES:
            expected = kind.meaning(updates)
            assert shown == (in_order(expected) if kind.shows == "elements" else expected)
            return
        # Under a skew, any write may win that no other write has seen.
        kind = types.TYPES[self.type.replace("lwwregister", "mvregister")]
        as_concurrent = [
            Update(substituted(update.request, "lwwregister", "mvregister"), update.number, update.past)
            for update in updates
        ]
        assert is_allowed(shown, kind.meaning(as_concurrent))

    def run(self, steps):
        for number, (method, *arguments) in steps:
            method(self, self.machines[number], *arguments)
            self.check(self.machines[number])
        rounds = 3 if self.has_twin else 1  # a replica that finds a fork writes a commit, which the others need
        for machine in self.correct * rounds:
            self.catch_up(machine)
            self.check(machine)
        assert len({machine.replica.state.digest() for machine in self.correct}) == 1


def steps_of(requests, *, skews=(0,), replicas=NODES):
    batch = st.lists(st.sampled_from(requests), min_size=1, max_size=3)
    write = st.tuples(st.just(Cluster.write), batch, st.sampled_from(skews))
    deliver = st.tuples(st.just(Cluster.deliver), st.lists(st.integers(0, STEPS_MAX), min_size=1, max_size=4))
    other = st.sampled_from([(Cluster.catch_up,), (Cluster.catch_up,), (Cluster.restart,)])
    # `one_of` would draw each of its different strategies equally often.
    step = st.sampled_from([write, write, write, deliver, other, other]).flatmap(lambda strategy: strategy)
    return st.lists(st.tuples(st.integers(0, replicas - 1), step), min_size=STEPS_MAX // 2, max_size=STEPS_MAX)


SKEWS = (0, 0, 3 * SECOND, -3 * SECOND, 10 * YEAR, -START_NS)


@cache
def any_steps(type):
    """A strategy is built once, because Hypothesis validates each new one."""
    return steps_of(REQUESTS[type], skews=(0,) if type == "lwwregister" else SKEWS)


@cache
def register_steps(type, skews):
    return steps_of(REGISTER_WRITES[type], skews=skews)


@pytest.mark.smoke
@pytest.mark.parametrize("type", TYPES)
@given(data=st.data())
def test_a_replica_shows_what_the_requests_that_it_knows_mean(type, data):
    Cluster(type, has_twin=False).run(data.draw(any_steps(type)))


@pytest.mark.smoke
@pytest.mark.parametrize("skews", [(0,), SKEWS], ids=["right clocks", "skews"])
@pytest.mark.parametrize("type", REGISTER_WRITES)
@given(data=st.data())
def test_the_later_write_wins_and_no_clock_keeps_a_write_from_replacing_what_it_has_seen(type, skews, data):
    Cluster(type, has_twin=False).run(data.draw(register_steps(type, skews)))


@pytest.mark.parametrize("type", ["ormap", *nightly(*(type for type in TYPES if type != "ormap"))])
@given(data=st.data())
def test_correct_replicas_agree_on_the_meaning_of_a_fork(type, data):
    requests = REGISTER_WRITES["lwwregister"] if type == "lwwregister" else REQUESTS[type]
    steps = data.draw(steps_of(requests, skews=SKEWS, replicas=TWIN + 1))
    fork = [(number, (Cluster.write, requests[-1:] * number, 0)) for number in (TWIN - 1, TWIN)]
    Cluster(type, has_twin=True).run(fork + steps)
