"""`knhk.laws` with a command: a correct program passes, and each failure has a script that repeats it."""

import sys
from pathlib import Path

import pytest

from harness.api import law_process
from knhk import LawBroken, Program, Untested, laws, meanings
from tests.waiting import PATIENCE_S

COUNTER = [sys.executable, "-I", "-S", "counter_program.py"]
"""The file lies beside this one, and pytest runs these tests in another folder."""


def failure_with(code):
    """Return the first line of the failure, and its script."""
    with pytest.raises(LawBroken) as broken:
        laws([*COUNTER, code], meaning=meanings.counter, database=None)()
    what, *script = str(broken.value).split("\n    ")
    return what, script


@pytest.mark.smoke
def test_a_correct_program_passes_in_one_process(tmp_path, capsys):
    note_start = f"start=print('started', file=open('{tmp_path}/starts', 'a', 1))"
    test = laws([*COUNTER, note_start], meaning=meanings.counter, max_examples=1, database=None)
    assert not (tmp_path / "starts").exists()
    test()
    assert (tmp_path / "starts").read_text() == "started\n"
    assert "kept the laws" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("code", "expected", "steps"),
    [
        ("after=if method == 'value' and total == 2: answer['result'] = 3", "a shows 3, but its updates mean 2", 2),
        ("before=if method == 'do' and total == 2: raise ValueError('full')", "a.do raised LibraryError: full", 3),
        ("before=if (method, me) == ('new', 1): raise ValueError('no id')", "in the call b.new: no id", 0),
        ("before=if method == 'do' and total == 2: sys.exit('full')", "exited with code 1; its stderr says: full", 3),
    ],
    ids=["wrong value", "error", "error in new", "crash"],
)
def test_the_script_of_a_failure_repeats_it(code, expected, steps):
    what, script = failure_with(code)
    assert what.endswith(expected)
    assert script[3:] == ["a.do(['add', 1])"] * steps
    assert "cwd" not in script[1]
    names = {"__file__": __file__}
    with pytest.raises(LawBroken, match=expected):
        exec("\n".join(script), names)
    names["Remote"].replicas.close()


def test_a_late_crash_gets_a_short_script(monkeypatch):
    monkeypatch.setattr("harness.api.laws.LIMIT_S", 10 * PATIENCE_S)
    monkeypatch.setattr("checkers.laws.shrink.SECONDS_MAX", PATIENCE_S)
    what, script = failure_with("before=if method == 'do' and replicas[me].get(str(me)) == 11: os._exit(9)")
    assert what.startswith("`") and what.endswith(".do, the program exited with code 9")
    assert len(script) == 4
    assert script[3].startswith("for _ in range(12): ")


def test_a_hang_gets_the_steps_that_led_there(monkeypatch):
    monkeypatch.setattr(law_process, "ENDING_S", 0.1)
    monkeypatch.setattr("checkers.laws.shrink.SECONDS_MAX", 0)
    program = Program([*COUNTER, "before=if method == 'do': time.sleep(999)"], timeout_s=1)
    with pytest.raises(LawBroken, match=r"in the call a.do, the program did not answer in 1 s\n") as broken:
        laws(program, database=None)()
    assert str(broken.value).endswith("a.do(['add', 1])")


def test_a_debugging_print_is_no_broken_law():
    with pytest.raises(Untested, match=r"in the call b.hear, the program printed a line that is not JSON .*: got it$"):
        laws([*COUNTER, "before=if method == 'hear': print('got it', flush=True)"], database=None)()


def test_a_missing_program_fails_the_test_and_not_the_import():
    test = laws(Path("missing"))
    with pytest.raises(Untested, match=f"there is no file {Path(__file__).with_name('missing')}"):
        test()


@pytest.mark.parametrize(("folder", "cwd"), [(".", ""), ("types", ", cwd='types'"), ("../types", ", cwd='../types'")])
def test_a_script_names_the_folder_of_its_program_from_that_of_the_test(tmp_path, folder, cwd):
    program = Program("node map.mjs", cwd=tmp_path / folder)
    assert program.as_code(tmp_path.resolve()) == f"Program('node map.mjs'{cwd})"
