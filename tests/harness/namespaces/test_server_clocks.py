"""Clock skew on unmodified servers."""

import os
import shutil
import subprocess
import sys
import time
from contextlib import closing
from pathlib import Path

import pytest

from faults.kinds.skew import Skew
from harness.backends.local.slow_syncs import strace
from harness.backends.namespaces import faketime, server_clocks
from harness.backends.namespaces.programs import Launch, Programs
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import fault_support
from harness.plan.campaign import parse_campaign
from harness.plan.plan import nodes_at_risk
from harness.run.faults.nemesis import Faults
from tests.harness.backends.test_real_churn import proofs
from tests.harness.backends.test_vdso_clock import needs_vdso
from tests.harness.namespaces.servers_here import a_server, needs_namespaces, run
from tests.waiting import wait_for

needs_library = pytest.mark.skipif(not faketime.libfaketime().ok, reason=faketime.libfaketime().seen)
CLOCK = 'offers = ["clock"]'
TELLS_TIME = """
flooding = command
TELL = "import socket, time\\nfor c, _ in iter(socket.create_server(('', 37)).accept, 0): c.send(b'%f' % time.time())"
command = lambda node: [flooding(node), [sys.executable, "-I", "-S", "-c", TELL]]
class Client(Client):
    def clock(self): return float(socket.create_connection(("127.0.0.1", 37)).recv(99))
    def ready(self): return self.clock(), self.read("")
"""
ESCAPES = "flooding = command\ncommand = lambda node: ['env', '-i', *flooding(node)]"


@pytest.fixture
def skew_outlasts_kill(monkeypatch):
    """On a busy machine the load may end before the restart.  So the heal ends the faults in turn, the last first."""

    async def heal(faults):
        faults.healed_at = faults.backend.now()
        for injection in reversed(faults._injections):
            await injection.end()

    monkeypatch.setattr(Faults, "heal", heal)


@needs_library
def test_only_the_wall_clock_moves_and_sleeps_still_work(tmp_path):
    clock = faketime.FakeClock(tmp_path)
    clock.set(-3_600_500_000_000)
    code = "import time; time.sleep(0.001); print(time.time() + 3600.5, time.monotonic())"
    before = time.time(), time.monotonic()
    printed = subprocess.check_output([sys.executable, "-c", code], env=clock.environment({}), timeout=60)
    wall, monotonic = map(float, printed.split())
    assert before[0] < wall < time.time() and before[1] < monotonic < time.monotonic()


@needs_library
@needs_namespaces
@pytest.mark.parametrize(("code", "obeys"), [("", True), (TELLS_TIME, True), (ESCAPES, False)], ids=range(3))
def test_a_skew_is_proven_across_a_restart_if_the_program_obeys(tmp_path, skew_outlasts_kill, code, obeys):
    faults = """
    { fault = "skew", nodes = [0], offset_ms = -90000, start_s = 0.1 },
    { fault = "kill", nodes = [0], start_s = 0.3, duration_s = 0.1 },
    """
    result = run(a_server(tmp_path, toml=CLOCK, code=code), faults, nodes=2, seconds=1)
    assert proofs(result)["skew"]["bit"] == obeys == ("fault_lost" not in proofs(result)["kill"])
    assert result.verdict.validity == ("valid" if obeys else "unknown")


@pytest.mark.parametrize(
    ("content", "what"), [(b"/lib/ld.so\0\xff Go buildinf:", "a Go program"), (b"", "statically linked")]
)
def test_a_program_that_ignores_the_library_needs_only_the_vdso(tmp_path, monkeypatch, content, what):
    (tmp_path / "server").write_bytes(b"\x7fELF" + content)
    (tmp_path / "server").chmod(0o700)
    subject = a_server(tmp_path, toml=CLOCK, code="command = lambda node: './server'")
    monkeypatch.setattr(server_clocks, "libfaketime", None)
    monkeypatch.setattr(server_clocks, "why_no_vdso_clock", lambda: None)
    assert server_clocks.why_no_skew(subject) is None
    monkeypatch.setattr(server_clocks, "why_no_vdso_clock", lambda: "this is Linux on riscv64")
    reason = fault_support(RunTarget("local", subject))["skew"]
    assert reason.startswith(f"./server is {what}") and "riscv64" in reason


