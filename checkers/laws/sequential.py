"""Runs without concurrent updates.  They are cheap, and many reported bugs need no more."""

from __future__ import annotations

from checkers.laws.dice import Dice
from checkers.laws.drawn import hear_all
from checkers.laws.habit import MANNERS_IN_A_BURST, MANNERS_IN_A_MIX, WEIGHTS_IN_A_BURST, Habit
from checkers.laws.moves import Player
from checkers.laws.search import Search

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
GROWTH_CHANCE = 1 / 3
GROWTH = (10, 20, 20, 36, 70)
"""A library may keep a value in another structure from 8, 16, 32 or 64 items on."""
RESTART_CHANCE = 0.02
LATE_READERS = 6


def lone_run(search: Search, dice: Dice, requests: int) -> None:
    """One replica hears nothing until the end.  A meaning knows most about such a replica, also about its undo."""
    with search.run(2) as mesh:
        at = mesh.members[0]
        player = Player(mesh, dice, Habit(dice, WEIGHTS_IN_A_BURST, MANNERS_IN_A_BURST))
        if dice.chance(GROWTH_CHANCE):
            for _ in range(dice.pick(GROWTH)):
                player.request(at)
        player.habit = Habit(dice, (1, 2), MANNERS_IN_A_MIX)
        for _ in range(requests):
            if dice.chance(RESTART_CHANCE):
                player.restart(at)
            player.request(at)
        for action in ("undo", "redo"):  # random requests seldom reach the bottom of these stacks
            for _ in range(requests if action in search.tally.actions else 0):
                player.request_action(at, action)
        mesh.settle()


def run_with_late_readers(search: Search, dice: Dice) -> None:
    """Two writers hear each other at once, so each update needs the one before.  Readers hear them in any order."""
    with search.run(2) as mesh:
        player = Player(mesh, dice, Habit(dice, WEIGHTS_IN_A_BURST, MANNERS_IN_A_BURST))
        for _ in range(dice.between(4, 8)):
            at = dice.pick(mesh.members)
            player.request(at)
            player.broadcast(at)
        for _ in range(LATE_READERS):
            hear_all(mesh, mesh.join(), dice.shuffled(mesh.messages))
        mesh.settle()
