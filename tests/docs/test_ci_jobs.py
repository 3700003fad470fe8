"""The jobs that `init` writes really run, in a new project of each kind.  See ci_machines.py."""

import json
import secrets
import shutil
import sys
from functools import partial
from pathlib import Path

import pytest

from harness.backends.docker.engine import problem_here
from harness.cli.init import TEMPLATES
from harness.cli.parser import main
from harness.support.places import ROOT
from tests.compose.test_compose import needs_compose
from tests.docs.ci_machines import (
    WHOLE_JOBS,
    GitHub,
    GitLab,
    assert_both_jobs_are_green,
    commit,
    git,
    install,
    report_of,
)
from tests.docs.image_registry import published, remove_images
from tests.further_cases import nightly
from tests.harness.disks.nodes import needs_images
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces

SHOP = ROOT / "docs/examples/compose-orders"
LINE = "maelstrom test -w broadcast --bin ./node --node-count 3 --time-limit 6 --nemesis partition --nemesis-interval 1"
on_github_and_at_night_on_gitlab = pytest.mark.parametrize("service", [GitHub, *nightly(GitLab)])
RESETS = """
[[faults]]
fault = "reset"
required = false
start_s = 0.2
duration_s = 0.5

[[faults]]
fault = "lost-reply"
pick = 3
required = false
start_s = 0.2
duration_s = 0.5
"""
"""A short night lacks `opening-resets`, so the project's campaign must bring the reset that a guarantee needs.

The jobs take their seeds from the clock, so these faults must hit with any seed.  They are on all nodes, and come
before the other faults: after a partition, TCP may send nothing for seconds.
"""


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    return install(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def project(service, tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    git(".", "init")
    git(".", "remote", "add", "origin", f"git@{service.__name__.lower()}.example.org:team/project.git")
    return Path.cwd()


@pytest.fixture
def push(service, project, installed):
    """Commit the project, and return the service that runs its jobs."""

    def push():
        if not WHOLE_JOBS:  # a short night has no bundled campaigns, and only these can test the words
            for file in project.rglob("subject.toml"):
                file.write_text(file.read_text().replace('tolerates = ["http-errors", "dns"]', ""))
            for file in project.rglob("campaigns/*.toml"):
                file.write_text(file.read_text() + RESETS)
        commit(project)
        return service(project, installed)

    return push


def edit(file, old, new):
    text = Path(file).read_text()
    assert old in text
    Path(file).write_text(text.replace(old, new))


@pytest.mark.parametrize(
    ("template", "folder", "service"),
    [
        ("class", "services/shop", GitLab),
        pytest.param("server", "services/shop", GitHub, marks=needs_namespaces),
        *nightly(("class", ".", GitHub), ("asyncio", ".", GitHub), ("asyncio", ".", GitLab)),
        pytest.param("maelstrom", ".", GitHub, marks=[needs_virtual_time, pytest.mark.nightly]),
        pytest.param("maelstrom", ".", GitLab, marks=[needs_virtual_time, pytest.mark.nightly]),
        pytest.param("server", ".", GitLab, marks=[needs_namespaces, pytest.mark.nightly]),
    ],
)
def test_both_jobs_are_green_for_an_example(push, template, folder):
    assert main(["init", folder, "--template", template]) == 0
    Path(folder, "test_of_the_application.py").write_text("import a_library_that_the_job_lacks\n")
    assert_both_jobs_are_green(push())


@on_github_and_at_night_on_gitlab
@needs_virtual_time
def test_both_jobs_are_green_for_a_maelstrom_line(push):
    Path("node").write_text(f"#!{sys.executable}\n" + (TEMPLATES / "maelstrom_node.py.txt").read_text())
    Path("node").chmod(0o755)
    assert main(["init", "--maelstrom", LINE]) == 0
    assert_both_jobs_are_green(push())


@pytest.mark.nightly
@pytest.mark.parametrize("service", [GitHub])
@needs_images
def test_the_job_for_a_commit_runs_a_kept_power_loss(push):
    main(["init", "--template", "server"])
    edit("my_server.py", "os.fsync(", "# os.fsync(")
    assert main(["run", "my-campaign"]) == 1 and main(["keep"]) == 0
    edit("my_server.py", "# os.fsync(", "os.fsync(")
    job = push().commit_job()
    assert job.passed and "as root: pytest" in job.log and "2 passed" in job.log, job.log


def next_seed_after(job):
    (night,) = (job.workspace / "store/nights/nights.jsonl").read_text().splitlines()
    return json.loads(night)["next_seed"]


def seeds_of(job):
    """Return the seeds of the failed runs in a job's artifact."""
    return [json.loads(plan.read_text())["seed"] for plan in job.artifacts.glob("*/my-campaign/*/plan.json")]


@on_github_and_at_night_on_gitlab
def test_red_jobs_keep_their_failure_and_a_night_has_new_seeds_even_without_its_cache(push):
    main(["init"])
    edit("my_mesh.py", "ACKNOWLEDGE_EARLY = False", "ACKNOWLEDGE_EARLY = True")
    service = push()
    job = service.commit_job()
    assert not job.passed and job.missing == [], job.log
    assert list(job.artifacts.glob("*/my-campaign/*/plan.json"))

    first = service.nightly_job()
    assert not first.passed and "lost-write" in report_of(first), first.log
    service.lose_cache()
    second = service.nightly_job()
    assert min(seeds_of(second)) >= next_seed_after(first) > max(seeds_of(first))

    edit("my_mesh.py", "ACKNOWLEDGE_EARLY = True", "ACKNOWLEDGE_EARLY = False")
    commit(service.project)
    third = service.nightly_job()
    assert third.passed and ": gone" in report_of(third), third.log


@pytest.mark.parametrize("service", [GitHub])
def test_a_matrix_of_jobs_is_red_until_the_fix_and_unknown_without_a_shard(push):
    main(["init"])
    edit("my_mesh.py", "ACKNOWLEDGE_EARLY = False", "ACKNOWLEDGE_EARLY = True")
    service = push()
    *_, result = service.matrix_jobs([1, 2])
    assert not result.passed and "lost-write" in report_of(result), result.log

    edit("my_mesh.py", "ACKNOWLEDGE_EARLY = True", "ACKNOWLEDGE_EARLY = False")
    commit(service.project)
    first, second, result = service.matrix_jobs([1, 2])
    assert "earlier failures" in first.log and "earlier failures" not in second.log
    assert result.passed and ": gone" in report_of(result), result.log

    second, result = service.matrix_jobs([2])
    assert second.passed and not result.passed and "missing shards: 1/2" in result.log


@pytest.mark.containers(problem=problem_here(("knhk-example-python",)))
class TestImage:
    """pytest-xdist may give each class to another worker."""

    @pytest.mark.parametrize("service", [GitLab, *nightly(GitHub)])
    def test_both_jobs_pull_the_image_and_are_green(self, push):
        main(["init", "--template", "server"])
        edit("adapter.py", "sys.executable, my_server.__file__", '"python3", "-c", open(my_server.__file__).read()')
        with published("knhk-example-python") as image:
            edit("subject.toml", "types =", f'image = "{image}"\ntypes =')
            assert main(["init"]) == 0
            assert_both_jobs_are_green(push(), before_each=partial(remove_images, image))


@needs_compose
@pytest.mark.containers(problem=problem_here(("knhk-example-python", "knhk-example-redis")))
class TestCompose:
    @pytest.fixture
    def forget_images(self, project):
        """Make the project a shop that pulls one image and builds another.  Calling the result removes both."""
        shutil.copytree(SHOP / "app", "app")
        shutil.copy(SHOP / "compose.yaml", project)
        with published("knhk-example-redis") as pulled:
            built = f"knhk-test-orders-{secrets.token_hex(4)}"
            edit("compose.yaml", "knhk-example-redis\n    pull_policy: never", pulled)
            edit("compose.yaml", "knhk-example-orders", built)
            yield partial(remove_images, pulled, built)
            remove_images(built)

    @on_github_and_at_night_on_gitlab
    def test_both_jobs_pull_the_images_and_are_green(self, push, project, forget_images):
        assert main(["init"]) == 0
        shutil.copy(SHOP / "client.py", project)
        assert_both_jobs_are_green(push(), before_each=forget_images)

    @pytest.mark.nightly
    @pytest.mark.parametrize("service", [GitHub])
    def test_both_jobs_are_green_with_test_commands(self, push, project, forget_images):
        shutil.copytree(SHOP / "tests", "tests")
        shutil.copy(SHOP / "tests.yaml", project)
        assert main(["init", "--compose", "compose.yaml", "--compose", "tests.yaml"]) == 0
        assert_both_jobs_are_green(push(), before_each=forget_images)

    @pytest.mark.parametrize("service", [GitHub])
    @pytest.mark.usefixtures("forget_images")
    def test_a_job_that_pulls_nothing_is_red_and_names_the_image(self, push, project):
        assert main(["init", "--compose", "compose.yaml"]) == 0
        shutil.copy(SHOP / "client.py", project)
        edit(".github/workflows/knhk.yml", 'COMPOSE_FILE: "compose.yaml"', 'COMPOSE_FILE: ""')
        job = push().commit_job()
        assert not job.passed and "services.redis.image" in job.log, job.log
