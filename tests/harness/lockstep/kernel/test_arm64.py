"""What virtual time does only on arm64."""

import shutil
import subprocess

import pytest

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel import stuck
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, output_of

pytestmark = [needs_virtual_time, pytest.mark.skipif(PROCESSOR.name != "arm64", reason="it is only for arm64")]
SOURCE = r"""
#include <stdio.h>
#include <unistd.h>

#define READ(name) ({ unsigned long value; __asm__ volatile("mrs %0, " #name : "=r"(value)); value; })
volatile int done;

__attribute__((noinline)) void spin(void) { while (!done); }

int main(int count, char **words) {
    if (count > 1) spin();
    unsigned long start = READ(cntvct_el0), rate = READ(cntfrq_el0);
    sleep(100);
    while (READ(cntvct_el0) - start < 101 * rate);
    printf("%lu\n", (READ(cntvct_el0) - start) * 1000 / rate);
}
"""


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    if not shutil.which("gcc"):
        pytest.skip("gcc is not installed")
    file = tmp_path_factory.mktemp("c") / "program"
    subprocess.run(["gcc", "-O1", "-xc", "-o", file, "-"], input=SOURCE, text=True, check=True)
    return str(file)


def test_the_system_counter_shows_virtual_time_and_moves_with_each_reading(program):
    assert output_of([program]) == ["101000"]


def test_a_spin_is_refused_by_name_and_with_its_place(program, monkeypatch):
    monkeypatch.setattr(stuck, "COMPUTING_MAX_S", 0.2)
    with Supervised([program, "spin"]) as supervised, pytest.raises(stuck.Stuck) as refusal:
        supervised.run()
    assert "on arm64, virtual time does not support a thread that spins" in str(refusal.value)
    assert "its stack: spin" in str(refusal.value)
