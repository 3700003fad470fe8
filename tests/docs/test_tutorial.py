"""The tutorials' commands and edits work in their order, outside a checkout, and print what the pages show."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from shutil import copy, copytree, ignore_patterns

import pytest

from tests.harness.namespaces.servers_here import needs_namespaces

ROOT = Path(__file__).parents[2]
STEP = re.compile(r"^\$ (.*)\n((?:(?!\$ |```).*\n)*)|^```diff\n-(.*)\n\+(.*)\n", re.MULTILINE)
KNHK = """
from harness.__main__ import start
from harness.support.places import in_checkout
from harness.nightly import night

assert not in_checkout()
night.bundled, night.BACKENDS = dict, {"sim": night.BACKENDS["sim"]}
raise SystemExit(start())
"""
"""To be quick, a nightly run has only the project's campaign, in the simulator."""
PROGRAMS = {"knhk": [sys.executable, "-P", "-c", KNHK], "pytest": [sys.executable, "-P", "-m", "pytest"]}
SHORT_SWARM = """
name = "swarm-gossip"
shows = "Real servers take ten seconds for each seed of the bundled campaign, and this one takes less than two."
cluster = { nodes = 3 }
load = { duration_s = 0.6 }
workloads = [{ type = "gset", objects = 1, rate = 12 }]
faults = [{ fault = "kill", nodes = [0, 1, 2], start_s = 0.5 }]
"""
NIGHTS = """
$ knhk init
$ knhk run my-campaign
```diff
-ACKNOWLEDGE_EARLY = False
+ACKNOWLEDGE_EARLY = True
$ knhk nightly --for 1s
failure in my-campaign on sim: durability/lost-write: add, power loss
the night is red
$ knhk keep store/nights/latest/my-campaign/latest
```diff
-ACKNOWLEDGE_EARLY = True
+ACKNOWLEDGE_EARLY = False
$ knhk nightly --for 1s
known bugs: 1 tried, and none is back
the night is green
"""


@pytest.fixture
def follow(tmp_path):
    """Install the harness, and return a function that follows a page in a new project and returns the exit codes."""
    installed, project = tmp_path / "installed", tmp_path / "my-project"
    for package in ("api/knhk", "checkers", "faults", "harness", "knhk_mesh"):
        copytree(ROOT / package, installed / Path(package).name, ignore=ignore_patterns("*.pyc.*"))
    for module in ROOT.glob("knhk_*.py"):
        copy(module, installed)
    project.mkdir()
    environment = os.environ | {"PYTHONPATH": str(installed), "PYTHONDONTWRITEBYTECODE": ""}

    def follow(page):
        codes = []
        for command, shown, old, new in STEP.findall(page):
            if not command:
                (source,) = project.glob("my_*.py")
                assert old in source.read_text()
                source.write_text(source.read_text().replace(old, new))
                continue
            program, *arguments = shlex.split(command)
            if arguments[0] in ("sweep", "nightly"):
                arguments += ["--jobs", "1"]
            words = [*PROGRAMS[program], *arguments]
            done = subprocess.run(words, cwd=project, env=environment, capture_output=True, text=True, timeout=300)
            codes.append(done.returncode)
            for line in shown.splitlines():
                pattern = ".*".join(map(re.escape, line.strip().strip(".").split("...")))
                assert re.search(pattern, done.stdout), f"{command}: {line!r} is not in\n{done.stdout}{done.stderr}"
        return codes

    return follow


@needs_namespaces
def test_the_tutorial_of_a_server(follow, tmp_path):
    (swarm,) = (tmp_path / "installed/harness/campaigns").rglob("swarm-gossip.toml")
    swarm.write_text(SHORT_SWARM)
    page = (ROOT / "docs/tutorial.md").read_text()
    quick = page.replace("sweep --for", "sweep swarm-gossip --for").replace("--for 2m", "--for 3s")
    assert follow(quick) == [0, 1, 0, 0, 0]


def test_the_tutorial_of_an_asyncio_program(follow):
    assert follow((ROOT / "docs/tutorial-asyncio.md").read_text()) == [0, 1, 0, 1, 0]


def test_the_default_template_from_a_red_nightly_run_to_a_green_one(follow, tmp_path):
    assert follow(NIGHTS) == [0, 0, 1, 0, 0]
    assert ": gone" in (tmp_path / "my-project/store/nights/latest/report/summary.md").read_text()
