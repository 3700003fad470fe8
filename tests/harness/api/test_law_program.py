"""A program's process and protocol: what works, and the one line for each thing that does not."""

import json
import runpy
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from checkers.laws import Mesh, Replica, Untested
from harness.api import law_process
from harness.api.law_calls import LibraryError, ProgramStopped
from harness.api.law_program import Program, Running
from harness.support.errors import BadInput
from knhk import LawBroken, laws
from tests.waiting import PATIENCE_S, wait_for

COUNTER = Path(__file__).with_name("counter_program.py")
PYTHON = [sys.executable, "-I", "-S"]


def counter(timeout_s=PATIENCE_S, **code):
    return Program([*PYTHON, COUNTER, *(f"{name}={text}" for name, text in code.items())], timeout_s=timeout_s)


def add_and_merge(program):
    with Running(program) as kind:
        a, b = kind(0), kind(1)
        a.requests(0)
        a.do(["add", 2])
        b.do(["add", 3])
        b.hear(a.tell())
        return a.value(), b.value()


def failure_of(program):
    """Return the line of the failure, without the command at its start."""
    with pytest.raises((Untested, ProgramStopped)) as failed:
        add_and_merge(program)
    assert "\n" not in str(failed.value)
    assert str(failed.value).startswith(f"`{program.command}`: ")
    return str(failed.value).removeprefix(f"`{program.command}`: ")


