"""Scripts may read some lines of the output, as docs/reference/commands.md says under "Output".

These must never change.
"""

import re
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from shlex import split

import pytest

from harness.cli import commands
from harness.cli.parser import main
from harness.run.records.store import read_verdict

ROOT = Path(__file__).resolve().parents[3]
HASTY = ROOT / "docs" / "examples" / "gossip-log" / "hasty.toml"
PROMISE = (
    "Scripts may read the line `CAMPAIGN seed N: ...`, the first two words of each checker's line, and the lines that "
    "begin with `verdict:`, `trace hash:`, `run:`, `repeat it:` and `report:`."
)
CAMPAIGN = """
name = "small"
shows = "x"
load = { duration_s = 0.2 }
workloads = [{ type = "gset", rate = 200 }]
cluster = { nodes = 3, disk_sync_ms_max = 20 }
"""
FAULTS = {
    "valid": "[]",
    "invalid": '[{ fault = "kill", disk = "lose-unsynced", nodes = [0, 1, 2], start_s = 0.1, duration_s = 0.05 }]',
    "unknown": '[{ fault = "kill", nodes = [0, 1, 2], start_s = 0 }]',
}
EXIT_CODES = {"valid": 0, "invalid": 1, "unknown": 2}

verbosity = pytest.mark.parametrize("flags", [(), ("--verbose",)], ids=["plain", "verbose"])


def knhk(*arguments, code=0) -> list[str]:
    with redirect_stdout(StringIO()) as printed:
        assert main([str(argument) for argument in arguments]) == code
    return printed.getvalue().splitlines()


def after(prefix: str, lines: list[str]) -> str:
    """Return the rest of the only line that begins with `prefix`."""
    (line,) = (line for line in lines if line.startswith(prefix))
    return line.removeprefix(prefix).strip()


def assert_verdict(lines: list[str], validity: str, run: Path) -> None:
    assert after("verdict:", lines) == validity
    pairs = [tuple(line.split()[:2]) for line in lines]
    of_checkers = [pair for pair in pairs if pair and pair[0] in EXIT_CODES]
    assert sorted(of_checkers) == sorted((result.validity, result.checker) for result in read_verdict(run).results)


@pytest.fixture(params=FAULTS)
def validity(request, tmp_path, monkeypatch):
    """The verdict of the campaign small.toml, which this fixture writes."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(commands, "AT_ONCE_S", 0.0)
    Path("small.toml").write_text(f"{CAMPAIGN}faults = {FAULTS[request.param]}\n")
    return request.param


def run_small(validity: str, *flags: str) -> list[str]:
    return knhk("run", "small.toml", "--subject", HASTY, "--seed", 7, *flags, code=EXIT_CODES[validity])


def test_the_manual_promises_the_lines_that_this_file_tests():
    assert PROMISE in " ".join((ROOT / "docs" / "reference/commands.md").read_text().split())


@verbosity
def test_run_replay_and_check_have_a_line_for_each_checker(validity, flags):
    first = run_small(validity, *flags)
    run = Path(after("run:", first))
    replayed = knhk("replay", run, *flags, code=EXIT_CODES[validity])
    for lines in (first, replayed):
        assert after("small seed 7:", lines).split()[0] == validity
        assert_verdict(lines, validity, Path(after("run:", lines)))
    assert re.fullmatch("[0-9a-f]{32}", after("trace hash:", first))
    assert after("trace hash:", replayed) == after("trace hash:", first)
    assert_verdict(knhk("check", run, *flags, code=EXIT_CODES[validity]), validity, run)


def test_a_stored_run_names_its_replay_and_its_report(validity):
    first = run_small(validity)
    shown = knhk("show", after("run:", first))
    assert after("small seed 7:", shown) == validity
    for lines in [shown] if validity == "valid" else [shown, first]:
        _, command, path = split(after("repeat it:", lines))
        assert command == "replay"
        knhk(command, path, code=EXIT_CODES[validity])
    assert Path(after("report:", knhk("report"))).is_file()
