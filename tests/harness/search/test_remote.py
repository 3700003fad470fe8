"""What goes to a Dask worker, and what comes back.  test_dask_machines.py has whole sweeps on other machines."""

import asyncio
import io
import os
import pickle
import subprocess
import threading
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from zipfile import ZipFile

import psutil
import pytest
from msgspec.structs import replace

from harness.backends.local.leftovers import leftover_directories
from harness.cli.parser import main
from harness.plan.campaign import read_campaign
from harness.run.records.store import HISTORY, RunDirectory
from harness.run.target import where_to
from harness.search.distributed import project_transfer as remote_project
from harness.search.distributed import run_transfer as remote_parcel
from harness.search.distributed.dask_worker import _Session
from harness.search.distributed.project_files import project_files
from harness.search.distributed.project_transfer import ProjectCopy, pack_project
from harness.search.distributed.run_transfer import pack_response, unpack_response
from harness.search.distributed.trial_run import TrialRun
from harness.search.loops.workers import Inline
from harness.search.seeds.seed import SeedResult
from harness.search.work import CampaignProgress
from harness.support.errors import EXIT_UNKNOWN, EXIT_VALID, BadInput
from tests.harness.search.one_set import write_project
from tests.harness.search.test_timed_sweep import TINY

pytestmark = pytest.mark.skipif(not psutil.LINUX, reason="real nodes need Linux")


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(write_project(tmp_path / "project"))
    return tmp_path / "project"


def write(*names, text=""):
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def packed():
    return pack_project(project_files([(read_campaign(Path("c.toml")), where_to("sim", Path("subject.toml")))]))


def names_in(sent):
    return {Path(name).name for name in ZipFile(io.BytesIO(sent.archive)).namelist()}


def test_a_worker_gets_the_project_without_stores_environments_and_hidden_folders(project):
    write(".env", "data/seed.sql", ".ssh/key", "venv/pyvenv.cfg", "store/counted.jsonl", "store/report/index.html")
    (project / "data" / "loop").symlink_to(project)
    names = names_in(packed())
    assert names == {".env", "seed.sql", "__init__.py", "adapter.py", "c.toml", "pyproject.toml", "subject.toml"}


@pytest.mark.parametrize("template", ["class", "asyncio", "server", "maelstrom"])
def test_nothing_outside_of_a_new_project_counts_as_its_files(tmp_path, monkeypatch, template):
    monkeypatch.chdir(tmp_path)
    main(["init", "--template", template])
    campaigns = [(read_campaign(Path("campaigns/my-campaign.toml")), where_to("sim", Path("subject.toml")))]
    assert project_files(campaigns).folders == [tmp_path.resolve()]


def test_of_too_many_ignored_files_the_named_ones_go_first_and_a_huge_one_is_compared(project, tmp_path, monkeypatch):
    subprocess.run(["git", "init", "-q"], check=True)
    write(".gitignore", text="target/\n")
    write("settings.ini", text="program = target/server\ndata = target/tables")
    write("target/server", text="s" * 2000)
    write("target/leftover", text="l" * 1500)
    write("target/tables", text="t" * 9000)
    monkeypatch.setattr(remote_project, "PROJECT_BYTES_MAX", 4000)
    sent = packed()
    assert names_in(sent) & {"server", "leftover", "tables"} == {"server"}
    write("target/tables", text="other")
    with pytest.raises(BadInput, match="target/tables is too large to send, and the worker has no equal file"):
        ProjectCopy(sent, tmp_path / "worker").enter()


