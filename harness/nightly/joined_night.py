"""Makes one nightly run of those of its shards."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from harness.nightly.night import coverage_parts
from harness.nightly.record import MachineLoad, Night, Part
from harness.outcome.ledger import Ledger
from harness.outcome.words import accepted_lines
from harness.search.scheduling.shard import Shard
from harness.search.summary.coverage import Coverage


def joined_night(shards: Sequence[tuple[Shard, Night]], ledger: Ledger, coverage: Coverage, *, name: str) -> Night:
    """The figures are those of the first shard.  It has the acceptance test, and a trend needs one machine."""
    nights = [night for _, night in shards]
    seen_in = {failure: place for night in nights for failure, place in night.seen_in.items()}
    untested = {failure: place for night in nights for failure, place in night.untested.items()}
    loads = [night.load for night in nights if night.load is not None]
    return replace(
        nights[0],
        name=name,
        next_seed=max(night.next_seed for night in nights),
        next_listed_seeds=_next_listed_seeds(nights),
        failures=sorted(seen_in),
        seen_in=seen_in,
        untested={failure: place for failure, place in untested.items() if failure not in seen_in},
        not_fixed=sorted({failure for night in nights for failure in night.not_fixed}.difference(seen_in)),
        now_accepted=sorted({failure for night in nights for failure in night.now_accepted}.difference(seen_in)),
        parts=[*coverage_parts(coverage, ledger), *_parts_of(shards)],
        load=MachineLoad(
            real_runs=sum(load.real_runs for load in loads),
            full_runs=sum(load.full_runs for load in loads),
            beside_simulator=max((load.beside_simulator for load in loads), default=0.0),
        ),
        runs=ledger.runs,
        returned=[bug for night in nights for bug in night.returned],
        accepted=accepted_lines(ledger),
    )


def _next_listed_seeds(nights: Sequence[Night]) -> dict[str, int]:
    """Go on where the slowest shard has stopped, so that no case is left out."""
    seeds: dict[str, int] = {}
    for night in nights:
        for backend, seed in night.next_listed_seeds.items():
            seeds[backend] = min(seed, seeds.get(backend, seed))
    return seeds


def _parts_of(shards: Sequence[tuple[Shard, Night]]) -> Iterator[Part]:
    """Yield what the first shard has done, and what has failed in any other.  The coverage counts the others' runs."""
    for index, (shard, night) in enumerate(shards):
        for part in night.parts:
            is_about_work = part.name != "tested" and (part.ok is not None or part.said.startswith("left out"))
            if is_about_work and (index == 0 or part.ok is False):
                yield replace(part, name=f"{part.name}, shard {shard}") if shard.label else part
