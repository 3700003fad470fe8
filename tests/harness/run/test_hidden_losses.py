"""Single nodes that lose data in ways that look like a compaction, a stale poll or an unknown outcome."""

import pytest

from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.outcome.evidence import claim_caveats
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.run.execution import execute
from harness.subjects.claims import claims_of
from harness.subjects.subject import read_subject

JOURNAL = """
import json, os
import knhk

class Store:
    def __init__(self, node):
        self.is_broken, self.state = node.options["is_broken"], {}
        self.file = open(node.data / "journal", "a+")
        self.file.seek(0)
        for line in self.file.readlines():
            self.apply(*json.loads(line))
        self.recovered()

    def recovered(self):
        pass

    def change(self, *record):
        self.file.write(json.dumps(record) + "\\n")
        self.file.flush()
        os.fsync(self.file.fileno())
        return self.apply(*record)

async def start(node):
    return Actions(node)
"""
LOG = """
class Log(Store):
    def apply(self, key, value):
        log = self.state.setdefault(key, [])
        log.append([len(log), value])
        return len(log) - 1

    def send(self, key, value):
        return self.change(key, value)
"""
DROPS_AT_RESTART = f"""{LOG}
class Actions(Log):
    def recovered(self):
        kept = 0 if self.is_broken else 1
        self.first = dict((key, len(log) - kept) for key, log in self.state.items())

    def poll(self, key, cursor):
        first = self.first.get(key, 0)
        entries = self.state.get(key, [])[max(first, cursor):]
        return dict(compacted=first, entries=entries) if cursor < first else entries

    def read(self, key):
        return self.poll(key, 0)
"""
DELIVERS_LATE = f"""{LOG}
import time

class Actions(Log):
    def recovered(self):
        self.delivers_at = time.monotonic() + (1e6 if self.is_broken else 5) if self.state else 0

    def poll(self, key, cursor):
        return self.read(key)[cursor:] if time.monotonic() >= self.delivers_at else []

    def read(self, key):
        return list(self.state.get(key, []))
"""
RAISES = """
class Actions(Store):
    def apply(self, key, value):
        queue = self.state.setdefault(key, [])
        return queue.pop(0) if value is None else queue.append(value)

    def enqueue(self, key, value):
        self.change(key, value)

    def recovered(self):
        self.calls = 0

    def dequeue(self, key):
        if not self.state.get(key):
            return None
        self.calls += 1
        if self.calls == 2:
            if self.is_broken:
                self.change(key, None)
            raise RuntimeError("a mistake")
        return self.change(key, None)
"""
LEASE = """
class Actions(Store):
    def apply(self, key):
        self.state[key] = self.state.get(key, 0) + 1
        return self.state[key]

    def acquire(self, key, owner):
        return self.change(key)

    def fenced_write(self, key, token, value):
        if token != self.state[key]:
            raise knhk.Refused("an old token")

    def release(self, key, owner):
        pass
"""


def run(folder, type, program, campaign, is_broken=False):
    (folder / "adapter.py").write_text(JOURNAL + program)
    settings = f'name = "one"\nadapter = "adapter.py"\nnodes = 1\ntypes = ["{type}"]\n'
    (folder / "subject.toml").write_text(f"{settings}[options]\nis_broken = {str(is_broken).lower()}")
    subject = read_subject(folder / "subject.toml").simulated()
    plan = plan_for(read_campaign(bundled()[campaign]), 0, RunTarget("sim", subject), source=campaign)
    return subject, execute(plan, subject=subject)


@pytest.mark.parametrize("is_broken", [False, True])
@pytest.mark.parametrize(
    ("type", "program", "campaign", "anomaly"),
    [
        pytest.param("log", DROPS_AT_RESTART, "opening-power-loss", "log/lost-entry", id="compaction"),
        pytest.param("log", DELIVERS_LATE, "opening-power-loss", "log/stalled-poll", id="poll"),
        pytest.param("queue", RAISES, "opening-race", "queue/lost", id="exception"),
    ],
)
def test_only_the_node_that_loses_data_is_invalid(type, program, campaign, anomaly, is_broken, tmp_path):
    _, result = run(tmp_path, type, program, campaign, is_broken)
    assert list(failing_anomalies(result.verdict)) == ([anomaly] if is_broken else [])
    assert result.verdict.validity == ("invalid" if is_broken else "valid")


def test_the_claims_of_a_lease_say_what_its_actions_can_show(tmp_path):
    subject, result = run(tmp_path, "lease", LEASE, "opening-power-loss")
    claims = claims_of(subject)
    assert claims[0].name == "guarantee of lease"
    assert claim_caveats(claims, result) == {"durability": "no action of lease reads back what was written"}
