"""Sweep generated subjects whose right results are known, and name each wrong result."""

from __future__ import annotations

import argparse
import compileall
import json
import os
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, as_completed
from fnmatch import fnmatchcase
from multiprocessing import get_context
from pathlib import Path
from unittest.mock import patch

from harness.shrink import smallest
from verdicts.cell import Cell
from verdicts.commits.command import play_sequences
from verdicts.expectations import expectation_of
from verdicts.matrix import CELLS, all_cells, chosen_cells, usual_cells
from verdicts.project import PROGRAM, write_project
from verdicts.scores import Score, known_reason, runs_for, score


def build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="make verdicts ARGS=", description=__doc__)
    parser.add_argument("names", nargs="*", help="any cells by name, or chosen cells by a pattern such as '*/lock/*'")
    parser.add_argument("--cells", type=int, metavar="N", help="only so many")
    parser.add_argument("--seed", type=int, help="draw the cells, in place of those in cells.txt")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="cells at once")
    parser.add_argument("--patience", type=int, default=1, metavar="N", help="give each sweep N times as many runs")
    parser.add_argument("--no-shrinking", action="store_true", help="do not shrink failures; no score depends on that")
    parser.add_argument("--results", type=Path, metavar="FILE", help="keep JSON lines there, and skip the cells it has")
    parser.add_argument("--list", action="store_true", help="only print the cells, with their right results")
    parser.add_argument("--write", type=Path, metavar="FOLDER", help="only write one cell there, as a project")
    parser.add_argument(
        "--sequences", type=int, metavar="N", help="play N sequences of commits instead, from --seed on"
    )
    return parser


def cells_named(names: list[str], chosen: list[Cell]) -> list[Cell]:
    """Raises LookupError."""
    by_name = {cell.name: cell for cell in all_cells()}
    cells = []
    for name in names:
        found = [by_name[name]] if name in by_name else [cell for cell in chosen if fnmatchcase(cell.name, name)]
        if not found:
            raise LookupError(f"no cell matches {name!r}; --list prints the names")
        cells += found
    return list(dict.fromkeys(cells)) or chosen


def scores_of(cells: list[Cell], jobs: int, patience: int) -> Iterator[Score]:
    """Yield the score of each cell as soon as its sweep ends.

    The cells with the most runs begin first.  Such a cell can take ten minutes, and if it began last,
    the other workers would be idle for that time.
    """
    longest_first = sorted(cells, key=lambda cell: runs_for(cell, expectation_of(cell).subject), reverse=True)
    compileall.compile_dir(PROGRAM, quiet=1)  # otherwise each start of each node would compile its copy
    pool = ProcessPoolExecutor(jobs, get_context("fork"))
    try:
        sweeps = [pool.submit(score, cell, patience) for cell in longest_first]
        for finished in as_completed(sweeps):
            yield finished.result()
    finally:
        pool.shutdown(cancel_futures=True)


def run(cells: list[Cell], options: argparse.Namespace) -> list[Score]:
    scores = {}
    if options.results is not None and options.results.exists():
        earlier = [Score(**json.loads(line)) for line in options.results.read_text().splitlines()]
        names = {cell.name for cell in cells}
        scores = {result.cell: result for result in earlier if result.cell in names}
    for result in scores_of([cell for cell in cells if cell.name not in scores], options.jobs, options.patience):
        scores[result.cell] = result
        mark = "WRONG " if result.wrong else ""
        effort = f"{len(result.campaigns)} runs, {result.seconds} s"
        print(f"[{len(scores)}/{len(cells)}] {result.cell}: {mark}{result.colour} ({effort})", flush=True)
        if options.results is not None:
            with options.results.open("a") as file:
                print(json.dumps(result._asdict()), file=file)
    return list(scores.values())


def report(scores: list[Score]) -> int:
    """Print the wrong cells and the totals.  Return the exit code."""
    totals, new = [], 0
    for colour in ("green", "red", "unknown"):
        wrong = sorted(result for result in scores if result.wrong == colour)
        totals.append(f"wrong {colour}s: {len(wrong)}")
        if wrong:
            print(f"\nwrong {colour}s")
        for result in wrong:
            print(f"  {result.cell}\n    {result.subject}, because {result.promise}\n    {result.detail}")
            if reason := known_reason(result.cell, colour):
                print(f"    known: {reason}")
            else:
                new += 1
    broken = sum(result.subject == "broken" for result in scores)
    print(f"\ncells: {len(scores)}, of which {broken} are broken; {'; '.join(totals)}; not in known.toml: {new}")
    return 1 if new else 0


def main(arguments: list[str]) -> int:
    parser = build_parser()
    options = parser.parse_args(arguments)
    if min(1 if options.cells is None else options.cells, options.jobs, options.patience) < 1:
        parser.error("--cells, --jobs and --patience must be at least 1")
    if options.sequences is not None:
        first = options.seed or 0
        return play_sequences(range(first, first + options.sequences), options.jobs)
    drawn = options.seed is not None
    chosen = chosen_cells(options.cells or CELLS, options.seed) if drawn else usual_cells()[: options.cells]
    try:
        cells = cells_named(options.names, chosen)
    except LookupError as error:
        parser.error(str(error))
    if options.list:
        for cell in cells:
            subject, reason = expectation_of(cell)
            print(f"{cell.name}: {subject}, because {reason}")
        return 0
    if options.write is not None:
        if len(cells) > 1:
            parser.error(f"--write takes one cell, and not {len(cells)}")
        write_project(cells[0], options.write, {})
        print(f"cd {options.write} && knhk sweep --runs 300 --until-caught")
        return 0
    if options.no_shrinking:
        patch.object(smallest, "_shrink_in_simulator", lambda *_: None).start()  # the forked workers inherit this
    return report(run(cells, options))
