"""The tutorials' commands and edits work in their order, outside a checkout, and print what the pages show."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from shutil import copy, copytree, ignore_patterns

import pytest

from harness.backends.docker.engine import problem_here
from tests.compose.test_compose import needs_compose
from tests.further_cases import nightly
from tests.harness.namespaces.servers_here import needs_namespaces

ROOT = Path(__file__).parents[2]
STEP = re.compile(
    r"^\$ (?P<command>.*)\n(?P<shown>(?:(?!\$ |```).*\n)*)"
    r"|^```diff\n-(?P<old>.*)\n\+(?P<new>.*)\n"
    r"|^```python\n# (?P<file>\w+\.py)(?P<continued>, continued)?\n(?P<code>(?:(?!```).*\n)*)",
    re.MULTILINE,
)
"""A command with what it prints, an edit of the program, or a file that the reader writes."""
KNHK = """
from harness.__main__ import start
from harness.support.places import in_checkout
from harness.nightly import night
from harness.diagnose.check_subject import adapter
from harness.fit.checks import long_wait
from harness.search.known_bugs import corpus

assert not in_checkout()
night.bundled, night.BACKENDS = dict, {"sim": night.BACKENDS["sim"]}
adapter.LOAD_S = 1.3
long_wait.EVENTS = 5000
corpus.REPLAYS = 1
raise SystemExit(start())
"""
"""To be quick, a nightly run has only the project's campaign, in the simulator, and check-subject a short load.

The wait for lost writes is short, too, and `keep` replays a failure on real nodes only once.
"""
PYTEST = """
import pytest
from harness.search.known_bugs import corpus_entry

corpus_entry.RUNS_MIN = corpus_entry.RUNS_MAX = 1
raise SystemExit(pytest.console_main())
"""
"""To be quick, the test of a failure that was kept on real nodes has one run."""
PROGRAMS = {"knhk": [sys.executable, "-P", "-c", KNHK], "pytest": [sys.executable, "-P", "-c", PYTEST]}
SHORT_SWARM = """
name = "swarm-gossip"
shows = "Real servers take ten seconds for each seed of the bundled campaign, and this one takes less than two."
cluster = { nodes = 3 }
load = { duration_s = 0.6 }
workloads = [{ type = "gset", objects = 1, rate = 12 }]
faults = [{ fault = "kill", nodes = [0, 1, 2], start_s = 0.5 }]
"""
SHORT_KILL = """
name = "swarm-gossip"
shows = "The workers are killed while the queue is long."
load = { duration_s = 1.5, operation_timeout_ms = 10000 }
workloads = [{ type = "gset", objects = 1, rate = 200, clients = 4, closed = true, reads = 0.05 }]
faults = [{ fault = "kill", role = "worker", start_s = 1.2, duration_s = 0.1 }]
"""
LOST_REPLIES = """
name = "swarm-gossip"
shows = "A worker gets no answer from the warehouse for its first job, and cannot reach it with the second."
load = { duration_s = 1.2 }
workloads = [{ type = "job-queue", objects = 1, rate = 1.5, reads = 0.0, lockstep = true }]
faults = [
    { fault = "reset", at = "reply", links = [[2, 3], [2, 4]], duration_s = 0.6 },
    { fault = "kill", role = "warehouse", start_s = 0.7 },
]
"""
SHORT_LIAR = """
name = "swarm-liars"
shows = "One of four nodes lies.  With seed 90, it forks the chain within these two seconds."
cluster = { nodes = 4 }
load = { duration_s = 2 }
workloads = [{ type = "register", objects = 1, rate = 15 }]
faults = [{ fault = "liar", pick = 1, start_s = 0.1, duration_s = 1.8 }]
"""
ONE_NEARBY_SCHEDULE = """
from harness.search.known_bugs import retest

all_schedules = retest.nearby_schedules
retest.nearby_schedules = lambda *arguments: all_schedules(*arguments)[:1]
"""
"""As conftest.py, it lets the test of a repaired bug try one schedule beside the kept one."""


@pytest.fixture
def follow(tmp_path):
    """Install the harness, and return a function that follows a page in a new project and returns the exit codes."""
    installed, project = tmp_path / "installed", tmp_path / "my-project"
    for package in ("api/knhk", "checkers", "faults", "harness", "knhk_mesh"):
        copytree(ROOT / package, installed / Path(package).name, ignore=ignore_patterns("*.pyc.*"))
    for module in ROOT.glob("api/knhk_*.py"):
        copy(module, installed)
    project.mkdir()
    environment = os.environ | {"PYTHONPATH": str(installed), "PYTHONDONTWRITEBYTECODE": ""}

    def follow(page):
        codes = []
        for command, shown, old, new, file, continued, code in STEP.findall(page):
            if file:
                before = (project / file).read_text() if continued else ""
                (project / file).write_text(before + code)
                continue
            if not command:
                (source,) = [*project.glob("my_*.py"), *project.glob("compose.yaml"), *project.glob("*/checks.py")]
                assert old in source.read_text()
                source.write_text(source.read_text().replace(old, new))
                continue
            program, *arguments = shlex.split(command)
            if arguments[:1] in (["sweep"], ["nightly"]):
                arguments += ["--jobs", "1"]
            words = [*PROGRAMS[program], *arguments]
            done = subprocess.run(words, cwd=project, env=environment, capture_output=True, text=True, timeout=300)
            codes.append(done.returncode)
            for line in shown.splitlines():
                pattern = ".*".join(map(re.escape, line.strip().strip(".").split("...")))
                assert re.search(pattern, done.stdout), f"{command}: {line!r} is not in\n{done.stdout}{done.stderr}"
        return codes

    return follow


def with_one_seed(page):
    """Let the last `pytest` of a page run one seed of the project's campaign, in place of five."""
    assert "$ pytest\n6 passed" in page
    return page.replace("$ pytest\n6 passed", "$ pytest --knhk-seeds 1\n2 passed")


