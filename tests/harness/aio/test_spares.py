"""Modules that are imported before the fork must change neither a trace nor a verdict."""

import pytest

import knhk
from harness.backends.simulator.aio import launcher
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program

ADAPTER = """
import asyncio, os
{before}
import library

def environment(node):
    return {{"NODE": node.name}}

async def start(node):
    from library import late

    library.STARTS.append(node.name)
    assert library.STARTS == [node.name], "two lives share a module"
    print("shown", node.name, library.shown(), [item.number for item in {{late.Item(n) for n in range(9)}}])
    await asyncio.sleep(len(str(library.shown())) / 10_000)
    (node.data / "started").write_text("before")
    return Actions(node.shared)

class Actions:
    def __init__(self, shared):
        self.shared = shared

    def add(self, key, value):
        (self.shared / f"{{key}} {{value}}").touch()

    def read(self, key):
        return [int(path.name.split()[1]) for path in self.shared.glob(f"{{key}} *")]
"""
LATE = """
class Item:
    def __init__(self, number):
        self.number = number

KNOWN = {Item(number) for number in range(5)}
"""
CAMPAIGN = knhk.campaign(
    "restart",
    cluster={"nodes": 2, "deadline_s": 0.5},
    load={"duration_s": 1},
    workloads=[{"type": "gset", "rate": 20, "objects": 1}],
    faults=[{"fault": "kill", "pick": 2, "start_s": 0.5, "duration_s": 0.1}],
)
SHORT = knhk.campaign(
    "short",
    cluster={"nodes": 1, "deadline_s": 0.5},
    load={"duration_s": 0.2},
    workloads=[{"type": "gset", "rate": 50, "objects": 1}],
)


@pytest.fixture
def program(tmp_path, monkeypatch):
    """Return a function that makes a program with an installed `library`, which shows `value`."""
    package = tmp_path / "site-packages" / "library"
    package.mkdir(parents=True)
    monkeypatch.syspath_prepend(package.parent)

    def make(at_import, value="VALUE", *, before=""):
        imports = "import asyncio, contextvars, os, random, socket, threading, time, uuid"
        (package / "__init__.py").write_text(f"{imports}\nSTARTS = []\n{at_import}\ndef shown():\n    return {value}\n")
        (package / "late.py").write_text(LATE)
        (package.parent / "settings.py").write_text("LIMITS = {}\n")
        return a_program(tmp_path, ADAPTER.format(before=before), toml='takes = ["integers"]')

    return make


def run(subject, seed, campaign=CAMPAIGN):
    """Return the trace's hash of a valid run, and what the lives have shown."""
    subject = read_subject(subject)
    result = execute(plan_for(campaign, seed, RunTarget("sim", subject), source="-"), subject=subject)
    lines = [event.data["text"] for event in result.history.events if getattr(event, "name", "") == "log"]
    assert result.verdict.validity == "valid", result.verdict
    return result.trace_hash, [line for line in lines if line.startswith("shown")]


def end_process():
    if launcher._latest is not None:
        launcher._latest.is_retired = True


def first_run(subject, seed):
    end_process()
    return run(subject, seed)


def has_spares():
    return launcher._latest.spares_are_checked and launcher._latest.may_use_spares()


@pytest.mark.parametrize("earlier_runs", [5, *nightly(99)])
def test_a_seed_has_the_same_trace_as_the_first_run_of_a_process_and_as_a_later_one(program, earlier_runs):
    subject = program("ID, DICE = uuid.uuid4(), random.Random()", "ID, DICE.random(), random.random()")
    first = first_run(subject, 7)
    end_process()
    for seed in range(8, 8 + earlier_runs):
        run(subject, seed, SHORT)
    assert run(subject, 7) == first
    assert has_spares()


def test_with_spares_a_life_does_not_run_the_module_but_has_its_own_id_and_its_own_seed(program):
    subject = program("import posix\nID, DICE, BY = uuid.uuid4(), random.Random(), posix.getpid()", "ID, DICE.random()")
    adapter = subject.with_name("adapter.py")
    adapter.write_text(adapter.read_text().replace('"shown",', '"shown", library.BY == library.posix.getpid(),'))
    runs = [[line.split() for line in run(subject, seed)[1]] for seed in (1, 2)]
    assert [[words[1] for words in lives] for lives in runs] == [["True"] * 4, ["False"] * 4]
    assert len({words[3] for words in runs[1]}) == 4
    assert len({words[4] for lives in runs for words in lives}) == 8


@pytest.mark.parametrize(
    "at_import",
    [
        "VALUE = os.environ['NODE']",
        "VALUE = time.monotonic()",
        "VALUE = random.uniform(0, 1)",
        "VALUE = open('journal', 'a').write('x')",
        "SOCKET = socket.create_server(('', 80)); VALUE = SOCKET.getsockname()",
        "VALUE = []; threading.Thread(target=time.sleep, args=(9,)).start()",
        *nightly(
            "VALUE = dict(os.environ)['NODE']",
            "VALUE = random.Random().random()",
            "VALUE = os.getpid(), socket.gethostname()",
            "VALUE = os.path.exists('started')",
            "VALUE = os.getcwd().split('/')[-2]",
            "LOOP = asyncio.get_event_loop(); VALUE = 1",
            "VALUE = print('imported')",
        ),
    ],
)
def test_a_package_with_an_effect_is_imported_in_each_run(program, at_import):
    subject = program(at_import)
    run(subject, 1)
    first = launcher._latest
    later = run(subject, 2)
    assert launcher._latest is first and not first.spares_are_checked and first.may_use_spares()
    assert later == first_run(subject, 2)


def test_spares_are_given_up_if_the_program_changes_a_package_before_it_imports_another(program):
    subject = program(
        "import settings\nVALUE = dict(settings.LIMITS)", before="import settings\nsettings.LIMITS['a'] = 1"
    )
    run(subject, 1)
    later = run(subject, 2)
    assert not launcher._latest.may_use_spares()
    assert later == first_run(subject, 2)
    assert "{'a': 1}" in later[1][0]
