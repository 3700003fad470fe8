"""Samples how many rounds a healthy mesh needs to spread news, by the synchronous model of epidemic gossip.

In each round, every node chooses `fanout` other nodes at random.  With "push", a node that has the news gives it to the
chosen nodes.  With "pull", a node without the news gets it from the chosen nodes that have it.  "push-pull" does both
(Demers et al., "Epidemic algorithms for replicated database maintenance", PODC 1987).  At first, one correct node has
the news.  The model counts the rounds until every correct node has it.

`loss` is the probability that one message is lost.  A push needs `messages_push` messages, a pull needs
`messages_pull`, and all of them must arrive.  `silent` is the share of nodes that neither send nor answer.  Other nodes
still choose them, but silent nodes do not need to get the news.

KNHK's telemetry schema, to which the specification refers, allows log2(n) + 3 rounds.  That is two to five times the
sampled number, with one message for a push and two for a pull: request and answer.  A broken sampler would pass this
bound, so it is only reported.
"""

from __future__ import annotations

import math
from functools import lru_cache


def specification_rounds(nodes: int) -> float:
    """Return the specification's upper bound for the rounds until all nodes have the news: log2(n) + 3."""
    return math.log2(nodes) + 3


def default_trials(nodes: int) -> int:
    """Return the usual number of trials for a sample: 20,000 for small meshes, 500 for a thousand nodes.

    They take less than a second.
    """
    return max(500, min(20_000, 400_000 // nodes))


@lru_cache(maxsize=256)
def rounds_quantile(
    *,
    nodes: int,
    fanout: int,
    loss: float = 0.0,
    silent: float = 0.0,
    mode: str = "push-pull",
    quantile: float = 0.999,
    trials: int | None = None,
    messages_push: int = 1,
    messages_pull: int = 1,
    seed: int = 0,
) -> int:
    """Return after how many rounds of gossip all correct nodes have the news, in at least `quantile` of the trials.

    If fewer than one in `trials` may take longer, this is the largest number of rounds in the sample.
    """
    if not 0 <= quantile <= 1:
        raise ValueError("quantile: in 0 .. 1")
    if loss == silent == 0 and fanout == nodes - 1 > 0 and mode == "push-pull":
        return 1  # the first node pushes to all others
    import numpy as np  # takes as long as a short run

    from harness.observers.mesh.rounds_sampler import rounds_sample

    sample = rounds_sample(
        nodes=nodes,
        fanout=fanout,
        loss=loss,
        silent=silent,
        mode=mode,
        trials=default_trials(nodes) if trials is None else trials,
        messages_push=messages_push,
        messages_pull=messages_pull,
        seed=seed,
    )
    return int(np.quantile(sample, quantile, method="inverted_cdf"))
