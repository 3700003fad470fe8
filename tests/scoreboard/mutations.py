"""Draws small changes of the mesh's core, and keeps those that its unit tests notice.

A change that no test notices may be no bug at all.  The result is in mutations.toml, so that each commit is measured
with the same bugs.  `make scoreboard ARGS="--draw SEED"` draws new held-out ones, which is due when the search has been
tuned with a look at them.  With `--against COMMIT`, the new ones also apply to that commit.
"""

from __future__ import annotations

import ast
import copy
import json
import os
import subprocess
import sys
import tomllib
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest

from harness.support.progress import progress

from .checkout import linked_copy, replace_in, unpack

FILE = Path(__file__).with_name("mutations.toml")
HELD_OUT_COUNT = 50
CORE = (
    "node.py", "admission.py", "convergence.py", "output_commit.py", "partition.py",
    "crdt/*.py", "discovery/*.py", "gossip/*.py", "ledger/*.py", "peer_registry/*.py", "quorum/*.py", "security/*.py",
    "topology/*.py",
)  # fmt: skip
NO_UNIT_TESTS = ("process", "transport", "telemetry", "test_discovery_manual.py", "test_mesh_against_model.py")
TESTS_S = 60
OTHER_OPERATOR = {
    ast.Lt: ast.LtE, ast.LtE: ast.Lt, ast.Gt: ast.GtE, ast.GtE: ast.Gt, ast.Eq: ast.NotEq, ast.NotEq: ast.Eq,
    ast.In: ast.NotIn, ast.NotIn: ast.In, ast.Add: ast.Sub, ast.Sub: ast.Add, ast.And: ast.Or, ast.Or: ast.And,
}  # fmt: skip
OTHER_FUNCTION = {"min": "max", "max": "min", "any": "all", "all": "any"}


class Mutation(NamedTuple):
    """`old` has so many whole lines that it occurs once in `file`."""

    file: str
    old: str
    new: str


def mutations_of(file: str, source: str) -> Iterator[Mutation]:
    functions = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)]
    nodes = dict.fromkeys(node for function in functions for line in function.body for node in ast.walk(line))
    lines = source.splitlines(keepends=True)
    for node in nodes:
        for part, text in _changes(node):
            first, last = part.lineno - 1, part.end_lineno - 1
            before = lines[first].encode()[: part.col_offset].decode()
            after = lines[last].encode()[part.end_col_offset :].decode()
            old, new = "".join(lines[first : last + 1]), before + text + after
            while source.count(old) > 1:
                first -= 1
                old, new = lines[first] + old, lines[first] + new
            yield Mutation(file, old, new)


def _changes(node: ast.AST) -> Iterator[tuple[ast.expr | ast.stmt, str]]:
    """Yield a part of the code, and the text for its place."""
    changed = copy.copy(node)
    match node:
        case ast.Compare(ops=[operator]) if type(operator) in OTHER_OPERATOR:
            changed.ops = [OTHER_OPERATOR[type(operator)]()]
            yield node, ast.unparse(changed)
        case ast.BinOp(op=operator) | ast.BoolOp(op=operator) if type(operator) in OTHER_OPERATOR:
            changed.op = OTHER_OPERATOR[type(operator)]()
            yield node, f"({ast.unparse(changed)})"
        case ast.If(test=test):
            yield test, "False"
        case ast.Call(func=ast.Name(id=name)) if name in OTHER_FUNCTION:
            yield node.func, OTHER_FUNCTION[name]
        case ast.Constant(value=bool(value)):
            yield node, str(not value)
        case ast.Constant(value=int(value)):
            yield node, str(value + 1)
        case ast.Expr(value=ast.Call()) | ast.AugAssign() | ast.Delete() | ast.Assign(targets=[ast.Subscript()]):
            yield node, "pass"


def stored() -> dict[str, dict[str, Mutation]]:
    """The mutations of mutations.toml, by their half and their name."""
    halves = tomllib.loads(FILE.read_text())
    return {half: {name: Mutation(**table) for name, table in tables.items()} for half, tables in halves.items()}


