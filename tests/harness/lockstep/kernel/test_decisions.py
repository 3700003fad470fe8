"""The tables of calls and flags, compared with the handlers, with the filter, and with what a program sees."""

import mmap
import re
from pathlib import Path

import pytest

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel import filter as bpf
from harness.backends.simulator.lockstep.kernel.abi import NUMBERS, Call, name_of
from harness.backends.simulator.lockstep.kernel.calls.table import HANDLERS, OPERATION_HANDLERS
from harness.backends.simulator.lockstep.kernel.decisions.by_call import ABSENT_UNSEEN, BY_CALL, ROWS
from harness.backends.simulator.lockstep.kernel.decisions.by_flag import BY_FLAG
from harness.backends.simulator.lockstep.kernel.decisions.rows import Flags, Way
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, python

PASSING = (Way.PASSES, Way.ON_A_MACHINE)


def calls_that_are(*ways):
    return {name_of(number) for number, row in BY_CALL.items() if row.way in ways}


def action_of(code, number, arguments=(0,) * 6, architecture=PROCESSOR.audit_arch):
    """Interpret the filter.  Return its action, and the number of its steps."""
    words = [number, architecture, 0, 0, *(half for argument in arguments for half in divmod(argument, 1 << 32)[::-1])]
    program = list(bpf.INSTRUCTION.iter_unpack(code))
    place = steps = value = 0
    while True:
        operation, if_true, if_false, operand = program[place]
        place, steps = place + 1, steps + 1
        tests = {
            bpf.JUMP_IF_EQUAL: value == operand,
            bpf.JUMP_IF_AT_LEAST: value >= operand,
            bpf.JUMP_IF_ANY_BIT: value & operand,
        }
        if operation == bpf.RETURN:
            return (bpf.Instruction(operation, operand),), steps
        if operation == bpf.LOAD:
            value = words[operand // 4]
        elif operation == bpf.AND:
            value &= operand
        elif operation == bpf.JUMP:
            place += operand
        else:
            place += if_true if tests[operation] else if_false


def test_each_call_has_one_decision():
    names = [name for row in ROWS for name in row.names.split()]
    assert sorted(names) == sorted(NUMBERS)


def test_each_call_that_the_code_names_exists():
    sources = Path(bpf.__file__).parents[1].rglob("*.py")
    named = {name for source in sources for name in re.findall(r"\bCall\.([A-Z0-9_]+)\b", source.read_text())}
    assert len(named) > 100
    assert {name.lower() for name in named} <= NUMBERS.keys()


def test_exactly_the_held_calls_and_operations_have_handlers():
    assert set(map(name_of, HANDLERS)) == calls_that_are(Way.HELD) | {"set_tid_address"}  # held on arm64 only
    of_passing_calls = [table for number, table in BY_FLAG.items() if BY_CALL[number].way in PASSING]
    held = {name for table in of_passing_calls for name, row in table.choices.values() if row.way is Way.HELD}
    assert OPERATION_HANDLERS.keys() | {"O_DIRECT", "RWF_NOAPPEND"} == held  # `add_newer_flags` has these two


def test_a_disk_holds_only_shared_maps():
    code = bpf.make_filter(frozenset({Call.MMAP}))
    actions = [
        action_of(code, Call.MMAP, (0, 4096, 3, flags, 3, 0))[0] for flags in (mmap.MAP_SHARED, mmap.MAP_PRIVATE)
    ]
    assert actions == [bpf.HOLD, bpf.ALLOW]


def test_the_filter_does_what_the_table_of_calls_says_in_few_steps():
    code = bpf.make_filter(frozenset({Call.STATFS}))
    for number in {*range(600), bpf.FIRST_X32_CALL + Call.GETPID, 0xFFFFFFFF} - BY_FLAG.keys():
        expected = bpf.HOLD
        if number in ABSENT_UNSEEN:
            expected = bpf.FAIL
        elif name_of(number) in calls_that_are(*PASSING) - {"statfs"}:
            expected = bpf.ALLOW
        action, steps = action_of(code, number)
        assert action == expected, name_of(number)
        assert steps < 20
    assert action_of(code, Call.GETPID, architecture=0x40000003)[0] == bpf.HOLD


@pytest.mark.parametrize("call", BY_FLAG, ids=name_of)
def test_the_filter_lets_only_those_flags_pass_that_the_table_has(call):
    code, table = bpf.make_filter(frozenset()), BY_FLAG[call]
    if isinstance(table, Flags):
        rows = {1 << bit: None for bit in range(32)}
        rows |= {bit: row for bit in rows for bits, (_, row) in table.choices.items() if bit & bits}
    else:
        rows = {value + step: None for value in table.choices for step in (0, 1)}
        rows |= {value: row for value, (_, row) in table.choices.items()}
    for value, row in rows.items():
        arguments = [0] * 6
        arguments[table.place] = 0xABC << 32 | value
        may_pass = BY_CALL[call].way in PASSING and row is not None and row.way in PASSING
        assert action_of(code, call, arguments)[0] == (bpf.ALLOW if may_pass else bpf.HOLD), hex(value)


@needs_virtual_time
def test_what_is_absent_or_unknown_fails_and_is_kept_by_name():
    source = f"""
        import ctypes, errno
        libc = ctypes.CDLL(None, use_errno=True)
        for words in (
            ({Call.IO_SETUP}, 1, 0), (999,), ({Call.CLONE3}, 0, 0), ({Call.CLOCK_SETTIME}, 99, 0),
            ({Call.MMAP}, 0, 4096, 3, 0x40022, -1, 0), ({Call.IOCTL}, 0, 0x1234), ({Call.FUTEX}, 0, 99),
            ({Call.UNSHARE}, 0x20000000), ({Call.GETRANDOM}, 0, 0, 0x100),
        ):
            print(libc.syscall(*map(ctypes.c_long, words)), errno.errorcode[ctypes.get_errno()])
    """
    with Supervised(python(source)) as supervised:
        errors = "ENOSYS ENOSYS ENOSYS EPERM ENOMEM ENOTTY ENOSYS EINVAL EINVAL"
        assert supervised.run() == [f"-1 {name}" for name in errors.split()]
        assert supervised.program.account().absent_calls == [
            "io_setup", "number 999", "clock_settime", "mmap(MAP_HUGETLB)", "ioctl(0x1234)", "futex(0x63)",
            "unshare(CLONE_NEWPID)", "getrandom(0x100)",
        ]  # fmt: skip


@needs_virtual_time
def test_the_account_says_what_each_thread_waits_for():
    source = """
        import _thread
        lock = _thread.allocate_lock()
        lock.acquire()
        for wait in (lock.acquire, lock.acquire, lambda: time.sleep(100)):
            _thread.start_new_thread(wait, ())
        os.read(0, 1)
    """
    with Supervised(python(source)) as supervised:
        supervised.run(1)
        account = supervised.program.account()
    (clause,) = account.clauses()
    assert re.sub(" of python[^ ]*", "", clause) == (
        "its threads: 1 waiting for a pipe without a time limit (read), 2 waiting for a lock or a condition"
        " without a time limit (futex), 1 waiting for the end of a sleep (clock_nanosleep)"
    )
    assert any("clone(" in line for line in account.lines())
