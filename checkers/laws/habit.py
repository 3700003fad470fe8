"""Which of the offered requests a replica takes in a long run.

Requests that are spread evenly over a long text, or over many keys, seldom conflict.  So most habits stay in one spot.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from checkers.laws.dice import Dice

Manner = Literal["any", "first", "second", "middle", "last", "front", "back", "same", "next", "near"]
"""In a text, "next" types a word, "same" types it backward, and "middle" halves one gap again and again."""
MANNERS_IN_A_MIX: tuple[Manner, ...] = (
    *("front", "front", "front", "front", "back", "back", "back"),
    *("any", "any", "first", "last", "same", "next", "near"),
)
MANNERS_IN_A_BURST: tuple[Manner, ...] = ("any", "first", "second", "middle", "last", "same", "next")
WEIGHTS_IN_A_BURST = (0, 1, 20)
"""So far apart that one action usually takes most of the burst, or all of it."""
NEAR_AN_END = (0, 0, 1, 1, 2)


class Habit:
    """How requests are chosen: each action has a weight, and a manner to choose among its requests.

    Both are drawn when a replica first offers the action.  Most actions share one manner, so that they meet.
    """

    def __init__(self, dice: Dice, weights: Sequence[int], manners: Sequence[Manner]) -> None:
        self._dice = dice
        self._possible_weights = weights
        self._possible_manners = manners
        self._usual_manner = dice.pick(manners)
        self._weights: dict[str, int] = {}
        self._manners: dict[str, Manner] = {}

    def action(self, offered: list[str]) -> str:
        bag = []
        for action in offered:
            if action not in self._weights:
                self._meet(action)
            bag += [action] * self._weights[action]
        return self._dice.pick(bag or offered)

    def _meet(self, action: str) -> None:
        dice = self._dice
        self._weights[action] = dice.pick(self._possible_weights)
        self._manners[action] = self._usual_manner if dice.chance(0.7) else dice.pick(self._possible_manners)

    def place(self, action: str, count: int, last: int | None) -> int:
        """Choose one of `count` requests.  `last` was the place of the replica's last request."""
        dice = self._dice
        if last is None:
            last = dice.below(count)
        match self._manners[action]:
            case "any":
                return dice.below(count)
            case "first":
                return 0
            case "second":
                return 1
            case "middle":
                return count // 2
            case "last":
                return count - 1
            case "front":
                return dice.pick(NEAR_AN_END)
            case "back":
                return count - 1 - dice.pick(NEAR_AN_END)
            case "same":
                return last
            case "next":
                return last + 1
            case "near":
                return last + dice.between(-1, 1)
