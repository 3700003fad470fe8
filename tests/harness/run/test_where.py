"""A stored run names its backend and its subject, and a replay uses them or says why not."""

import json
from pathlib import Path

import pytest

from harness.cli.parser import main

CAMPAIGN = 'name = "x"\nshows = "y"\n[cluster]\nnodes = 2\n[load]\nduration_s = 0.5\n[[workloads]]\ntype = "gset"\n'
ODD = 'name = "odd"\ncommand = ["{config}"]\ntypes = ["orset"]\n'  # without gset, so that no node is ever started


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    """A run that says that it was made of odd on local processes."""
    (tmp_path / "c.toml").write_text(CAMPAIGN)
    (tmp_path / "odd.toml").write_text(ODD)
    assert main(["run", str(tmp_path / "c.toml"), "--store", str(tmp_path)]) == 0
    run = (tmp_path / "x" / "latest").resolve()
    header, _, events = (run / "history.jsonl").read_text().partition("\n")
    claims = json.loads(header)
    assert (claims["backend"], claims["subject"]) == ("sim", {"name": "knhk_mesh", "file": "", "in_project": ""})
    claims |= {"backend": "local", "subject": {"name": "odd", "file": str(tmp_path / "odd.toml")}}
    (run / "history.jsonl").write_text(json.dumps(claims) + "\n" + events)
    return run


def replay(path: Path, *options: str) -> int:
    return main(["replay", str(path), "--store", str(path.parent.parent), *options])


@pytest.mark.parametrize("name", ["", "plan.json"])
@pytest.mark.linux("for the backend local")
def test_a_run_of_another_mesh_is_never_replayed_with_ours(stored: Path, capsys, name: str) -> None:
    capsys.readouterr()
    assert replay(stored / name if name else stored) == 2
    assert capsys.readouterr().out == "skipped: odd has no gset\n"
    assert (stored.parent / "latest").resolve() == stored


def test_a_subject_that_is_gone_is_one_line(stored: Path, tmp_path: Path, capsys) -> None:
    (tmp_path / "odd.toml").unlink()
    assert replay(stored) == 64
    (line,) = capsys.readouterr().err.splitlines()
    assert "subject: odd was described by" in line and "which is gone; --subject FILE names another" in line


def test_what_runs_instead_is_said(stored: Path, tmp_path: Path, capsys) -> None:
    other = tmp_path / "other.toml"
    other.write_text(ODD.replace("odd", "other"))
    assert replay(stored, "--subject", str(other)) == 2
    said = f"the stored run was of odd on local; this one is of other on local ({other})\n"
    assert said in capsys.readouterr().out
    assert replay(stored, "--backend", "sim") == 2
    assert "this one is of odd on sim\nskipped: odd has no gset" in capsys.readouterr().out


def test_a_plan_alone_runs_in_the_simulator(stored: Path, tmp_path: Path, capsys) -> None:
    capsys.readouterr()
    (stored / "plan.json").rename(tmp_path / "plan.json")
    assert main(["replay", str(tmp_path / "plan.json"), "--store", str(tmp_path)]) == 0
    assert capsys.readouterr().out.startswith("x seed 0: valid (as expected)\n")


def test_a_history_that_names_no_subject_is_refused(stored: Path, capsys) -> None:
    header, _, events = (stored / "history.jsonl").read_text().partition("\n")
    claims = json.loads(header)
    del claims["subject"]
    claims["capabilities"] = ["cut"]  # not those of the reference mesh
    (stored / "history.jsonl").write_text(json.dumps(claims) + "\n" + events)
    assert replay(stored) == 64
    assert "subject: is not named; --subject FILE says which mesh `knhk replay` runs" in capsys.readouterr().err
