"""A simulated broker with transactions.  Its histories are valid, and each of its planted bugs is caught."""

from itertools import count
from random import Random

import pytest

import knhk

KEYS = (1, 2, 3)


class Broker:
    """Offsets have gaps.  A transaction commits, aborts or times out, and then its process is replaced."""

    def __init__(self, random, *, subscribes, bug=None):
        self.random, self.subscribes, self.bug = random, subscribes, bug
        self.logs = {key: [] for key in KEYS}
        self.numbers = count()
        self.processes = [0, 1, 2]
        self.positions = {}
        self.events = []

    def record(self, process, f, asked, outcome="ok", answered=None, **marks):
        self.events.append({"process": process, "type": "invoke", "f": f, "value": asked})
        self.events.append({"process": process, "type": outcome, "f": f, "value": answered or asked, **marks})

    def assign(self, process, keys, *, seeks):
        old = {} if seeks or self.bug == "assign forgets" else self.positions.get(process, {})
        self.positions[process] = {key: old.get(key, 0) for key in keys}
        self.record(process, "assign", keys, **{"seek-to-beginning?": seeks})

    def join(self, process):
        keys = self.random.sample(KEYS, 2)
        if not self.subscribes:
            self.assign(process, keys, seeks=self.random.random() < 0.3)
            return
        self.positions[process] = dict.fromkeys(keys, 0)
        self.record(process, "subscribe", keys)

    def poll(self, positions, most):
        batches = {key: self.logs[key][position:][:most] for key, position in positions.items()}
        for key, entries in batches.items():
            positions[key] += len(entries)
        return ["poll", {key: entries for key, entries in batches.items() if entries}]

    def transact(self, client):
        random, process = self.random, self.processes[client]
        positions, steps, rebalances = dict(self.positions[process]), [], []
        for _ in range(random.randint(1, 4)):
            if self.subscribes and random.random() < 0.2:
                key = random.choice(KEYS)
                positions[key] = random.randint(0, len(self.logs[key]))
                rebalances.append({"keys": [] if self.bug == "silent rebalance" else [key]})
            number = next(self.numbers)
            is_send = random.random() < 0.5
            steps.append(["send", random.choice(KEYS), [number, -number]] if is_send else self.poll(positions, 2))
        asked = [["poll"] if step[0] == "poll" else ["send", step[1], step[2][1]] for step in steps]
        outcome = random.choice(["ok", "ok", "ok", "fail", "info"])
        sends = [step for step in steps if step[0] == "send"]
        if outcome == "info" and self.bug == "torn":
            sends = sends[:1]
        elif (outcome == "info" and random.random() < 0.5) or (outcome == "fail" and self.bug != "abort commits"):
            sends = []
        for _, key, entry in sends:
            self.logs[key].append(entry)
        if outcome == "ok" or self.bug == "abort moves on":
            self.positions[process] = positions
        reports = outcome == "ok" or random.random() < 0.7
        self.record(process, "txn", asked, outcome, steps if reports else None, **{"rebalance-log": rebalances})
        if outcome == "info":
            self.processes[client] += len(self.processes)

    def history(self):
        for _ in range(60):
            client = self.random.randrange(len(self.processes))
            if self.processes[client] not in self.positions or self.random.random() < 0.15:
                self.join(self.processes[client])
            else:
                self.transact(client)
        if self.bug == "tail lost":
            self.record(900, "send", [["send", 1, "last"]], "ok", [["send", 1, [next(self.numbers), "last"]]])
        self.assign(901, list(KEYS), seeks=True)
        for _ in range(2):
            self.record(901, "poll", [["poll"]], "ok", [self.poll(self.positions[901], 1000)])
        return self.events


@pytest.mark.parametrize("subscribes", [False, True])
def test_rebalances_aborts_seeks_and_time_outs_are_valid(subscribes):
    for seed in range(40):
        found = knhk.check(Broker(Random(seed), subscribes=subscribes).history(), "kafka")
        assert found.validity == "valid", (seed, found)


@pytest.mark.parametrize(
    ("bug", "anomaly"),
    [
        ("assign forgets", "repeated-entry"),
        ("silent rebalance", "repeated-entry"),
        ("torn", "lost-entry"),
        ("abort commits", "phantom-entry"),
        ("abort moves on", "skipped-entry"),
        ("tail lost", "lost-entry"),
    ],
)
def test_a_planted_bug_is_caught(bug, anomaly):
    brokers = (Broker(Random(seed), subscribes=bug == "silent rebalance", bug=bug) for seed in range(8))
    assert any(anomaly in knhk.check(broker.history(), "kafka").figures.get("anomalies", ()) for broker in brokers)
