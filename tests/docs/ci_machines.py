"""Stand-ins for the machines of GitHub and GitLab.  They run the commands of a job as written, in a new clone.

Only these parts are imitated: the actions, the cache and the artifacts; the installation of the harness; `apt-get`,
`sysctl` and `chown`, which do nothing; and `sudo`, which only notes in the log that a command would have root.
A key or an action that is not imitated is an error.

To be quick, pytest has one seed, and a nightly run has a second for only the project's campaign, on the subject's
default backend.  With a time in the variable WHOLE_JOBS, such as 3m, pytest has its usual seeds, and a nightly run has
that time for all campaigns and backends.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path

import yaml

from harness.support.places import ROOT
from tests.docs.test_examples import blocks

GITHUB_PAGES, GITHUB_MATRIX = blocks("guides/ci.md", "yaml")
WHOLE_JOBS = os.environ.get("WHOLE_JOBS")
SOURCE = "knhk.whl"
JOB_S = 1200
SHORT_NIGHT = """
bundled = dict
BACKENDS = {name: kind for name, kind in BACKENDS.items() if name == find_project().backend(None)}
"""
"""It is appended to the installed module, so that it also holds in the runner container of a user who is not root."""
FEW_NEARBY_SCHEDULES = """
SHIFTS_NS = STRETCHES = ()
OTHER_SEEDS = WHOLE_RUNS = 1
"""
KNHK = [sys.executable, "-P", "-m", "harness"]
PYTEST = [sys.executable, "-P", "-m", "pytest", *(() if WHOLE_JOBS else ("--knhk-seeds", "1"))]
STAND_INS = f"""
sudo() {{ if test "$1 $2" = "-E env"; then shift 3; echo "as root: $1"; "$@"; fi; }}
apt-get() {{ :; }}
sysctl() {{ :; }}
python() {{ test "$1 $2 $3 $4" = "-m pip install {SOURCE}" && touch "$MARK_OF_INSTALL"; }}
python3() {{ test "$1 $2" = "-m venv" && mkdir -p "$3/bin" && touch "$3/bin/activate"; }}
knhk() {{ test -e "$MARK_OF_INSTALL" && {shlex.join(KNHK)} "$@"; }}
pytest() {{ test -e "$MARK_OF_INSTALL" && {shlex.join(PYTEST)} "$@"; }}
"""
"""They are functions of the shell, so the harness and the subject still find the real programs."""
GITLAB_KEYS = {"image", "tags", "extends", "rules", "timeout", "resource_group", "variables", "cache", "artifacts"}
GITLAB_SCRIPTS = {"before_script", "script", "after_script"}


def install(directory):
    """Copy the harness as pip would.  Outside its checkout it has no tests and no planted bugs."""
    for package in ("api/knhk", "checkers", "faults", "harness", "knhk_mesh"):
        shutil.copytree(ROOT / package, directory / Path(package).name, ignore=shutil.ignore_patterns("*.pyc.*"))
    for module in ROOT.glob("api/knhk_*.py"):
        shutil.copy(module, directory)
    if not WHOLE_JOBS:
        night = directory / "harness/nightly/night.py"
        night.write_text(night.read_text() + SHORT_NIGHT)
        nearby = directory / "harness/search/known_bugs/nearby.py"
        nearby.write_text(nearby.read_text() + FEW_NEARBY_SCHEDULES)
    return directory


def git(directory, *arguments):
    author = ["-c", "user.name=user", "-c", "user.email=user@example.org", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *author, *arguments], cwd=directory, check=True, capture_output=True)


@dataclass
class Job:
    """One run of a job, with the files of its machine."""

    number: int
    directory: Path
    environment: dict[str, str]
    passed: bool = True
    log: str = ""
    shard: int | None = None
    missing: list[str] = field(default_factory=list)
    """The paths that the job wanted to keep, and that had no file."""

    @property
    def workspace(self):
        return self.directory / "project"

    @property
    def artifacts(self):
        return self.directory / "artifacts"

    def run(self, script, folder="."):
        script = script.replace("--for 15m", f"--for {WHOLE_JOBS or '1s'}")
        script = script if WHOLE_JOBS else script.replace("--runs 300", "--runs 30")
        command = ["bash", "-e", "-c", STAND_INS + script]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "timeout": JOB_S}
        done = subprocess.run(command, cwd=self.workspace / folder, env=self.environment, **options)
        self.log += f"$ {script}\n{done.stdout}"
        if done.returncode:
            self.passed = False
            self.log += f"exit code {done.returncode}\n"

    def keep(self, path, target, *, follow_links=False):
        """Copy a file or a folder of the workspace."""
        source = self.workspace / path
        target.parent.mkdir(parents=True, exist_ok=True)
        if source.is_file():
            shutil.copy(source, target)
        elif source.is_dir() and any(source.iterdir()):
            shutil.copytree(source, target, symlinks=not follow_links)
        else:
            self.missing.append(path)


class Service:
    """Runs the jobs that `init` wrote, in the last commit of the repository `project`."""

    def __init__(self, project, installed):
        self.project, self.installed = project, installed
        self.variables = {"KNHK_SOURCE": SOURCE}
        self.cache = project.parent / "cache"
        self._numbers = count(1)

    def lose_cache(self):
        shutil.rmtree(self.cache)

    def new_job(self, declared, filled_in):
        assert filled_in.keys() <= declared.keys()
        number = next(self._numbers)
        directory = self.project.parent / f"job-{number}"
        machine = {
            "PYTHONPATH": str(self.installed),
            "PYTHONDONTWRITEBYTECODE": "",
            "MARK_OF_INSTALL": str(directory / "installed"),
            "CI_PROJECT_DIR": str(directory / "project"),
            "GITHUB_STEP_SUMMARY": str(directory / "summary.md"),
        }
        job = Job(number, directory, os.environ | declared | filled_in | machine)
        job.workspace.mkdir(parents=True)
        return job

    def check_out(self, job):
        git(job.workspace, "clone", str(self.project), ".")

    def save(self, job, path, key):
        shutil.rmtree(self.cache / key, ignore_errors=True)
        job.keep(path, self.cache / key)


class GitHub(Service):
    def commit_job(self):
        return self._run((self.project / ".github/workflows/knhk.yml").read_text(), "test", self.variables)

    def nightly_job(self):
        """The workflow gets the manual's step for pages."""
        text = (self.project / ".github/workflows/knhk-nightly.yml").read_text() + GITHUB_PAGES
        return self._run(text, "nightly", self.variables)

    def matrix_jobs(self, shards):
        """Run these of two shards, and return them with the job that joins them."""
        self._shards = []
        for shard in shards:
            self._shards.append(self._run(GITHUB_MATRIX, "search", self.variables, shard=shard))
        return *self._shards, self._run(GITHUB_MATRIX, "result", self.variables)

    def _run(self, text, name, filled_in, shard=None):
        workflow = yaml.safe_load(text)
        job = self.new_job(workflow["env"], filled_in)
        job.shard = shard
        for step in workflow["jobs"][name]["steps"]:
            assert step.keys() <= {"if", "run", "uses", "with", "working-directory"}, step
            if not self._is_due(job, step.get("if", "success()")):
                continue
            if "run" in step:
                job.run(self._evaluated(job, step["run"]), self._evaluated(job, step.get("working-directory", ".")))
            else:
                inputs = {key: self._evaluated(job, value) for key, value in step.get("with", {}).items()}
                self._use(job, step["uses"].partition("@")[0], inputs)
        return job

    def _is_due(self, job, condition):
        if variable := re.fullmatch(r"env\.(\w+) != ''", condition):
            return job.passed and job.environment[variable[1]] != ""
        if condition == "matrix.shard == 1":
            return job.passed and job.shard == 1
        return {"success()": job.passed, "failure()": not job.passed, "always()": True}[condition]

    def _evaluated(self, job, text):
        values = {f"env.{name}": value for name, value in job.environment.items()}
        values |= {"github.run_id": str(job.number), "github.run_attempt": "1"}
        values |= {"matrix.shard": str(job.shard), "strategy.job-total": "2"}
        return re.sub(r"\$\{\{ (.*?) \}\}", lambda expression: values[expression[1]], str(text))

    def _use(self, job, action, inputs):
        if action == "actions/checkout":
            self.check_out(job)
        elif action == "actions/cache/restore":
            if saved := sorted(self.cache.glob(inputs["restore-keys"] + "*")):
                shutil.copytree(saved[-1], job.workspace / inputs["path"], symlinks=True)
        elif action == "actions/cache/save":
            self.save(job, inputs["path"], inputs["key"])
        elif action == "actions/upload-artifact":
            job.keep(inputs["path"], job.artifacts / inputs["name"], follow_links=True)
        elif action == "actions/download-artifact":
            for artifact in (found for shard in self._shards for found in shard.artifacts.glob(inputs["pattern"])):
                shutil.copytree(artifact, job.workspace / inputs["path"] / artifact.name)
        elif action == "actions/upload-pages-artifact":
            job.keep(inputs["path"], job.directory / "pages", follow_links=True)
        else:
            assert action == "actions/setup-python"


