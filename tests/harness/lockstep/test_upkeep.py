"""An operator's actions and restarts by SIGTERM, on a simulated server."""

import json
import sys

import pytest

import knhk
from harness.diagnose.check_subject.adapter import check_adapter
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.lockstep.odd_subject import log_of
from tests.harness.lockstep.test_server_runs import anomalies_of, pytestmark  # noqa: F401
from tests.harness.scenes.plans import first_failure

SERVER = """
import json, os, signal, socket, sys
way = sys.argv[1]
journal = os.open("journal", os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_SYNC)
elements = open("journal").read().split()

def rewrite(*, syncs):
    global journal
    with open("new", "w") as new:
        print(*elements, file=new, flush=True)
        if syncs:
            os.fsync(new.fileno())
    os.rename("new", "journal")
    os.fsync(os.open(".", os.O_RDONLY))
    journal = os.open("journal", os.O_RDWR | os.O_APPEND | os.O_SYNC)

def end(*_):
    print("got SIGTERM", flush=True)
    if way == "ends-badly":
        os.ftruncate(journal, 0)
    if way != "stays":
        os._exit(0)

signal.signal(signal.SIGTERM, end)
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 7000))
while True:
    request, client = udp.recvfrom(100)
    if request == b"compact":
        rewrite(syncs=way != "compacts-badly")
    elif request != b"read":
        os.write(journal, request + b" ")
        elements.append(request.decode())
    udp.sendto(json.dumps(list(map(int, elements))).encode(), client)
"""
ADAPTER = f"""
import json, socket

def command(node):
    return [{sys.executable!r}, "-S", "-c", {SERVER!r}, node.options["way"]]

class Client:
    def __init__(self, node):
        self.udp = socket.socket(type=socket.SOCK_DGRAM)
        self.udp.settimeout(0.2)
        self.udp.connect((node.ip, 7000))
    def ask(self, request):
        self.udp.send(str(request).encode())
        return json.loads(self.udp.recv(60_000))
    def add(self, key, value): self.ask(value)
    def read(self, key): return self.ask("read")
    def compact(self): self.ask("compact")
    def broken(self): raise OSError("no such route")
"""
CAMPAIGN = """
name = "upkeep"
shows = "-"
cluster = { nodes = 1, deadline_s = 2 }
load = { duration_s = 1.5 }
workloads = [{ type = "gset", objects = 1, rate = 20 }]
"""
RESTART = '{ fault = "restart", nodes = [0], start_s = 0.7, duration_s = 0.1 }'


def subject_in(directory, way, actions=("compact",)):
    (directory / "adapter.py").write_text(ADAPTER)
    keys = {"name": "x", "adapter": "adapter.py", "types": ["gset"], "takes": ["integers"], "nodes": 1}
    keys |= {"operator_actions": actions, "options.way": way}
    (directory / "subject.toml").write_text("".join(f"{key} = {json.dumps(keys[key])}\n" for key in keys))
    return directory / "subject.toml"


def run_with(directory, way, fault, actions=("compact",)):
    (directory / "campaign.toml").write_text(f"{CAMPAIGN}faults = [{fault}]")
    subject = subject_in(directory, way, actions)
    return knhk.run(directory / "campaign.toml", seed=0, backend="sim", subject=subject, store=directory / "store")


@pytest.mark.parametrize(
    ("way", "crash", "validity"),
    [
        ("correct", "power-loss", "valid"),
        ("compacts-badly", "none", "valid"),
        ("compacts-badly", "power-loss", "invalid"),
    ],
)
def test_a_crash_behind_an_action_shows_its_missing_sync(tmp_path, way, crash, validity):
    fault = f'{{ fault = "operator", nodes = [0], crash = "{crash}", start_s = 0.7, duration_s = 0.1 }}'
    run = run_with(tmp_path, way, fault)
    assert run.verdict.validity == validity
    assert ("lost-write" in anomalies_of(run)) == (validity == "invalid")


def test_a_required_action_that_fails_makes_the_run_unknown(tmp_path):
    run = run_with(tmp_path, "correct", '{ fault = "operator", nodes = [0], start_s = 0.7 }', actions=["broken"])
    assert run.verdict.validity == "unknown"


@pytest.mark.parametrize(("way", "validity"), [("correct", "valid"), ("stays", "valid"), ("ends-badly", "invalid")])
def test_a_restart_runs_the_code_of_a_clean_end(tmp_path, way, validity):
    run = run_with(tmp_path, way, RESTART)
    assert run.verdict.validity == validity
    assert log_of(run, 0) == ["got SIGTERM"]
    assert len(run.evidence.told("started")) == 2


@pytest.mark.parametrize(
    ("action", "exit_code", "said"),
    [
        ("compact", 0, "1 of 1 calls ok"),
        ("broken", 64, "never succeeded: OSError"),
        *nightly(("absent", 64, "no such method")),
    ],
)
def test_check_subject_tries_each_action(tmp_path, capsys, action, exit_code, said):
    subject = read_subject(subject_in(tmp_path, "correct", [action]))
    assert check_adapter(RunTarget("sim", subject), tmp_path / "store", nodes=1) == exit_code
    assert said in capsys.readouterr().out


@pytest.mark.parametrize("way", ["compacts-badly", *nightly("ends-badly")])
def test_drawn_scenes_find_a_bad_action_and_a_bad_end(tmp_path, way):
    failure = first_failure(read_subject(subject_in(tmp_path, way)), range(8))
    assert "durability/lost-write" in failing_anomalies(failure.verdict)


@pytest.mark.parametrize("seed", [0, *nightly(1)])
def test_drawn_scenes_pass_the_correct_server(tmp_path, seed):
    assert first_failure(read_subject(subject_in(tmp_path, "correct")), [seed]) is None