def draw(seed: int, jobs: int, revisions: Sequence[str]) -> None:
    """Replace the held-out mutations by new ones that apply to all `revisions`.

    The last revision's tests must notice the new ones.  The former mutations that apply to it become tuning ones.
    """
    former = {name: mutation for half in stored().values() for name, mutation in half.items()}
    with TemporaryDirectory() as scratch, ThreadPoolExecutor(jobs) as pool:
        checkouts = [unpack(one, Path(scratch, str(place)), paths=()) for place, one in enumerate(revisions)]
        usable = pool.map(partial(can_be_imported, checkouts[-1]), former.values())
        tuning = {name: former[name] for name, is_usable in zip(former, usable, strict=True) if is_usable}
        candidates = new_candidates(checkouts, former.values())
        Random(seed).shuffle(candidates)
        answers = zip(candidates, pool.map(partial(_is_a_bug, checkouts), candidates), strict=True)
        bugs = (mutation for mutation, is_a_bug in answers if is_a_bug)
        try:
            drawn = list(progress(islice(bugs, HELD_OUT_COUNT), total=HELD_OUT_COUNT, what="mutations"))
        finally:
            pool.shutdown(cancel_futures=True)
    # The store keeps each try under the mutation's name, so a number is never used again.
    first_number = 1 + max((int(name.rpartition("-")[2]) for name in former), default=-1)
    held_out = {f"{Path(one.file).stem}-{number}": one for number, one in enumerate(drawn, first_number)}
    lines = [f"# Drawn by mutations.py, last with seed {seed}.  Tune the search without a look at the held-out ones."]
    for half, mutations in (("tuning", tuning), ("held-out", held_out)):
        for name, mutation in mutations.items():
            lines += ["", f"[{half}.{name}]"]
            lines += [f"{key} = {json.dumps(text)}" for key, text in mutation._asdict().items()]
    FILE.write_text("\n".join(lines) + "\n")


def new_candidates(checkouts: Sequence[Path], known: Iterable[Mutation]) -> list[Mutation]:
    """The mutations of the core that all checkouts have, without the `known` ones."""
    *others, last = map(_candidates, checkouts)
    common = set(last).intersection(*others).difference(known)
    return [mutation for mutation in dict.fromkeys(last) if mutation in common]


def _candidates(checkout: Path) -> list[Mutation]:
    candidates = []
    for pattern in CORE:
        for path in sorted(checkout.glob(f"knhk_mesh/{pattern}")):
            candidates += mutations_of(str(path.relative_to(checkout)), path.read_text())
    return candidates


def _is_a_bug(checkouts: Sequence[Path], mutation: Mutation) -> bool:
    """A mesh that cannot be imported, or that never ends, is no bug to search for."""
    return all(can_be_imported(checkout, mutation) for checkout in checkouts) and _is_noticed(checkouts[-1], mutation)


def can_be_imported(checkout: Path, mutation: Mutation) -> bool:
    """Whether the mutation applies to `checkout`, and the mesh's node can be imported afterwards."""
    file = checkout / mutation.file
    if not file.is_file() or file.read_text().count(mutation.old) != 1:
        return False
    return _exit_code(checkout, mutation, ["-c", "import knhk_mesh.node"]) == 0


def _is_noticed(checkout: Path, mutation: Mutation) -> bool:
    arguments = ["tests/planted_bugs/launch.py", "nothing", "pytest", "-x", "--part", "quick"]
    arguments += _unit_tests(checkout, Path(mutation.file))
    return _exit_code(checkout, mutation, arguments) == pytest.ExitCode.TESTS_FAILED


def _exit_code(checkout: Path, mutation: Mutation, arguments: Sequence[str]) -> int | None:
    """Run Python in a mutated copy of `checkout`.  None if it does not end in time."""
    with TemporaryDirectory() as scratch:
        folder = linked_copy(checkout, Path(scratch, "checkout"))
        replace_in(folder / mutation.file, [(mutation.old, mutation.new)])
        environment = os.environ | {"PYTHONPATH": f"{folder}{os.pathsep}{folder / 'api'}"}
        command = [sys.executable, *arguments]
        try:
            return subprocess.run(command, cwd=folder, env=environment, capture_output=True, timeout=TESTS_S).returncode
        except subprocess.TimeoutExpired:
            return None


def _unit_tests(checkout: Path, module: Path) -> list[str]:
    """Return the tests of the module's folder, and then the others that import it."""
    name = ".".join(module.with_suffix("").parts)
    paths = sorted(checkout.glob("tests/knhk_mesh/**/test_*.py"))
    paths = [path for path in paths if set(NO_UNIT_TESTS).isdisjoint(path.parts)]
    near = [path for path in paths if path.parent == checkout / "tests" / module.parent]
    importing = [path for path in paths if path not in near and f"from {name} " in path.read_text()]
    return [str(path.relative_to(checkout)) for path in (*near, *importing)]
