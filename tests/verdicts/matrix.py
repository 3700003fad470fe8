"""All cells, and choices among them in which each pair of values occurs.

The usual choice stands in a file, so that a new symptom or variation changes no other cell, and scores can be compared.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import combinations, islice, product, zip_longest
from pathlib import Path
from random import Random

from verdicts.cell import MAY_BE_FRESH, SYSTEMS, Cell, Defect
from verdicts.expectations import expectation_of
from verdicts.program.defects import ONSETS, SCOPES, SYMPTOMS
from verdicts.program.machines import actions_of
from verdicts.variations import VARIATIONS

USUAL = Path(__file__).with_name("cells.txt")
CELLS = 540
"""Of a choice that a seed draws."""
CANDIDATES = 400
"""Each next cell is the best of so many drawn ones."""

Pair = tuple[str, str]


def _subjects() -> Iterator[Cell]:
    for name, system in SYSTEMS.items():
        for type_name in system.types:
            yield Cell(name, type_name)
            if system.is_linearizable and type_name in MAY_BE_FRESH:
                yield Cell(name, type_name, is_fresh=True)


def _defects(type_name: str) -> Iterator[Defect]:
    for symptom, scope, onset in product(SYMPTOMS, SCOPES, ONSETS):
        for action in actions_of(type_name) if scope == "action" else [""]:
            yield Defect(symptom, scope, onset, action)


@cache
def all_cells() -> list[Cell]:
    cells = []
    for subject in _subjects():
        cells += [subject._replace(variation=variation) for variation in VARIATIONS]
        cells += [subject._replace(defect=defect) for defect in _defects(subject.type)]
    return [cell for cell in cells if expectation_of(cell).subject != "no cell"]


def pairs_of(cell: Cell) -> frozenset[Pair]:
    """A variation does not touch the type, so it is paired only with the system."""
    system, type_name = f"system {cell.system}", f"type {cell.type} {cell.is_fresh}"
    if cell.defect is None:
        return frozenset({(system, cell.variation), (type_name, "without a defect")})
    symptom, scope, onset, action = cell.defect
    pairs = set(combinations((system, type_name, f"symptom {symptom}", f"scope {scope}", f"onset {onset}"), 2))
    if action:
        pairs.add((cell.type, action))
    return frozenset(pairs)


def usual_cells() -> list[Cell]:
    """Return the cells of the file, and then further ones for the pairs that these lack."""
    by_name = {cell.name: cell for cell in all_cells()}
    listed = [by_name[name] for name in USUAL.read_text().split() if name in by_name]
    cells = Random(0).sample(all_cells(), len(all_cells()))
    return listed + _covering(cells, covered=set().union(*map(pairs_of, listed)))


def chosen_cells(count: int = CELLS, seed: int = 0) -> list[Cell]:
    """Cover each pair, and then draw cells with a defect.  A smaller `count` gives a sample of the same CELLS cells."""
    random = Random(seed)
    cells = random.sample(all_cells(), len(all_cells()))
    covering = _covering(cells, covered=set())
    taken = set(covering)
    further = _types_in_turn([cell for cell in cells if cell.defect is not None and cell not in taken])
    room = max(0, CELLS - len(covering))
    matrix = covering + further[:room]
    random.shuffle(matrix)
    return (matrix + further[room:])[:count]


def _types_in_turn(cells: list[Cell]) -> list[Cell]:
    """Otherwise the types with many actions, and those that more systems serve, would get most cells."""
    by_type: dict[str, list[Cell]] = {}
    for cell in cells:
        by_type.setdefault(cell.type, []).append(cell)
    return [cell for turn in zip_longest(*by_type.values()) for cell in turn if cell is not None]


def _covering(cells: list[Cell], *, covered: set[Pair]) -> list[Cell]:
    pairs = {cell: pairs_of(cell) for cell in cells}
    missing: set[Pair] = set().union(*pairs.values()) - covered
    useful = (cell for cell in cells if not missing.isdisjoint(pairs[cell]))
    candidates: list[Cell] = []
    chosen = []
    while missing:
        candidates += islice(useful, CANDIDATES - len(candidates))
        best = max(candidates, key=lambda cell: len(pairs[cell] & missing))
        chosen.append(best)
        missing -= pairs[best]
        candidates = [cell for cell in candidates if not missing.isdisjoint(pairs[cell])]
    return chosen
