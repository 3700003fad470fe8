"""The fault `slow-disk`, and servers that live through a failing disk."""

import os
import subprocess
import sys
import time
from contextlib import closing
from unittest.mock import Mock

import pytest

import knhk
from harness.backends.local.slow_syncs import SlowSyncs, strace, why_no_slow_disk
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import fault_support
from harness.support.errors import BadInput, HostError
from harness.support.places import ROOT
from tests.harness.aio.programs_here import a_program, run_alone
from tests.harness.backends.test_real_churn import anomalies, proofs
from tests.harness.namespaces.servers_here import a_server, needs_namespaces

needs_strace = pytest.mark.skipif(
    not strace().ok, reason=f"needs root or the right to trace, and strace: {strace().seen}"
)
PROGRAM = """
import os

class Journal:
    def __init__(self, node):
        self.file, self.is_off, self.syncs = open("journal", "a+b", buffering=0), False, node.options.get("syncs", True)

    def add(self, key, value):
        if self.is_off:
            raise RuntimeError("read-only until a restart")
        try:
            self.file.write(b"%d " % value)
        except OSError:
            self.is_off = True
            raise
        if self.syncs:
            os.fsync(self.file)

    def read(self, key):
        self.file.seek(0)
        return list(map(int, self.file.read().split()))

async def start(node):
    return Journal(node)
"""
ONE_SET = {"workloads": [{"type": "gset", "objects": 1}]}


def test_the_longest_delay_holds_until_its_fault_ends(tmp_path):
    with closing(knhk.Cluster(1, subject=a_program(tmp_path, PROGRAM), store=tmp_path)) as cluster:
        with cluster.fault("slow-disk", nodes=[0], delay_ms=100):
            with cluster.fault("slow-disk", nodes=[0], delay_ms=300):
                cluster[0].invoke("add", 1)
            cluster[0].invoke("add", 2)
        cluster[0].invoke("add", 3)
    assert [(op.complete.t - op.invoke.t) // 10_000_000 for op in cluster.result.evidence.ops("add")] == [30, 10, 0]


@pytest.mark.parametrize(("syncs", "validity"), [("true", "valid"), ("false", "unknown")])
def test_the_fault_needs_a_delayed_sync(tmp_path, syncs, validity):
    slow = {"fault": "slow-disk", "nodes": [0], "delay_ms": 20, "duration_s": 1}
    subject = a_program(tmp_path, PROGRAM, toml=f"options.syncs = {syncs}")
    assert run_alone(subject, faults=[slow], **ONE_SET).verdict.validity == validity


def test_a_delay_has_limits(tmp_path):
    with pytest.raises(BadInput, match=r"faults\[0\].delay_ms"):
        run_alone(a_program(tmp_path, PROGRAM), faults=[{"fault": "slow-disk", "nodes": [0], "delay_ms": 0}])


def test_a_program_that_stays_read_only_after_a_full_disk_is_restarted(tmp_path):
    full = {"fault": "disk", "nodes": [0], "start_s": 0.5, "duration_s": 0.5}
    result = run_alone(a_program(tmp_path, PROGRAM), faults=[full], **ONE_SET)
    assert result.verdict.validity == "valid" and len([*result.evidence.told("started")]) == 2


def test_without_strace_the_fault_is_skipped_with_the_reason(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("harness.backends.local.slow_syncs.strace", strace.__wrapped__)
    monkeypatch.setattr("harness.backends.local.disks.why_no_power_loss", lambda: None)
    assert fault_support(RunTarget("local"))["slow disk"] == "a slow disk needs strace: not there"


@pytest.mark.parametrize(
    ("scope", "remedy"),
    [
        (None, "the right to trace"),
        ("0", "the right to trace"),
        ("1", "sudo sysctl kernel.yama.ptrace_scope=0"),
        ("2", "sudo sysctl kernel.yama.ptrace_scope=0"),
        ("3", "boot with kernel.yama.ptrace_scope=0"),
    ],
)
def test_doctor_names_the_setting_that_forbids_tracing(tmp_path, monkeypatch, scope, remedy):
    if scope is not None:
        (tmp_path / "ptrace_scope").write_text(f"{scope}\n")
    monkeypatch.setattr("harness.backends.local.slow_syncs.PTRACE_SCOPE", tmp_path / "ptrace_scope")
    monkeypatch.setattr("harness.backends.local.slow_syncs.SlowSyncs", Mock(side_effect=HostError("not permitted")))
    monkeypatch.setattr("shutil.which", lambda program: program)
    finding = strace.__wrapped__()
    assert not finding.ok
    assert remedy in finding.remedy
    monkeypatch.setattr("harness.backends.local.slow_syncs.strace", lambda: finding)
    assert remedy in why_no_slow_disk()


def test_our_jobs_without_root_allow_tracing():
    assert "sudo sysctl kernel.yama.ptrace_scope=0" in (ROOT / ".github/actions/machine/action.yml").read_text()


@needs_strace
def test_a_sync_goes_on_when_strace_is_killed(tmp_path):
    program = "import os, sys; sys.stdin.read(); os.fsync(os.open(sys.argv[1], os.O_RDONLY))"
    with subprocess.Popen([sys.executable, "-ISc", program, tmp_path], stdin=subprocess.PIPE) as child:
        syncs = SlowSyncs([child.pid], 60_000, tmp_path / "log")
        child.stdin.close()
        while b"fsync(" not in (tmp_path / "log").read_bytes():
            assert child.poll() is None
            time.sleep(0.01)
        os.kill(syncs._strace.pid, 9)
        assert (child.wait(30), syncs.stop()) == (0, 1)


@needs_strace
@needs_namespaces
def test_syncs_of_a_server_are_delayed_also_after_a_pause_and_a_restart(tmp_path):
    with closing(knhk.Cluster(1, subject=a_server(tmp_path).file, backend="local", store=tmp_path)) as cluster:
        with cluster.fault("slow-disk", nodes=[0], delay_ms=50):
            cluster[0].invoke("add", 1)
            for value, fault in enumerate((cluster.pause, cluster.kill), 2):
                fault(0).stop()
                cluster.sleep(1)
                cluster[0].invoke("add", value)
        cluster[0].invoke("add", 4)
    assert proofs(cluster.result)["slow-disk"]["syncs"] == 3 and not anomalies(cluster.result)


@needs_strace
@needs_namespaces
def test_a_server_is_killed_while_a_sync_hangs(tmp_path):
    with closing(knhk.Cluster(1, subject=a_server(tmp_path).file, backend="local", store=tmp_path)) as cluster:
        cluster[0].invoke("add", 1)
        with cluster.fault("slow-disk", nodes=[0], delay_ms=60_000):
            with pytest.raises(knhk.OperationFailed):
                cluster[0].invoke("add", 2)
            cluster.kill(0).stop()
    assert proofs(cluster.result)["slow-disk"]["syncs"] == proofs(cluster.result)["kill"]["bit"] == 1


@needs_namespaces
def test_an_error_in_the_output_proves_a_failing_disk(tmp_path):
    loop = "while :; do echo x > file; sleep 0.1; done"
    code = f"serves = command\ndef command(node): return [serves(node), ['bash', '-c', {f'trap : XFSZ; {loop}'!r}]]"
    subject = a_server(tmp_path, code=code).file
    with closing(knhk.Cluster(1, subject=subject, backend="local", store=tmp_path)) as cluster:
        with cluster.disk(0, error="io"):
            cluster.sleep(1)
        cluster[0].invoke("add", 1)
    proof = proofs(cluster.result)["disk"]
    assert proof["bites"] == proof["reported"] > 0 == proof["ended"]
