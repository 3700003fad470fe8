"""A held call on a file moves a server's threads.  So the fixed steps of scenes must hold the same calls."""

from types import SimpleNamespace

from msgspec.structs import replace

from harness.backends.simulator.lockstep.servers.host import _needs_followed_disks
from harness.shrink.frozen import frozen
from harness.subjects.subject import read_subject
from tests.harness.lockstep.test_server_runs import pytestmark, tiny_subject  # noqa: F401
from tests.harness.scenes.plans import drawn_plan


def test_fixed_steps_without_a_kill_follow_the_disks_as_their_scenes_did(tmp_path):
    plan = drawn_plan(read_subject(tiny_subject(tmp_path, "correct")), 0)
    fixed = frozen(plan, SimpleNamespace(events=[]))
    assert not fixed.faults and _needs_followed_disks(plan) and _needs_followed_disks(fixed)
    assert not _needs_followed_disks(replace(fixed, scheduling=plan.scheduling))
