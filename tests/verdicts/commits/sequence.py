"""Draws the commits of one sequence, runs a command of CI after each, and notes each wrong result."""

from __future__ import annotations

import shutil
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import NamedTuple

from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from verdicts.commits.bugs import BUGS, CAMPAIGNS, Expected, State
from verdicts.commits.checkout import Checkout, Done

COMMITS = 6
"""After the one that plants the first bug."""
OUTPUT_SHOWN = 2500


class Outcome(NamedTuple):
    """`steps` has the commits and the commands.  `wrong` is the first wrong result, which ends the sequence."""

    seed: int
    steps: list[str]
    commands: int
    wrong: str
    output: str
    seconds: float


class WrongResult(Exception):
    """The arguments are the result in words, and the command's output."""


class Sequence:
    def __init__(self, seed: int, repository: Path) -> None:
        self.random = Random(seed)
        self.checkout = Checkout(repository)
        self.state = State()
        self.steps: list[str] = []
        self.commands = 0

    def play(self) -> None:
        """Raises WrongResult."""
        self.plant()
        for _ in range(COMMITS):
            self._draw_commit()()
            self.checkout.write(self.state.planted)
            self._run_gate()

    def _draw_commit(self) -> Callable[[], None]:
        state = self.state
        weights = {
            self.plant: 3 * (len(state.planted) < 3 and not self._unknown_bugs()),
            self.keep: 3 * self._can_keep(),
            self.accept: 6 * self._can_keep(),
            self.store: 2 * (self._can_keep() and not state.stored),
            self.fix: 2 * bool(state.planted & (state.kept | state.stored)),
            self.rename: 1,
            self.move: 1 * (self.checkout.folder == "."),
            self.change_roles: 1,
            self.change_timing: 1,
        }
        return self.random.choices(list(weights), list(weights.values()))[0]

    def _unknown_bugs(self) -> set[str]:
        return self.state.planted - self.state.kept

    def _can_keep(self) -> bool:
        """With a second open bug, a failed run might be of either."""
        open_bugs = self.state.open_bugs()
        if len(open_bugs) != 1 or not open_bugs <= self._unknown_bugs():
            return False
        (name,) = open_bugs
        return not any(BUGS[other].may_show_in_test_of(BUGS[name]) for other in self.state.planted - open_bugs)

    # Commits

    def plant(self) -> None:
        absent = sorted(BUGS.keys() - self.state.planted)
        fixed = sorted(self.state.kept - self.state.planted)
        name = self.random.choice(fixed if fixed and self.random.random() < 0.5 else absent)
        self.state.planted.add(name)
        self.steps.append(f"plant {name}")
        self.checkout.write(self.state.planted)

    def store(self) -> str:
        (name,) = self.state.open_bugs()
        campaign = BUGS[name].campaigns[0]
        self.steps.append(f"find {name}")
        self._expect("red", "knhk", "sweep", campaign, "--seeds", "0-1", "--until-caught", within=self.checkout.root)
        self.state.stored.add(name)
        return name

    def keep(self, *options: str) -> str:
        self._empty_store()
        name = self.store()
        self._expect("green", "knhk", "keep", *options, within=self.checkout.root)
        self.state.kept.add(name)
        self._empty_store()
        return name

    def accept(self) -> None:
        self.state.accepted.add(self.keep("--accept", "Later."))

    def _empty_store(self) -> None:
        shutil.rmtree(self.checkout.root / "store", ignore_errors=True)
        self.state.stored.clear()

    def fix(self) -> None:
        name = self.random.choice(sorted(self.state.planted & (self.state.kept | self.state.stored)))
        self.state.planted.remove(name)
        self.state.stored.discard(name)
        self.steps.append(f"fix {name}")

    def rename(self) -> None:
        checkout = self.checkout
        new_names = {
            "name": f"{checkout.name}-2",
            "file": f"new-{checkout.file}",
            "class_name": f"{checkout.class_name}2",
            "task_name": f"{checkout.task_name}_2",
        }
        renamed = self.random.sample(sorted(new_names), self.random.randint(1, len(new_names)))
        for what in renamed:
            setattr(checkout, what, new_names[what])
        checkout.comment_lines += 3
        self.steps.append(f"rename {', '.join(renamed)}")

    def move(self) -> None:
        self.checkout.move_to(self.random.choice(["sets", "services/sets"]))
        self.steps.append(f"move to {self.checkout.folder}")

    def change_roles(self) -> None:
        roles = self.checkout.roles
        if len(roles) > 2 and self.random.random() < 0.5:
            roles.remove(self.random.choice([role for role in roles if role != "store"]))
        else:
            roles.insert(self.random.randint(0, len(roles)), f"helper{len(self.steps)}")
        self.steps.append(f"roles {', '.join(roles)}")

    def change_timing(self) -> None:
        self.checkout.delay_s += 0.005
        self.steps.append(f"delay {self.checkout.delay_s:g} s")

    # Commands

    def _run_gate(self) -> None:
        """Run one of the commands that a job of CI may have, in the project or at the root of the repository."""
        state, root = self.state, self.checkout.root
        within = self.random.choice([root, self.checkout.repository])
        project = root.relative_to(within)
        gates = ["pytest", "campaigns"]
        if state.kept:
            gates.append("corpus")
        if state.stored or (state.kept and self.random.random() < 0.15):
            gates = ["timed sweep"]
        store = [] if state.stored else ["--store", str(self.checkout.repository.parent / f"store-{self.commands}")]
        match self.random.choice(gates):
            case "pytest":
                options = ["--knhk-seeds", "1", *(f"--knhk-store={path}" for path in store[1:])]
                self._expect(state.expected(set(BUGS)), "pytest", "-x", *options, within=within)
            case "corpus":
                self._expect(state.expected(state.kept), "pytest", str(project / "corpus"), within=within)
            case "campaigns":
                files = [str(project / "campaigns" / f"{name}.toml") for name in CAMPAIGNS]
                self._expect(state.expected(set(BUGS)), "knhk", "sweep", *files, "--seeds", "2", *store, within=within)
            case "timed sweep":  # it is too short to test the claims, so the right result of a correct system is 2
                options = ["--runs", "1", "--until-caught", "--jobs", "1", *store]
                expected = state.expected(state.kept | state.stored)
                self._expect(expected, "knhk", "sweep", *options, within=within, green=(EXIT_VALID, EXIT_UNKNOWN))

    def _expect(self, expected: Expected, *command: str, within: Path, green: tuple[int, ...] = (EXIT_VALID,)) -> None:
        done = self.checkout.run(list(command), within=within)
        self.commands += 1
        place = "" if within == self.checkout.root else " at the root"
        self.steps.append(f"  {' '.join(command[:2])}{place}: exit code {done.exit_code}, expected {expected}")
        if wrong := why_wrong(expected, done, green):
            raise WrongResult(wrong, done.output)


def why_wrong(expected: Expected, done: Done, green: tuple[int, ...]) -> str:
    """Return the colour of a wrong result, or "" if the result is right."""
    is_red, is_green = done.exit_code == EXIT_INVALID, done.exit_code in green
    if not is_red and not is_green:
        return "unknown"
    if expected == "any":
        return ""
    if is_red:
        return "red" if expected == "green" else ""
    names_cover = expected == "red, or the cover is named" and "covers" in done.output
    return "" if expected == "green" or names_cover else "green"


def play(seed: int) -> Outcome:
    begun = time.monotonic()
    wrong = output = ""
    with tempfile.TemporaryDirectory(prefix="commits-") as folder:
        sequence = Sequence(seed, Path(folder, "repository"))
        try:
            sequence.play()
        except WrongResult as error:
            wrong, output = error.args
    seconds = round(time.monotonic() - begun, 1)
    return Outcome(seed, sequence.steps, sequence.commands, wrong, output[-OUTPUT_SHOWN:], seconds)
