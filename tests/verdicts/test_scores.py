"""The right results, the choice of cells, and what counts as a wrong result."""

import tomllib

import pytest

from harness.plan.workloads import BUNDLED
from verdicts.cell import Cell, Defect
from verdicts.expectations import BY_SYMPTOM, expectation_of
from verdicts.matrix import USUAL, all_cells, chosen_cells, pairs_of, usual_cells
from verdicts.program.defects import SYMPTOMS
from verdicts.scores import KNOWN, advice_in, judge, known_reason, score
from verdicts.sweep import Sweep


@pytest.mark.parametrize(
    ("cell", "subject"),
    [
        (Cell("single", "register", defect=Defect("refuse", "action", "start", "cas")), "broken"),
        (Cell("single", "register", defect=Defect("raise", "most", "start")), "broken"),
        (Cell("single", "register", defect=Defect("refuse", "few", "start")), "correct"),
        (Cell("single", "register", defect=Defect("refuse", "all", "partition")), "no cell"),
        (Cell("single", "register", defect=Defect("drop", "action", "start", "read")), "no cell"),
        (Cell("single", "gcounter", defect=Defect("twice", "all", "start")), "broken"),
        (Cell("single", "gset", defect=Defect("twice", "all", "start")), "correct"),
        (Cell("single", "gset", defect=Defect("lag", "all", "start")), "correct"),
        (Cell("single", "gset", is_fresh=True, defect=Defect("lag", "all", "start")), "broken"),
        (Cell("shards", "gset", defect=Defect("refuse", "node", "start")), "broken"),
        (Cell("tiers", "gset", defect=Defect("refuse", "node", "start")), "no cell"),
        (Cell("tiers", "gset", variation="timeout-1s"), "correct"),
    ],
)
def test_the_right_result_follows_from_the_promise(cell, subject):
    assert expectation_of(cell).subject == subject


def test_each_symptom_has_an_expectation():
    assert BY_SYMPTOM.keys() == SYMPTOMS.keys()


def test_the_matrix_has_each_pair_of_values_and_a_sample_is_a_part_of_it():
    matrix = chosen_cells()
    assert len({cell.name for cell in matrix}) == len(matrix) >= 500
    assert set().union(*map(pairs_of, matrix)) == set().union(*map(pairs_of, all_cells()))
    assert {cell.type for cell in matrix} == set(BUNDLED) - {"drivers"}  # test commands have no adapter
    assert chosen_cells(20) == matrix[:20]


def test_the_file_has_the_usual_cells():
    """After a new symptom, scope, onset or variation, add the cells that this names to the file."""
    assert [cell.name for cell in usual_cells()] == USUAL.read_text().split()


@pytest.mark.parametrize(
    ("subject", "result", "wrong"),
    [
        ("broken", Sweep("red", struck=1), ""),
        ("broken", Sweep("unknown", ["no add succeeded"], struck=1), ""),
        ("broken", Sweep("green", struck=1), "green"),
        ("broken", Sweep("green"), "green"),
        ("broken", Sweep("unknown", ["opening-start had no run; that needs --runs 40"], struck=1), "green"),
        ("broken", Sweep("red"), "red"),
        ("broken", Sweep("red", struck=1, failed=1), "red"),
        ("broken", Sweep("red", struck=1, failed=1, struck_in_failed=1), ""),
        ("broken", Sweep("exit code 70", struck=1), "unknown"),
        ("correct", Sweep("green"), ""),
        ("correct", Sweep("red"), "red"),
        ("correct", Sweep("unknown"), "unknown"),
    ],
)
def test_only_a_result_that_the_defect_has_caused_is_a_catch(subject, result, wrong):
    assert judge(subject, result)[0] == wrong


@pytest.mark.parametrize(
    ("output", "advised", "changes"),
    [
        ("not ready; raise start_s in the subject file", {}, {"start_s": "60.0"}),
        ("not ready; raise start_s in the subject file", {"start_s": "60.0"}, {"start_s": "120.0"}),
        ("node 0 is not ready after 30 s (start_s)", {}, {"start_s": "60.0"}),
        ("set is_asyncio = true", {}, {"is_asyncio": "true"}),
        ("set is_asyncio = true", {"is_asyncio": "true"}, {}),
        ("look for the bug in its log", {}, {}),
    ],
)
def test_advice_is_followed_only_if_it_names_a_key(output, advised, changes):
    assert advice_in(output, advised) == changes


def test_a_known_cell_is_excused_only_for_its_known_result(tmp_path):
    file = tmp_path / "known.toml"
    file.write_text('[[known]]\nwrong = "green"\ncells = ["*/lock/*"]\nreason = "why"\n')
    assert known_reason("single/lock/plain", "green", file) == "why"
    assert known_reason("single/lock/plain", "red", file) == ""
    assert known_reason("single/log/plain", "green", file) == ""


def test_each_known_cell_has_a_reason():
    for known in tomllib.loads(KNOWN.read_text()).get("known", []):
        assert known.keys() == {"wrong", "cells", "reason"}


@pytest.mark.usefixtures("without_shrinking")
def test_a_sweep_catches_a_dropped_write_and_passes_the_same_system_without_the_defect():
    dropping = score(Cell("single", "gcounter", defect=Defect("drop", "few", "start")))
    assert (dropping.colour, dropping.wrong, dropping.struck) == ("red", "", 1)
    plain = score(Cell("single", "gcounter"))
    assert (plain.colour, plain.wrong, plain.struck) == ("green", "", 0)
