"""A sweep on Dask has the verdict of a sweep on this machine, whatever happens to the workers."""

import os
import signal

import pytest

from harness.cli.parser import main
from harness.run.records.store import read_verdict
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.harness.search.dask_machines import Machines, obstacle, wait_until
from tests.harness.search.one_set import traces_in, write_project

pytestmark = pytest.mark.real_nodes
ENDS = [pytest.param(signal.SIGKILL, id="dies"), pytest.param(signal.SIGSTOP, id="freezes", marks=pytest.mark.nightly)]


@pytest.fixture
def machines(tmp_path):
    pytest.importorskip("distributed")
    if reason := obstacle():
        pytest.skip(reason)
    (tmp_path / "home").mkdir()
    with Machines(tmp_path / "home", tmp_path) as started:
        yield started


@pytest.fixture
def project(machines):
    return write_project(machines.hidden / "project")


def test_a_worker_tests_the_files_and_variables_of_the_client(machines, project, monkeypatch):
    older_source = f"mkdir -p {project}/src/shop; echo 'LOSES = False' > {project}/src/shop/__init__.py"
    machines.worker("one", before=older_source, ONLY_THERE="1")
    write_project(project, "LOSES = os.environ.get('SHOP_MODE') == 'fast' and 'ONLY_THERE' not in os.environ")
    assert machines.result(machines.sweep(project, "c.toml --runs 2"))[0] == EXIT_VALID

    code, output = machines.result(machines.sweep(project, "c.toml --runs 2 --until-caught", SHOP_MODE="fast"))
    assert code == EXIT_INVALID and "smallest schedule that shows" in output
    run = project / "store" / "c" / "latest"
    assert read_verdict(run).validity == read_verdict(run / "smallest").validity == "invalid"
    of_worker = bytes(machines.hidden / "tmp")
    assert not any(of_worker in file.read_bytes() for file in run.rglob("*") if file.is_file())
    monkeypatch.chdir(project)
    monkeypatch.setenv("SHOP_MODE", "fast")
    assert main(["replay", str(run / "smallest")]) == EXIT_INVALID


@pytest.mark.parametrize(
    "reads", ["os.path.exists(os.path.dirname(__file__) + '/../../../fast')", "'SHOP_' + 'KEY' in os.environ"]
)
def test_a_worker_that_lacks_what_cannot_be_sent_does_not_make_a_red_sweep_green(machines, project, reads):
    machines.worker("one")
    write_project(project, f"LOSES = {reads}")
    (project.parent / "fast").touch()
    code, output = machines.result(machines.sweep(project, "c.toml --runs 2", SHOP_KEY="1"))
    assert code == EXIT_UNKNOWN and "SHOP_KEY" in output
    assert "dask worker one at " in output and "its run of c seed 0 differs from the client's" in output


def test_workers_that_differ_or_are_broken_are_refused_by_name_and_change_no_run(machines, project, monkeypatch):
    for age in ("old", "new"):
        (machines.logs / age).mkdir()
        (machines.logs / age / "library.py").write_text(f"AGE = {age!r}\n")
    with (project / "adapter.py").open("a") as adapter:
        adapter.write("import library\nassert not os.path.exists(os.environ.get('KNHK_DAMAGE', ''))\n")
    new = str(machines.logs / "new")
    machines.worker("outdated", PYTHONPATH=str(machines.logs / "old"))
    code, output = machines.result(machines.sweep(project, "c.toml --runs 9", PYTHONPATH=new))
    assert code == EXIT_UNKNOWN and "dask worker outdated at " in output and "was refused" in output

    machines.worker("sound", PYTHONPATH=new)
    machines.worker("damaged", PYTHONPATH=new, KNHK_DAMAGE=str(machines.logs / "damage"))
    sweep = machines.sweep(project, "c.toml --runs 300", PYTHONPATH=new)
    wait_until(lambda: len(traces_in(project / "store")) > 20, "the first runs")
    (machines.logs / "damage").touch()
    code, output = machines.result(sweep)
    assert code == EXIT_VALID, output
    assert "dask worker outdated at " in output and "dask worker damaged at " in output
    assert "dask worker sound at " not in output.replace("has passed on dask worker sound", "")
    monkeypatch.chdir(project)
    monkeypatch.setenv("PYTHONPATH", new)
    monkeypatch.syspath_prepend(new)
    assert main(["sweep", "c.toml", "--runs", "300", "--store", "here"]) == EXIT_VALID
    assert traces_in("store") == traces_in("here")


@pytest.mark.parametrize("how", ENDS)
def test_the_other_workers_take_the_runs_of_one_that_dies_or_freezes(machines, project, how):
    doomed, _ = machines.worker("doomed"), machines.worker("other")
    sweep = machines.sweep(project, "c.toml --runs 400")
    wait_until(lambda: len(traces_in(project / "store")) > 40, "the first runs")
    os.killpg(doomed.pid, how)
    code, output = machines.result(sweep)
    assert code == EXIT_VALID, output
    assert [seed for _, seed, _ in traces_in(project / "store")] == list(range(400))


@pytest.mark.parametrize("how", ENDS)
def test_a_sweep_without_its_scheduler_ends_with_its_results_so_far(machines, project, how):
    machines.worker("one")
    sweep = machines.sweep(project, "c.toml --for 1h")
    wait_until(lambda: traces_in(project / "store"), "the first run")
    os.killpg(machines.scheduler.pid, how)
    code, output = machines.result(sweep)
    assert code == EXIT_UNKNOWN and "no longer answers" in output and "Traceback" not in output
    assert f"result: unknown after {len(traces_in(project / 'store'))} run" in output
