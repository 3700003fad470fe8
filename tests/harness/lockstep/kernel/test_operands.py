"""The memory that an instruction touches, compared with what objdump says about the C library."""

import platform
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.backends.simulator.lockstep.kernel.spins.operands import decode
from harness.backends.simulator.lockstep.kernel.spins.tracee import Registers
from tests.further_cases import nightly

pytestmark = pytest.mark.skipif(
    platform.system() != "Linux" or platform.machine() != "x86_64" or not shutil.which("objdump"),
    reason="it needs objdump and Linux" if platform.machine() == "x86_64" else "it is only for x86-64",
)
LINE = re.compile(r"^ *\w+:\t([0-9a-f ]+?) *\t([^#\n]*)", re.MULTILINE)
OPERAND = re.compile(r"(\w+) (?:PTR|BCST) (?:(\w\w):)?\[?([\w+*-]+)")
SIZES = {"BYTE": 1, "WORD": 2, "DWORD": 4, "QWORD": 8, "TBYTE": 10, "XMMWORD": 16, "YMMWORD": 32, "ZMMWORD": 64}
REGISTERS = Registers(*((number + 1) << 36 for number in range(len(Registers._fields))))
READERS_OF_FLAGS = re.compile(r"(lock )?(j(?!mp|rcxz)|set|f?cmov|adc|adox|sbb|rc[lr])")


@pytest.fixture(scope="module")
def instructions():
    library = re.search(r"/\S*/(libc[.-]|ld-musl)\S*", Path("/proc/self/maps").read_text())[0]
    command = ["objdump", "--disassemble", "-Mintel", "--insn-width=15", library]
    listing = subprocess.run(command, capture_output=True, text=True, check=True, timeout=300).stdout
    found = {bytes.fromhex(code): text for code, text in LINE.findall(listing)}
    assert len(found) > 10_000
    return found


def address_of(expression, segment, length):
    values = REGISTERS._asdict() | {"rip": REGISTERS.rip + length, "riz": 0}
    address = values.get(f"{segment}_base", 0)
    for sign, term, scale in re.findall(r"([+-]?)(\w+)(?:\*(\d))?", expression):
        value = values[term] if term in values else int(term, 16)
        address += (-value if sign == "-" else value) * int(scale or 1)
    return address % (1 << 64)


@pytest.mark.parametrize("step", [10, *nightly(1)])
def test_no_memory_of_an_instruction_is_missed(instructions, step):
    for code, text in list(instructions.items())[::step]:
        instruction = decode(code)
        if instruction is None or re.search(r"nop|prefetch|fwait|\[e|r\d+d[\]+*]", text) or code[0] == 0x9B:
            continue
        for size, segment, expression in OPERAND.findall(text):
            address = address_of(expression, segment, len(code))
            ranges = instruction.ranges(REGISTERS)
            assert any(start <= address and address + SIZES[size] <= start + length for start, length in ranges), text


def test_no_use_of_the_flags_is_missed(instructions):
    for code, text in instructions.items():
        if (instruction := decode(code)) is None:
            continue
        assert instruction.reads_flags or not READERS_OF_FLAGS.match(text), text
        assert not instruction.only_adds or re.match(r"(lock )?(add|inc) +[DQ]WORD PTR", text), text
