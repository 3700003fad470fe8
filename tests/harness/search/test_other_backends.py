"""A claim that the sweep's backend cannot test is tested on another, or makes the sweep unknown."""

import json

import pytest

from harness.backends.registry import BACKENDS
from harness.cli.parser import main
from tests.harness.aio.programs_here import a_program
from tests.harness.outcome.test_claims import IN_SQLITE

NO_ROOT = "a power loss needs root"


@pytest.fixture
def without_real_nodes(monkeypatch):
    monkeypatch.setitem(BACKENDS, "local", BACKENDS["local"]._replace(setup_obstacle=lambda _: NO_ROOT))


@pytest.mark.usefixtures("without_real_nodes")
@pytest.mark.parametrize("gives_up", [False, True])
def test_without_a_backend_for_a_claim_the_sweep_is_unknown_until_the_file_gives_it_up(tmp_path, capsys, gives_up):
    unclaimed = ["memory", "power-loss"] if gives_up else ["memory"]
    subject = a_program(tmp_path, IN_SQLITE, toml=f"nodes = 1\nunclaimed = {unclaimed}")
    options = ["--runs", "8", "--jobs", "1", "--json", "--store", str(tmp_path / "store")]
    code = main(["sweep", "--subject", str(subject), *options])
    rows = {row["name"]: row for row in json.loads(capsys.readouterr().out)["claims"]}
    if gives_up:
        assert (code, rows["durability under kills"]["state"], rows["power-loss"]["state"]) == (
            0,
            "held",
            "not claimed",
        )
    else:
        assert (code, rows["durability"]["state"]) == (2, "not tested")
        assert NO_ROOT in rows["durability"]["advice"] and '"power-loss"] in' in rows["durability"]["advice"]


@pytest.mark.usefixtures("without_shrinking")
def test_a_failure_is_announced_with_its_folder_before_the_summary(tmp_path, capsys):
    subject = a_program(tmp_path, IN_SQLITE.replace('node.data / "sets.db"', '":memory:"'), toml="nodes = 1")
    options = ["--runs", "8", "--until-caught", "--json", "--store", str(tmp_path / "store")]
    assert main(["sweep", "--subject", str(subject), *options]) == 1
    first, *_ = (line for line in capsys.readouterr().err.splitlines() if line.startswith(("found in", "result:")))
    assert "lost-write" in first and str(tmp_path / "store") in first
