from faults.kinds.cut import Cut
from harness.cli.parser import main
from harness.plan.stored_plan import read_plan

CAMPAIGN = """
name = "x"
shows = "Stable writes succeed."
cluster = { nodes = 4, roster = true }
load = { duration_s = 3 }
workloads = [{ type = "gset", rate = 15, stable = 1.0, reads = 0.1 }]
faults = [{ fault = "cut", shape = "halves", start_s = 0.5 }]
checks = [{ name = "availability", options = { stable_ok_min = 0.9 } }]
"""


def test_refusals_in_a_partition_do_not_shrink_to_a_refusal_at_the_start(tmp_path, capsys):
    (tmp_path / "x.toml").write_text(CAMPAIGN)
    assert main(["run", str(tmp_path / "x.toml"), "--store", str(tmp_path)]) == 1
    schedule = capsys.readouterr().out.partition("smallest schedule")[2]
    (planned,) = read_plan(tmp_path / "x/latest/smallest/plan.json").faults
    assert isinstance(planned.fault, Cut) and planned.fault.describe("halves") in schedule
    assert "recovering" not in schedule