@needs_namespaces
def test_the_tutorial_of_a_server(follow, tmp_path):
    (swarm,) = (tmp_path / "installed/harness/campaigns").rglob("swarm-gossip.toml")
    swarm.write_text(SHORT_SWARM)
    page = (ROOT / "docs/tutorials/server.md").read_text()
    quick = page.replace("sweep --for", "sweep swarm-gossip --for").replace("--for 2m", "--for 3s")
    assert follow(quick) == [0, 0, 1, 0, 0, 0, 0]
    assert "socket.create_connection" in (tmp_path / "my-project/adapter.py").read_text()


@needs_compose
@pytest.mark.containers(problem=problem_here(("knhk-example-python", "knhk-example-redis")))
def test_the_tutorial_of_a_compose_project(follow, tmp_path):
    """`make examples ARGS="compose-orders --fetch"` makes the images.

    The shrinker has time for one run.  With slow shipping, even a late kill finds a worker busy.
    """
    shop = ROOT / "docs/examples/compose-orders"
    slow_shipping = (shop / "compose.yaml").read_text().replace("    TAKE:", "    SHIPPING_S: 1\n    TAKE:")
    (tmp_path / "my-project/compose.yaml").write_text(slow_shipping)
    copytree(shop / "app", tmp_path / "my-project/app")
    (swarm,) = (tmp_path / "installed/harness/campaigns").rglob("swarm-gossip.toml")
    swarm.write_text(SHORT_KILL)
    page = (ROOT / "docs/tutorials/compose.md").read_text()
    quick = page.replace("$ knhk sweep --for", "$ knhk sweep swarm-gossip --for")
    quick = quick.replace("--for 2m", "--for 3s")
    assert follow(quick) == [0, 0, 1, 0, 0, 0, 0]


def test_the_tutorial_of_an_asyncio_program(follow, tmp_path):
    (tmp_path / "my-project/conftest.py").write_text(ONE_NEARBY_SCHEDULE)
    assert follow(with_one_seed((ROOT / "docs/tutorials/asyncio.md").read_text())) == [0, 1, 0, 1, 0, 0]
    assert "class Actions" in (tmp_path / "my-project/adapter.py").read_text()


@pytest.mark.parametrize("is_short", [True, *nightly(False)], ids=["short", "long"])
def test_the_tutorial_of_a_byzantine_protocol(follow, tmp_path, is_short):
    copytree(ROOT / "docs/examples/hotstuff", tmp_path / "my-project", dirs_exist_ok=True)
    page = (ROOT / "docs/tutorials/byzantine.md").read_text()
    if is_short:
        (swarm,) = (tmp_path / "installed/harness/campaigns").rglob("swarm-liars.toml")
        swarm.write_text(SHORT_LIAR)
        (tmp_path / "my-project/conftest.py").write_text(ONE_NEARBY_SCHEDULE)
    sweep = f"sweep swarm-liars --seed {90 if is_short else 0} --for"
    assert follow(with_one_seed(page).replace("sweep --for", sweep)) == [0, 0, 1, 0, 1, 0]
    replica = (tmp_path / "my-project/hotstuff/replica.py").read_text()
    assert all(code in replica for code in re.findall(r"```python\n(.*?)```", page, re.DOTALL))


def test_the_guide_to_job_queues(follow, tmp_path):
    example = ROOT / "docs/examples/job-queue"
    copytree(example, tmp_path / "my-project", dirs_exist_ok=True)
    (swarm,) = (tmp_path / "installed/harness/campaigns").rglob("swarm-gossip.toml")
    swarm.write_text(LOST_REPLIES)
    (tmp_path / "my-project/conftest.py").write_text(ONE_NEARBY_SCHEDULE)
    page = (ROOT / "docs/tutorials/job-queue.md").read_text()
    quick = with_one_seed(page).replace("sweep --for 5m --until-caught", "run swarm-gossip")
    assert follow(quick) == [0, 0, 1, 0, 1, 0]
    files = "".join((example / name).read_text() for name in ("my_worker.py", "adapter.py", "subject.toml"))
    quoted = re.findall(r"```(?:python|toml)\n(.*?)```", page, re.DOTALL)
    assert quoted and all(code in files for code in quoted)
