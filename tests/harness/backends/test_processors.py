"""The facts of each processor, against its compilers.  Those for another processor are used if they are installed."""

import os
import re
import shutil
import subprocess
from random import Random

import pytest

from harness.backends.processors import PROCESSORS
from harness.backends.processors.arm64 import ARM64
from harness.backends.processors.processor import Stat
from harness.backends.simulator.lockstep.kernel import go_code

WITH_A_COMPILER = [name for name in PROCESSORS if shutil.which(f"{name}-linux-gnu-gcc")]
each_processor = pytest.mark.parametrize("machine", WITH_A_COMPILER or PROCESSORS)


def run_tool(machine, name, *arguments, source=""):
    tool = f"{machine}-linux-gnu-{name}"
    if not shutil.which(tool):
        pytest.skip(f"it needs {tool}")
    return subprocess.run([tool, *arguments], input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


@each_processor
def test_the_numbers_of_calls_and_flags_are_those_of_linux(machine):
    processor = PROCESSORS[machine]
    ours = {f"__NR_{name}": number for name, number in processor.calls.items()} | processor.open_flags
    source = "#include <asm/unistd.h>\n#include <asm/fcntl.h>\n" + "".join(f'"{name}" {name}\n' for name in ours)
    expanded = run_tool(machine, "gcc", "-E", "-P", "-", source=source)
    pairs = re.findall(r'"(\w+)" (\d+)$', expanded, re.MULTILINE)
    theirs = {name: int(number, 8 if number.startswith("0") else 10) for name, number in pairs}
    assert len(theirs) > 300
    assert theirs == {name: ours[name] for name in theirs}


@each_processor
def test_a_stat_has_the_layout_of_linux(machine, tmp_path):
    fields = "dev ino nlink mode uid gid rdev size blksize blocks atime atime_nsec mtime mtime_nsec ctime ctime_nsec"
    values = ", ".join(f".st_{name} = {number}" for number, name in enumerate(fields.split(), 1))
    source = f"#include <asm/stat.h>\nstruct stat example = {{{values}}};"
    run_tool(machine, "gcc", "-xc", "-c", "-o", tmp_path / "stat.o", "-", source=source)
    run_tool(machine, "objcopy", "-Obinary", "-j.data", tmp_path / "stat.o", tmp_path / "stat")
    ours = PROCESSORS[machine].pack_stat(Stat(*range(1, 11), times=tuple(range(11, 17))))
    assert ours == (tmp_path / "stat").read_bytes()


@pytest.mark.skipif(not shutil.which("go"), reason="it needs Go")
def test_the_sweeper_of_go_is_found_in_a_program_for_arm64(tmp_path, monkeypatch):
    (tmp_path / "main.go").write_text("package main\nfunc main() {}\n")
    environment = {**os.environ, "GOOS": "linux", "GOARCH": "arm64", "CGO_ENABLED": "0"}
    subprocess.run(["go", "build", "main.go"], cwd=tmp_path, env=environment, check=True)
    monkeypatch.setattr(go_code, "PROCESSOR", ARM64)
    [(offset, code)] = go_code.go_patches(tmp_path / "main", Random(0)).items()
    not_equal, below = 1, 3
    assert (tmp_path / "main").read_bytes()[offset] - not_equal == code[0] - below


def test_only_whole_instructions_are_taken_for_readings_of_the_counter():
    counter, rate, thread_pointer = map(bytes.fromhex, ("43e03bd5", "00e03bd5", "40d03bd5"))
    code = thread_pointer + counter + rate + b"\0" + counter
    assert ARM64.counter.find_readings(code) == {4: counter, 8: rate}


def test_no_reading_of_the_counter_is_redirected_unless_all_fit():
    readings = dict.fromkeys((0, 8), bytes.fromhex("43e03bd5"))
    assert ARM64.counter.redirect(readings, range(100, 184), 1 << 40).keys() == {0, 8, 104}
    assert ARM64.counter.redirect(readings, range(100, 180), 1 << 40) == {}
