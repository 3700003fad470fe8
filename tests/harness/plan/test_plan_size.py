"""A plan that cannot fit in memory is refused before it is made."""

import subprocess
import sys

import pytest

from harness.plan import size
from harness.plan.campaign import parse_campaign
from harness.plan.draw import cases
from harness.support.errors import BadInput

WORKLOAD = '[[workloads]]\ntype = "gset"\n'
HEAD = f'name = "large"\nshows = "Much."\n{WORKLOAD}'
REPEATED = "[[faults]]\ntimes = 10000\nevery_s = 0.001\nduration_s = 0.001\n"
LARGE = {
    "digests": "[cluster]\nnodes = 10\n[load]\nduration_s = 3600\ndigest_interval_ms = 10\n",
    "operations": f"{WORKLOAD}rate = 1000\n" * 500,
    "final reads": f"{WORKLOAD}rate = 0.1\nobjects = 1000\n" * 1000,
    "faults": f'{REPEATED}fault = "pause"\npick = 1\n' * 200,
    "links": f'{REPEATED}fault = "cut"\nshape = "halves"\n[cluster]\nnodes = 100\n',
    "nodes": f'{REPEATED}fault = "pause"\npick = 900\n' * 9 + "[cluster]\nnodes = 1000\n",
}


@pytest.mark.parametrize("what", LARGE)
def test_the_limit_is_the_memory_that_is_left(what, monkeypatch):
    campaign = parse_campaign((HEAD + LARGE[what]).encode(), source="large")
    monkeypatch.setattr(size, "memory_left", lambda: 32 * 10**9)
    size.check_size(campaign, "large")
    monkeypatch.setattr(size, "memory_left", lambda: 10**9)
    with pytest.raises(BadInput, match=f"plans [0-9,]+ {what}"):
        size.check_size(campaign, "large")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces ulimit -v")
def test_a_limit_of_the_process_gives_one_line(tmp_path):
    (tmp_path / "large.toml").write_text(HEAD + LARGE["digests"])
    command = ["sh", "-c", 'ulimit -v 1000000; exec "$0" -m harness run large.toml', sys.executable]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    [line] = done.stderr.splitlines()
    assert done.returncode == 64 and line.startswith("large.toml: line ")
    assert "in [load]: load.digest_interval_ms: plans 3,600,000 digests" in line


def test_more_open_values_need_no_more_draws_to_check_them():
    draws = list(cases({"many": [{"one_of": [{"from": 1, "to": 2}, {"one_of": [3, 4]}]}] * 500}, source="large"))
    assert sorted(draw["many"] for draw in draws) == [[value] * 500 for value in (1, 2, 3, 4)]