@needs_vdso
@needs_namespaces
@pytest.mark.skipif(not strace().ok, reason=strace().seen)
@pytest.mark.parametrize("behind_script", [False, pytest.param(True, marks=needs_library)])
def test_a_go_program_is_skewed_under_a_slow_disk_and_after_a_restart(tmp_path, skew_outlasts_kill, behind_script):
    """A copy of Python with Go's mark stands in for the program.  Behind a script, it drops the library."""
    program = tmp_path / "server"
    shutil.copy(sys.executable, program)
    with program.open("ab") as file:
        file.write(faketime.GO_MARK)
    script = ["sh", "-c", 'LD_PRELOAD= "$@"; exit', "sh"] if behind_script else []
    environment = {"PYTHONHOME": sys.base_prefix, "LD_LIBRARY_PATH": str(Path(sys.base_prefix, "lib"))}
    tells_time = TELLS_TIME.replace('"-I", ', "")  # the copy needs its variables
    code = f"""{tells_time}
telling = command
command = lambda node: [[*{script}, {str(program)!r}, *words[1:]] for words in telling(node)]
environment = lambda node: {environment}
"""
    faults = """
    { fault = "slow-disk", nodes = [0], delay_ms = 1, start_s = 0.0, required = false },
    { fault = "skew", nodes = [0], offset_ms = -90000, start_s = 0.3 },
    { fault = "kill", nodes = [0], start_s = 0.6, duration_s = 0.1 },
    """
    result = run(a_server(tmp_path, toml=CLOCK, code=code), faults, nodes=2, seconds=1)
    assert proofs(result)["skew"]["bit"] and "fault_lost" not in proofs(result)["kill"]
    assert result.verdict.validity == "valid"


@needs_vdso
@needs_namespaces
def test_the_first_reading_of_a_restarted_go_program_is_skewed(tmp_path):
    """No watcher is as quick as `date`."""
    shutil.copy(shutil.which("date"), tmp_path / "date")
    with (tmp_path / "date").open("ab") as file:
        file.write(faketime.GO_MARK)
    subject = a_server(tmp_path, toml=CLOCK, code="command = lambda node: './date'")
    launch = Launch("n0", [[str(tmp_path / "date"), "+%s"]], {}, "/", [], {})
    if os.geteuid():
        pytest.skip("a launch outside a run's user namespace needs root")
    with closing(server_clocks.LocalClock(subject, tmp_path, lambda: None)) as clock:
        clock.set(-(10**18))
        before, programs = time.time(), Programs(clock.prepare(launch), log=tmp_path / "log")
        wait_for(lambda: programs.exit_code() is not None)
    assert programs.exit_code() == 0 and before - 1 < int(programs.last_words()) + 10**9 < time.time()


@needs_library
def test_a_skew_at_the_leader_may_hit_any_node(tmp_path):
    subject = a_server(tmp_path, toml='offers = ["clock", "leader"]')
    for aim, nodes in (("nodes = [1]", (1,)), ("leader = true", (0, 1, 2))):
        text = f"""
        name = "x"
        shows = "x"
        cluster = {{ nodes = 3 }}
        workloads = [{{ type = "gset" }}]
        faults = [{{ fault = "skew", offset_ms = 5, start_s = 1, {aim} }}]
        """
        plan = plan_for(parse_campaign(text.encode(), source="x"), 0, RunTarget("local", subject), source="x")
        assert nodes_at_risk(Skew, plan) == nodes


def test_a_wrong_library_is_found_out(tmp_path, monkeypatch):
    (tmp_path / "library").touch()
    monkeypatch.setenv(faketime.VARIABLE, str(tmp_path / "library"))
    monkeypatch.setattr(server_clocks, "libfaketime", faketime.libfaketime.__wrapped__)
    assert "moves no clock" in fault_support(RunTarget("local", a_server(tmp_path, toml=CLOCK)))["skew"]
