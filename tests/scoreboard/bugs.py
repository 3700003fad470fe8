"""The planted bugs, and how each gets into a try.  They come from this checkout, whichever commit is measured."""

from __future__ import annotations

import re
import runpy
import shutil
import tomllib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness.embedded_mesh.places import embedded_campaigns
from harness.support.places import ROOT
from knhk_dev.mutants import read_bugs

from . import mutations
from .checkout import replace_in

EXAMPLES = ROOT / "docs" / "examples"
CHAIN = ROOT / "tests" / "scoreboard" / "chain"
PLANTED = Path("tests", "planted_bugs")
SMALL_EXAMPLES = ("async-set", "causal-store", "gossip-log", "queue", "quorum-register", "unique-ids")
SWEEP = ["-m", "harness", "sweep"]


class Bug(NamedTuple):
    """`plant` changes a copy of the harness, and returns Python's arguments for a sweep of the faulty subject."""

    subject: str
    name: str
    plant: Callable[[Path], list[str]]

    @property
    def full_name(self) -> str:
        return f"{self.subject}/{self.name}"


def all_bugs() -> Iterator[Bug]:
    for name, table in tomllib.loads((EXAMPLES / "raft" / "bugs.toml").read_text()).items():
        yield Bug("raft", name, partial(_in_raft, table["replace"]))
    for file in sorted(EXAMPLES.glob("hotstuff/bug-*.toml")):
        yield Bug("hotstuff", file.stem.removeprefix("bug-"), partial(_by_file, file))
    for name in tomllib.loads((EXAMPLES / "zab" / "bugs.toml").read_text()):
        yield Bug("zab", name, partial(_in_zab, name))
    for name in runpy.run_path(str(CHAIN / "chain.py"))["BUGS"]:
        yield Bug("chain", name, partial(_in_chain, name))
    for example in SMALL_EXAMPLES:
        for file in sorted(EXAMPLES.glob(f"{example}/*.toml")):
            if file.name != "subject.toml":
                yield Bug("small", f"{example}-{file.stem}", partial(_by_file, file))
    for half, drawn in mutations.stored().items():
        for name, mutation in drawn.items():
            yield Bug(half, name, partial(_mutated, mutation))
    for planted in read_bugs(ROOT / PLANTED):
        needs_public_mesh = Path(planted.where).stem in embedded_campaigns()
        if planted.path and not needs_public_mesh and (ROOT / PLANTED / f"{planted.name}.py").is_file():
            yield Bug("mesh", planted.name, partial(_in_mesh, planted.name))


def _by_file(file: Path, _checkout: Path) -> list[str]:
    return [*SWEEP, "--subject", str(file)]


def _in_raft(changes: list[list[str]], checkout: Path) -> list[str]:
    """The invariants are left out, because most subjects have none."""
    folder = shutil.copytree(EXAMPLES / "raft", checkout / "subject")
    replace_in(folder / "raft.py", changes)
    file = folder / "subject.toml"
    file.write_text(re.sub(r"(?ms)^invariants = \[.*?\]", "", file.read_text()))
    return _by_file(file, checkout)


def _in_zab(name: str, checkout: Path) -> list[str]:
    file = shutil.copytree(EXAMPLES / "zab", checkout / "subject") / "subject.toml"
    file.write_text(f'{file.read_text()}options = {{ bug = "{name}" }}\n')
    return _by_file(file, checkout)


def chain_with(bug: str, folder: Path) -> Path:
    """Copy the chain store to the new `folder`, and return its subject file."""
    file = shutil.copytree(CHAIN, folder) / "subject.toml"
    replace_in(file, [('"correct"', f'"{bug}"')])
    return file


def _in_chain(name: str, checkout: Path) -> list[str]:
    return _by_file(chain_with(name, checkout / "subject"), checkout)


def _mutated(mutation: mutations.Mutation, checkout: Path) -> list[str]:
    replace_in(checkout / mutation.file, [(mutation.old, mutation.new)])
    return SWEEP


def _in_mesh(name: str, checkout: Path) -> list[str]:
    folder = shutil.copytree(ROOT / PLANTED, checkout / PLANTED)
    return [str(folder / "launch.py"), name, "harness", "sweep"]
