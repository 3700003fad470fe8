"""The part of a nightly run that tests the public `Mesh`, with its real transports and its journal.

It is a sweep of its own, because it has another subject (`harness.embedded_mesh`).  The power losses come first, once
and on processes.  The other campaigns share the rest of the time in the simulator.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.embedded_mesh.places import SUBJECT, backend_of, embedded_campaigns
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.nightly.record import Part
from harness.plan.campaign import read_campaign
from harness.run.target import where_to
from harness.search.known_bugs.known_failures import Findings, KnownFailures
from harness.search.known_bugs.replay_stored import replay_stored
from harness.search.timed_sweep import SweepOptions, for_option

PUBLIC_MESH = "the public Mesh"
SHARE = 0.15
NIGHT_S_MIN = 240.0
"""A shorter nightly run needs all its time for the claims of the reference mesh."""


class PublicSweep(NamedTuple):
    """`left_out` has a part for each campaign that cannot run."""

    options: SweepOptions
    seconds: float
    left_out: list[Part]


def plan_public_sweep(night_s: float, backends: Sequence[str], jobs: int | None) -> PublicSweep:
    """Return the campaigns that can run on these backends, and their time."""
    if night_s < NIGHT_S_MIN:
        said = f"left out for lack of time: it needs {for_option(NIGHT_S_MIN)}"
        return PublicSweep(SweepOptions([]), 0.0, [Part(PUBLIC_MESH, None, said)])
    simulated, real, left_out = [], [], []
    for name, path in embedded_campaigns().items():
        campaign, where = read_campaign(path), where_to(backend_of(path), SUBJECT)
        if where.backend not in backends:
            obstacle = f"it runs on the backend {where.backend}"
        else:
            obstacle = BACKENDS[where.backend].setup_obstacle(where.subject) or ""
        obstacle = obstacle or "; ".join(campaign_obstacles(campaign, where, source=path.name))
        if obstacle:
            left_out.append(Part(f"{PUBLIC_MESH}, {name}", None, f"left out: {obstacle}"))
        elif has_virtual_time(where.backend):
            simulated.append((campaign, where))
        else:
            real.append((campaign, where))
    options = SweepOptions(simulated, jobs, one_run_first=real) if simulated else SweepOptions(real, jobs)
    return PublicSweep(options, SHARE * night_s, left_out)


def repeat_public_failures(known: KnownFailures, stores: Sequence[Path]) -> Findings:
    """Repeat the open failures that `stores` have of the public `Mesh`.  `known` gets those that stay open."""
    public = KnownFailures(
        known.project, SUBJECT, known.store, known.ledger, known.coverage, known.until, takes_over=True
    )
    findings = replay_stored(public, stores)
    known.reproduced += public.reproduced
    known.untested += public.untested
    return replace(findings, name=f"{findings.name} of {PUBLIC_MESH}")
