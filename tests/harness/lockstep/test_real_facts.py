"""What a simulated server learns about its files and its machine is the same in each run."""

import json
import os
import sys

import knhk
from harness.backends.simulator.host import WALL_START_NS
from tests.harness.lockstep.odd_subject import lives_of
from tests.harness.lockstep.test_server_runs import pytestmark  # noqa: F401

SERVER = """
import json, os, resource, subprocess, time
with open("file", "w") as file:
    made = os.fstat(file.fileno())
    time.sleep(0.1)
    unchanged = os.stat("file")
    file.write("x")
changed = os.stat("file")
os.symlink("file", "link")
os.mkdir("old")
os.utime("old", (5, 5))
files = ["/proc/self/" + name for name in ("cgroup", "mountinfo", "io", f"task/{os.getpid()}/stat")]
print(json.dumps({
    "times": [made.st_mtime_ns, unchanged.st_mtime_ns, changed.st_mtime_ns, os.stat("old").st_mtime_ns],
    "whole": [[*status, status.st_ctime_ns, status.st_atime_ns] for status in (changed, os.lstat("link"))],
    "statx": subprocess.check_output(["stat", "-c", "%s %u %F %.9Y", "file"], text=True),
    "space": [list(os.statvfs(path)) for path in (".", "/")],
    "files": [open(name).read() for name in [*files, "/proc/sys/kernel/random/uuid"]],
    "shell": [os.umask(0), resource.getrlimit(resource.RLIMIT_STACK)[0]],
}), flush=True)
time.sleep(1000)
"""
ADAPTER = f"""
def command(node):
    return [{sys.executable!r}, "-S", "-c", {SERVER!r}]

class Client:
    def __init__(self, node): pass
    def echo(self, value): return value
"""


def seen_by_the_server(directory):
    (directory / "adapter.py").write_text(ADAPTER)
    subject, campaign = directory / "subject.toml", directory / "campaign.toml"
    subject.write_text('name = "x"\nadapter = "adapter.py"\ntypes = ["echo"]\nuser = "nobody"')
    campaign.write_text(
        'name = "x"\nshows = "x"\ncluster.nodes = 1\nload.duration_s = 1\nworkloads = [{ type = "echo" }]'
    )
    (life,) = lives_of(knhk.run(campaign, backend="sim", subject=subject, store=directory / "store"), 0)
    return life


def test_times_space_and_the_files_of_proc_repeat(tmp_path):
    seen = seen_by_the_server(tmp_path)
    made, unchanged, changed, set_by_the_server = seen["times"]
    assert WALL_START_NS < made == unchanged < changed < WALL_START_NS + 10**9
    assert set_by_the_server == 5 * 10**9
    assert seen["statx"] == f"1 65534 regular file {changed // 10**9}.{changed % 10**9:09}\n"
    assert seen["shell"][0] == 0o022
    (tmp_path / "takes-space").write_bytes(os.urandom(1 << 20))
    assert json.dumps(seen_by_the_server(tmp_path)) == json.dumps(seen)