def has_ended(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_the_calls_are_those_of_the_manual(tmp_path):
    log = tmp_path / "calls"
    assert add_and_merge(counter(start=f"log = open('{log}', 'w', 1)", before="log.write(received)")) == (2, 5)
    calls = [json.loads(line) for line in log.read_text().splitlines()]
    assert [call.pop("id") for call in calls] == list(range(1, len(calls) + 1))
    assert [call for call in calls if call["method"] != "value"] == [
        {"method": "about"},
        {"method": "new", "me": 0},
        {"method": "new", "me": 1},
        {"method": "requests", "me": 0, "argument": 0},
        {"method": "do", "me": 0, "argument": ["add", 2]},
        {"method": "do", "me": 1, "argument": ["add", 3]},
        {"method": "tell", "me": 0},
        {"method": "hear", "me": 1, "argument": {"0": 2}},
    ]


@pytest.mark.parametrize(
    ("about", "expected"),
    [({}, ("any", False, True)), ({"order": "causal", "once": True, "tell": False}, ("causal", True, False))],
)
def test_a_program_says_what_it_needs(about, expected):
    with Running(counter(start=f"about = {about}")) as kind:
        assert (kind.order, kind.once, kind.tell is not Replica.tell) == expected


def test_a_step_and_the_values_after_it_are_sent_at_once(monkeypatch):
    with Running(counter()) as kind:
        a, _, _ = Mesh(kind, 3)
        sent, send = [], law_process.LineProcess._send
        monkeypatch.setattr(
            law_process.LineProcess, "_send", lambda self: (sent.append(bytes(self._unsent)), send(self))
        )
        a.do(["add", 1])
        (lines,) = [lines for lines in sent if lines]
    assert [json.loads(line)["method"] for line in lines.splitlines()] == ["do", "value", "value", "value"]


def test_a_value_is_read_again_after_a_step_of_another_replica():
    shared = counter(after="if method == 'new': replicas[me] = replicas[0]")
    with Running(shared) as kind:
        a, b = kind(0), kind(1)
        assert b.value() == 0
        a.do(["add", 1])
        assert b.value() == 1


def test_a_new_replica_replaces_the_one_with_its_number():
    with Running(counter()) as kind:
        old = kind(0)
        old.do(["add", 1])
        assert kind(0).value() == 0
        with pytest.raises(Untested, match="replaced"):
            old.value()


def test_a_run_is_not_blamed_for_the_damage_of_an_earlier_error():
    panics = "if damaged: sys.exit(1)\nif method == 'value' and total == 4: damaged = True; raise ValueError('panic')"
    with pytest.raises(LawBroken, match="value raised LibraryError: panic") as broken:
        laws(counter(start="damaged = False", before=panics), derandomize=True)()
    assert str(broken.value).endswith("for _ in range(4): a.do(['add', 1])")


def test_the_program_goes_on_after_an_error():
    with Running(counter(before="if method == 'hear': raise ValueError('bad\\n  at line 3')")) as kind:
        a = kind(0)
        with pytest.raises(LibraryError, match=r"^bad at line 3$"):
            a.hear({})
        a.do(["add", 1])
        assert a.value() == 1


@pytest.mark.parametrize(
    "after",
    [
        r"line = json.dumps(answer).encode() + b'\r\n'",
        r"line = b'\xef\xbb\xbf' + json.dumps(answer).encode() + b'\n'",
        r"os.write(1, b'\n \r\n')",
        r"os.write(1, json.dumps(answer).encode()); line = b'\n'",
        r"answer['error'] = None",
        r"if answer['result'] is None: del answer['result']",
        r"sys.stderr.buffer.write(b'\xff' * 300_000); sys.stderr.flush()",
        r"if method == 'about': os.close(2)",
    ],
    ids=["CRLF", "BOM", "blank lines", "pieces", "null as error", "no result", "much stderr", "closed stderr"],
)
def test_harmless_differences_are_accepted(after):
    assert add_and_merge(counter(after=after)) == (2, 5)


def test_messages_may_be_larger_than_a_pipe_and_have_half_a_surrogate_pair():
    message = {"x" * 500_000 + "\ud83d": 1}
    with Running(counter()) as kind:
        a = kind(0)
        a.hear(message)
        assert a.tell() == message


@pytest.mark.parametrize(
    ("method", "after", "expected"),
    [
        ("do", "print('merging', flush=True)", "printed a line that is not JSON (logs belong on stderr): merging"),
        ("do", "print({}, flush=True)", 'printed a line that is not the answer {"id": 5, "result": ...}'),
        ("do", "print(5, flush=True)", "printed a line that is not the answer"),
        ("do", "answer['id'] = 4", "printed a line that is not the answer"),
        ("do", r"line = b'\xff\x1b\n'", "printed a line that is not UTF-8 (send bytes as base64): \ufffd?"),
        ("do", "answer['result'] = float('nan')", "printed a line that is not JSON"),
        ("do", r"line = b'[' * 200_000 + b'\n'", "printed a line that is not JSON"),
        ("do", "answer['message'] = 1", 'answered with the field "message"; an answer has "id", and "result" or'),
        ("do", "sys.exit(0)", "exited with code 0"),
        ("do", "os.write(1, b'{'); sys.exit(3)", "exited with code 3 after the unfinished line {"),
        ("do", "os.kill(os.getpid(), signal.SIGKILL)", "was ended by signal 9 (Killed"),
        ("do", "{}['key']", "exited with code 1; its stderr says: KeyError: 'key'"),
        ("requests", "answer['result'] = 7", "gave the result 7; it must be a list of requests"),
        ("tell", "del answer['result']", 'gave no result; a type without a whole state says "tell": false'),
        ("about", "del answer['result']", "gave the result null; it must be an object"),
        ("about", "about['oder'] = 'any'", 'gave the field "oder"; the fields are order, once, tell'),
        ("about", "about['order'] = 'lifo'", 'gave "order": "lifo"; it must be one of "any", "buffered", "fifo"'),
        ("about", "about['once'] = 'yes'", 'gave "once": "yes"; it must be one of false, true'),
        ("about", "answer['error'] = 'no such method'", "answered with the error no such method"),
    ],
)
def test_a_mistake_gets_one_line(method, after, expected):
    call = method if method == "about" else f"a.{method}"
    line = failure_of(counter(after=f"if method == '{method}': {after}"))
    assert line.startswith(f"in the call {call}, the program {expected}")


def silence_of(after):
    """Return what the line says about a program that runs this code in place of its answer to `value`."""
    with Running(counter(start="print('ready', file=sys.stderr)", after=f"if method == 'value': {after}")) as kind:
        kind.replicas._connection._process._timeout_s = 0.1  # only now, because a start is slow on a busy machine
        with pytest.raises(ProgramStopped) as failed:
            kind(0).value()
    return str(failed.value).partition("in the call a.value, the program ")[2]


@pytest.mark.parametrize(
    "hang", ["time.sleep(999)", "[os.write(2, b'ready\\n') for _ in iter(int, 1)]", "[print() for _ in iter(int, 1)]"]
)
def test_a_hang_gets_one_line(hang, monkeypatch):
    monkeypatch.setattr(law_process, "ENDING_S", 0.1)
    assert silence_of(hang) == "did not answer in 0.1 s; its stderr says: ready"


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        ("print(json.dumps(answer)); line = b''", "only after its input was closed; flush after each line"),
        ("line = json.dumps(answer).encode()", 'a line break must follow {"id": 3'),
    ],
)
def test_an_answer_that_is_stuck_gets_advice(after, expected, monkeypatch):
    monkeypatch.setattr(law_process, "ENDING_S", PATIENCE_S)
    assert expected in silence_of(after)


def test_a_closed_output_gets_one_line(monkeypatch):
    monkeypatch.setattr(law_process, "ENDING_S", 0.1)
    line = failure_of(counter(start="os.close(1); time.sleep(999)"))
    assert line == "in the call about, the program closed its standard output"


def test_a_program_that_builds_first_gets_more_time(monkeypatch):
    monkeypatch.setattr(law_process, "LOOK_EVERY_S", 0.5)
    assert add_and_merge(counter(timeout_s=1, start="while time.process_time() < 1.5: pass")) == (2, 5)


