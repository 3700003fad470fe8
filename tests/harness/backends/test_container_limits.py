"""In a container, `doctor` and a refused run name the limit that is the cause, and the options that lift it."""

import errno
import json
import subprocess
import sys

import pytest

from harness.support import container_limits
from harness.support.container_limits import APPARMOR_OPTION, GIVEN_UP, OPTIONS, container_remedy, limit_on_mounts
from harness.support.places import ROOT
from harness.support.system import is_linux
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces

pytestmark = pytest.mark.skipif(not is_linux(), reason="only Linux has containers")

FAIL_WITH, KILL = 0x50000, 0x80000000
UNDER_A_PROFILE = """
import ctypes, json, struct, sys
from pathlib import Path
from harness.backends.simulator.lockstep.kernel.abi import Call

LOAD_NUMBER, IF_EQUAL, RETURN, ALLOW = 0x20, 0x15, 6, 0x7FFF0000
PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, MODE_FILTER = 38, 22, 2
action, *calls = sys.argv[1:]
steps = [(LOAD_NUMBER, 0, 0, 0)]
for call in calls:
    steps += [(IF_EQUAL, 0, 1, getattr(Call, call.upper())), (RETURN, 0, 0, int(action))]
steps.append((RETURN, 0, 0, ALLOW))
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
libc = ctypes.CDLL(None)
assert libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert libc.prctl(PR_SET_SECCOMP, MODE_FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
"""
LIMITS = """
from harness.support.container_limits import limit_on_namespaces, limit_on_virtual_time
print(json.dumps([limit_on_virtual_time(), limit_on_namespaces()]))
"""
MESSAGES = """
from harness.backends.namespaces.doctor import namespaces
from harness.backends.registry import BACKENDS
from harness.fit.runnable.abilities import probe_plan
from harness.subjects.subject import Subject

server = Subject(name="server", adapter="adapter.py", file=Path("subject.toml"))
findings = [*BACKENDS["sim"].examine(), namespaces()]
messages = {finding.what: f"{finding.seen} {finding.remedy}" for finding in findings if not finding.ok}
[messages["sim"]] = BACKENDS["sim"].obstacles(probe_plan("quic"), server)
messages["local"] = BACKENDS["local"].setup_obstacle(server)
print(json.dumps(messages))
"""


def under_a_profile(script, calls, action=FAIL_WITH | errno.EPERM):
    command = [sys.executable, "-c", UNDER_A_PROFILE + script, str(action), *calls.split()]
    return json.loads(subprocess.check_output(command, cwd=ROOT, timeout=120))


@needs_virtual_time
@needs_namespaces
@pytest.mark.parametrize(
    ("calls", "line"),
    [("personality pidfd_getfd unshare setns mount", "virtual time"), ("mount", "sim servers")],
    ids=["default", "no-mounts"],
)
def test_doctor_and_each_refusal_name_the_profile_and_the_options_once(calls, line):
    messages = under_a_profile(MESSAGES, calls)
    assert messages.keys() == {line, "namespaces", "sim", "local"}
    for message in messages.values():
        assert "seccomp profile" in message and "rights to debug" not in message
        assert message.count(OPTIONS) == message.count(GIVEN_UP) == 1


@needs_virtual_time
@pytest.mark.parametrize("action", [FAIL_WITH | errno.ENOSYS, KILL], ids=["unknown-call", "kill"])
def test_a_profile_is_blamed_only_for_what_it_forbids(action):
    virtual_time, namespaces = under_a_profile(LIMITS, "personality", action)
    assert virtual_time.endswith("forbids personality")
    assert namespaces is None


@pytest.fixture
def own_proc(tmp_path, monkeypatch):
    """The files in /proc/self on an ordinary machine."""
    monkeypatch.setattr(container_limits, "PROC", tmp_path)
    own = tmp_path / "self"
    (own / "attr/apparmor").mkdir(parents=True)
    (own / "status").write_text("Seccomp:\t0\n")
    (own / "mounts").write_text("proc /proc proc rw 0 0\nsystemd-1 /proc/sys/fs/binfmt_misc autofs rw 0 0\n")
    return own


@pytest.mark.parametrize("label", ["unconfined\n", "code (unconfined)\n", "a (complain)\n", "user_u:user_r:user_t:s0"])
def test_an_ordinary_machine_has_no_limit(own_proc, label):
    (own_proc / "attr/current").write_text(label)
    assert limit_on_mounts() is None
    assert APPARMOR_OPTION not in container_remedy()


def test_a_masked_proc_is_named(own_proc):
    (own_proc / "mounts").write_text("proc /proc proc rw 0 0\ntmpfs /proc/keys tmpfs rw 0 0\n")
    assert "/proc are masked" in limit_on_mounts()


@pytest.mark.parametrize("file", ["attr/current", "attr/apparmor/current"])
def test_apparmor_is_named_with_its_option(own_proc, file):
    (own_proc / file).write_text("docker-default (enforce)\n")
    assert "AppArmor profile docker-default" in limit_on_mounts()
    assert OPTIONS in container_remedy() and APPARMOR_OPTION in container_remedy()


def test_the_dev_container_has_the_options_that_doctor_names():
    folder = ROOT / ".devcontainer"
    settings = json.loads((folder / "devcontainer.json").read_text())
    dockerfile = (folder / settings["build"]["dockerfile"]).read_text()
    assert settings["runArgs"] == OPTIONS.split()
    assert OPTIONS in dockerfile and f" AS {settings['build']['target']}\n" in dockerfile
