"""Measures the laws on one counter, in this process and behind JSON lines.

Run as a module, this file is that program.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from typing import Any

from checkers.laws.dice import Dice
from checkers.laws.replica import Replica
from checkers.laws.runs import short_runs
from checkers.laws.search import REPLICAS, STEPS, Search, options_of
from checkers.laws.swarm import batch
from harness.api.law_program import Program, Running
from harness.support.places import ROOT

BATCHES = 16


class Counter(Replica):
    def __init__(self, me: int) -> None:
        super().__init__(me)
        self.counts: dict[str, int] = {}

    def requests(self, fresh: int) -> list[Any]:
        return [["add", 1], ["add", 2]]

    def do(self, request: Any) -> dict[str, int]:
        name = str(self.me)
        self.counts[name] = self.counts.get(name, 0) + request[1]
        return {name: self.counts[name]}

    def hear(self, message: dict[str, int]) -> None:
        for name, count in message.items():
            self.counts[name] = max(count, self.counts.get(name, 0))

    def tell(self) -> dict[str, int]:
        return dict(self.counts)

    def value(self) -> int:
        return sum(self.counts.values())


def bench() -> Iterator[str]:
    yield f"the short runs of a counter, in this process: {_short_speed(Counter)}"
    yield f"its long runs: {_long_speed(Counter)}"
    with Running(Program([sys.executable, "-m", __name__], cwd=ROOT)) as kind:
        yield f"the same runs and the same counter, in a program: {_short_speed(kind)}"
        yield f"its long runs: {_long_speed(kind)}"


def _short_speed(kind: type[Replica]) -> str:
    began = time.perf_counter()
    runs = short_runs(kind)
    return f"{runs / (time.perf_counter() - began):,.0f} runs/s, {runs:,} runs"


def _long_speed(kind: type[Replica]) -> str:
    search = Search(kind, options_of(None, REPLICAS, STEPS, {}), sends_messages=True)
    began = time.perf_counter()
    for number in range(1, BATCHES + 1):
        for run in batch(search, Dice(number), number):
            run()
    steps = search.tally.steps
    return f"{steps / (time.perf_counter() - began):,.0f} steps/s, {steps:,} steps"


def _serve() -> None:
    replicas: dict[int, Counter] = {}
    for line in sys.stdin:
        call = json.loads(line)
        result: Any = None
        if call["method"] == "about":
            result = {}
        elif call["method"] == "new":
            replicas[call["me"]] = Counter(call["me"])
        else:
            arguments = [call["argument"]] if "argument" in call else []
            result = getattr(replicas[call["me"]], call["method"])(*arguments)
        print(json.dumps({"id": call["id"], "result": result}), flush=True)


if __name__ == "__main__":
    _serve()