def test_a_line_has_a_limit(monkeypatch):
    monkeypatch.setattr(law_process, "LINE_MAX", 2**20)
    line = failure_of(counter(start="while True: os.write(1, b'x' * 65536)"))
    assert line.startswith("in the call about, the program printed a line of more than 1 MiB: xxx")


def test_memory_has_a_limit(monkeypatch):
    monkeypatch.setattr(law_process, "MEMORY_MAX", 50 * 2**20)
    monkeypatch.setattr(law_process, "LOOK_EVERY_S", 0.01)
    line = failure_of(counter(before="if method == 'do': kept = b'x' * 60_000_000; time.sleep(999)"))
    assert line.startswith("in the call a.do, the program uses more than 50 MiB")


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("no-such-program", "no-such-program is not on PATH"),
        ("plain", "plain is not on PATH; for the file in {}, write ./plain"),
        ("./missing", "there is no file {}/missing"),
        ("./plain", "{}/plain: Permission denied"),
        ("./script", "the interpreter that {}/script names is missing"),
    ],
)
def test_a_program_that_cannot_start_gets_one_line(tmp_path, command, expected):
    (tmp_path / "plain").touch()
    (tmp_path / "script").write_text("#!/no/such/interpreter\n")
    (tmp_path / "script").chmod(0o755)
    assert failure_of(Program(command, cwd=tmp_path)) == f"the program cannot start: {expected.format(tmp_path)}"


def test_a_missing_folder_is_named(tmp_path):
    assert failure_of(Program("sh", cwd=tmp_path / "gone")).endswith(f"there is no folder {tmp_path / 'gone'}")


@pytest.mark.parametrize(
    ("command", "options", "expected"),
    [
        ("", {}, "names no program"),
        ([], {}, "names no program"),
        (["node", 3], {}, "a list of strings"),
        (None, {}, "a list of strings"),
        ("node 'text.mjs", {}, "no closing quotation"),
        ("make && ./text", {}, "write ['sh', '-c', 'make && ./text']"),
        ("node", {"timeout_s": 0}, "timeout_s: 0 is not a number of seconds above 0"),
    ],
)
def test_a_bad_command_is_refused(command, options, expected):
    with pytest.raises(BadInput) as refused:
        Program(command, **options)
    assert expected in str(refused.value)


def test_paths_are_relative_to_the_calling_file(tmp_path):
    (tmp_path / "my types").mkdir()
    (tmp_path / "my types/counter.py").write_text(COUNTER.read_text())
    (tmp_path / "test.py").write_text(
        f"beside = Program('''{sys.executable} -S 'my types/counter.py' ''')\n"
        f"below = Program(['{sys.executable}', '-S', 'counter.py'], cwd='my types')"
    )
    names = runpy.run_path(str(tmp_path / "test.py"), {"Program": Program})
    assert add_and_merge(names["beside"]) == add_and_merge(names["below"]) == (2, 5)


def with_child(file, *, new_session=False, **code):
    """A counter that starts a child, and writes the ids of both to `file`."""
    child = f"subprocess.Popen(['sleep', '999'], stdout=subprocess.DEVNULL, start_new_session={new_session})"
    return counter(start=f"import subprocess; print(os.getpid(), {child}.pid, file=open('{file}', 'w', 1))", **code)


def wait_until_ended(file):
    program, child = map(int, file.read_text().split())
    wait_for(lambda: has_ended(program) and has_ended(child))


@pytest.mark.parametrize("new_session", [False, True])
def test_an_interrupt_ends_the_program_and_its_children(tmp_path, new_session):
    with pytest.raises(KeyboardInterrupt), Running(with_child(tmp_path / "ids", new_session=new_session)):
        raise KeyboardInterrupt
    wait_until_ended(tmp_path / "ids")


def test_the_children_of_a_crashed_program_are_ended(tmp_path):
    assert "exited with code 1" in failure_of(with_child(tmp_path / "ids", before="os._exit(1)"))
    wait_until_ended(tmp_path / "ids")


def test_a_hanging_program_ends_when_python_is_killed(tmp_path):
    program = with_child(tmp_path / "ids", before="os.kill(os.getppid(), signal.SIGKILL); time.sleep(999)")
    script = f"from harness.api.law_program import Program; {program!r}.start()"
    assert subprocess.run([sys.executable, "-c", script], timeout=PATIENCE_S).returncode == -signal.SIGKILL
    wait_until_ended(tmp_path / "ids")


def test_a_program_may_finish_its_work_at_the_end(tmp_path):
    add_and_merge(counter(start=f"import atexit; atexit.register(os.mkdir, '{tmp_path}/coverage')"))
    assert (tmp_path / "coverage").is_dir()