def test_a_worker_gets_the_settings_but_not_the_machine_or_foreign_secrets(project, monkeypatch):
    write("compose.yaml", text="password: ${DB_PASSWORD}\njava: ${JAVA_HOME}")
    variables = {"SHOP_MODE": "fast", "DB_PASSWORD": "a", "GITHUB_TOKEN": "b", "JAVA_HOME": "/usr", "DOCKER_HOST": "c"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    sent = packed()
    assert sent.variables.keys() & {*variables, "PATH"} == {"SHOP_MODE", "DB_PASSWORD"}
    assert {*sent.withheld} & {*variables, "PATH"} == {"GITHUB_TOKEN", "JAVA_HOME"}

    of_worker = {"PATH": "/bin", "SHOP_MODE": "slow", "UNSET_HERE": "1", "GITHUB_TOKEN": "own", "GOROOT": "/usr"}
    monkeypatch.setattr(os, "environ", dict(of_worker))
    ProjectCopy(sent._replace(python_path=[]), project.parent / "worker").enter()
    assert {name: os.environ.get(name) for name in of_worker} == of_worker | {"SHOP_MODE": "fast", "UNSET_HERE": None}


def test_a_program_on_a_worker_gets_only_the_python_path_that_it_has_on_the_client(project, monkeypatch):
    monkeypatch.syspath_prepend(project)
    monkeypatch.setenv("PYTHONPATH", str(project / "src"))
    sent = packed()
    assert str(project) in sent.python_path and sent.python_path_of_programs == [str(project / "src")]


def test_a_worker_gets_empty_folders(project):
    Path("var/spool").mkdir(parents=True)
    assert "spool" in names_in(packed())


def test_a_worker_with_another_harness_does_not_load_the_set_up(tmp_path):
    request = pickle.dumps(({"the harness": "other"}, b"what this version cannot load"))
    with pytest.raises(BadInput, match="the harness differs from the client's"):
        _Session(tmp_path).join(request)


def sent_back(tmp_path, *, passed):
    there, here = tmp_path / "worker", tmp_path / "store"
    run = RunDirectory.in_store(there, "tiny", 0)
    run.nodes().mkdir()
    (run.path / HISTORY).write_text("h" * 50)
    (run.nodes() / "n0.log").write_text("log")
    (run.nodes() / "data").write_text("d" * 40)
    (run.nodes() / "link").symlink_to(__file__)
    result = SeedResult(0, "invalid", passed, [], 1, 1, [f"run: {run.path}"], str(run.path))
    parcel = pack_response([result], there, {f"{there}/": f"{here}/"}, keep_all=False)
    (result,) = unpack_response(parcel, partial(print, store=here))
    return result, {file.name for file in here.rglob("*") if file.is_file()}


def test_a_failed_run_comes_back_whole_and_a_passed_one_does_not(tmp_path):
    run, files = sent_back(tmp_path, passed=True)
    assert run.kept is None and not files
    run, files = sent_back(tmp_path, passed=False)
    assert files == {HISTORY, "n0.log", "data"} and run.unstored is None
    assert Path(run.kept) == (tmp_path / "store/tiny/latest").resolve() and run.lines == [f"run: {run.kept}"]


def test_a_run_that_is_too_large_keeps_its_history_and_says_what_is_missing(tmp_path, monkeypatch):
    monkeypatch.setattr(remote_parcel, "SENT_BYTES_MAX", 60)
    run, files = sent_back(tmp_path, passed=False)
    assert files == {HISTORY, "n0.log"} and "nodes/data and larger files" in run.unstored


def kill_during_a_run(pids, killed):
    until = time.monotonic() + 120
    while time.monotonic() < until and not killed:
        time.sleep(0.02)
        for worker in map(psutil.Process, pids):
            with suppress(psutil.Error):
                below = worker.children(recursive=True)
                running = [process for process in below if process.status() != psutil.STATUS_ZOMBIE]
                if any("knhk_mesh" in process.cmdline() for process in running):
                    killed += below
                    worker.kill()
                    return


@pytest.mark.real_nodes
def test_a_killed_worker_leaves_nothing_and_its_seed_runs_again(tmp_path, capsys):
    distributed = pytest.importorskip("distributed")

    (tmp_path / "tiny.toml").write_text(TINY.replace("nodes = 2", "nodes = 1").replace("200", "50").replace("0.2", "1"))
    (tmp_path / "torn.toml").write_text(
        TINY.replace("tiny", "torn")
        + 'faults = [{ fault = "kill", nodes = [0], disk = "torn", start_s = 0.1, duration_s = 0.05, required = true }]'
    )
    before, killed = leftover_directories(), []
    options = {"n_workers": 2, "threads_per_worker": 1, "host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
    with distributed.LocalCluster(**options) as cluster:
        pids = [nanny.pid for nanny in cluster.workers.values()]
        threading.Thread(target=kill_during_a_run, args=(pids, killed), daemon=True).start()
        arguments = ["--backend", "local", "--dask", cluster.scheduler_address, "--keep-all", "--store", str(tmp_path)]
        code = main(["sweep", str(tmp_path / "tiny.toml"), str(tmp_path / "torn.toml"), "--runs", "1", *arguments])
    output = capsys.readouterr()
    assert code in (EXIT_VALID, EXIT_UNKNOWN) and "in 1 run on" in output.out  # a busy machine makes the run unknown
    assert "can run 1 of 2 campaigns" in output.err and "skipped torn: " in output.out
    assert "retried: the seeds of 1 dead worker" in output.out
    assert list(tmp_path.glob("tiny/*Z-0/nodes/**/*.log"))
    assert killed and all(not one.is_running() or one.status() == psutil.STATUS_ZOMBIE for one in killed)
    assert set(leftover_directories()) <= set(before)


class Answers:
    """Stands for the client's processes and for a worker.  Each run has the next of the `traces`, or raises it."""

    def __init__(self, *traces):
        self._traces = iter(traces)

    def _results(self):
        if isinstance(trace := next(self._traces), BadInput):
            raise trace
        return [replace(SeedResult(0, "valid", True, [], 1, 1, [], None), trace_hash=trace)]

    def submit(self, call):
        return Inline().submit(self._results)

    async def __call__(self, call):
        return self._results()


@pytest.mark.parametrize(
    ("client", "worker", "is_refused"),
    [
        ("a", "a", False),
        ("aa", "bb", True),
        ("ab", "cd", False),
        ("aa", "ba", False),
        ([BadInput("", "", "no")], "b", False),
    ],
)
def test_only_a_trial_run_that_differs_twice_from_a_steady_client_refuses_a_worker(project, client, worker, is_refused):
    campaigns = [CampaignProgress.of(Path("c.toml"), where_to("sim", Path("subject.toml")), [0])]
    difference = asyncio.run(TrialRun(campaigns, Answers(*client)).difference(Answers(*worker), "another kernel"))
    assert bool(difference) == is_refused