class GitLab(Service):
    def commit_job(self):
        return self._run("knhk")

    def nightly_job(self):
        return self._run("knhk-nightly")

    def _run(self, name):
        (included,) = yaml.safe_load((self.project / ".gitlab-ci.yml").read_text())["include"]
        text = (self.project / included["local"]).read_text()
        store = yaml.safe_load(text)[".knhk"]["variables"]["KNHK_STORE"]
        pipeline = yaml.safe_load(text.replace("[$KNHK_STORE", f"[{store}"))
        keys = pipeline[pipeline[name]["extends"]] | pipeline[name]
        assert keys.keys() <= GITLAB_KEYS | GITLAB_SCRIPTS
        job = self.new_job(keys["variables"], self.variables)
        self.check_out(job)
        cache, artifacts = keys.get("cache"), keys["artifacts"]
        if cache and (self.cache / cache["key"]).exists():
            (path,) = cache["paths"]
            shutil.copytree(self.cache / cache["key"], job.workspace / path, symlinks=True)
        job.run("\n".join([*keys["before_script"], *keys["script"]]))
        job.run("\n".join(keys.get("after_script", ())))
        if cache and self._is_due(job, cache):
            (path,) = cache["paths"]
            self.save(job, path, cache["key"])
        paths = artifacts["paths"] if self._is_due(job, artifacts) else []
        for path in (*paths, artifacts["reports"]["junit"]):  # a report is always uploaded
            job.keep(path, job.artifacts / path)
        return job

    def _is_due(self, job, table):
        return {"on_success": job.passed, "on_failure": not job.passed, "always": True}[table.get("when", "on_success")]


def commit(project):
    git(project, "init")
    (project / ".git/info").mkdir(exist_ok=True)
    (project / ".git/info/exclude").write_text("__pycache__/\n")
    git(project, "add", ".")
    git(project, "commit", "--message", "A change")


def report_of(job):
    """Return the short report in the artifact of a nightly job."""
    assert job.missing == [], job.log
    (page,) = job.artifacts.glob("*/report/index.html")
    return page.with_name("summary.md").read_text()


def assert_both_jobs_are_green(service, *, before_each=lambda: None):
    before_each()
    job = service.commit_job()
    assert job.passed and re.search(r"\d+ passed in", job.log) and "skipped" not in job.log, job.log
    assert job.missing == []
    before_each()
    job = service.nightly_job()
    assert job.passed and "no failure" in report_of(job), job.log
