"""The kinds of subjects, one row each.  Other code reads the fields of a row, and never asks which row it has.

`Subject.kind` chooses the row.  `harness.backends.registry` says which backend runs which kind.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, NamedTuple, get_args

from harness.plan.campaign import TAKES, Takes
from harness.plan.limits import FRAME_BYTES

Offer = Literal[
    "events", "visibility", "clock", "peers", "ticks", "failpoints", "stable", "byzantine", "telemetry", "work",
    "discovery", "members", "leader", "member-changes", "compaction", "decisions", "timestamps", "lies",
]  # fmt: skip
NO_SMALL_FRAMES = f"knhk_mesh needs frames of at least {FRAME_BYTES.ge} bytes"


class SubjectKind(NamedTuple):
    name: str
    noun: str
    """As in "etcd is an unmodified program"."""
    code: str
    """The user's code in which a mistake would be."""
    offers: tuple[Offer, ...] = get_args(Offer)
    """What its file may offer."""
    takes: tuple[Takes, ...] = TAKES
    """What the harness sends to it, unless its file says otherwise."""
    triggers: tuple[str, ...] = ("persist", "send", "accept")
    """The steps after which a fault can begin, on a backend that has triggers."""
    round_s: float = 0.5
    """The time in which it replaces a leader or spreads a write, unless its file says otherwise."""
    no_small_frames: str = ""
    """Why its frames cannot be limited, with {name} for the subject's name."""
    budgets: bool = False
    """Whether the bundled campaigns were written for it, with their transports and their budgets for costs."""
    contract: bool = True
    """Whether it has the promises of the node contract: it answers under faults, its reads never go back, it survives a
    wipe, and its exit codes have a meaning.  Other subjects claim only what their types and their files say."""
    has_adapter: bool = False
    """Whether the user's adapter starts and calls it."""
    unmodified: bool = False
    """Whether it was not written for us.  Its runs are costly, and it may not start in each cluster that we try."""
    own_clients: bool = False
    """Whether the user's code is its client.  Such a client chooses its protocol, and may dial any node."""
    in_python: bool = False
    """Whether it runs in the harness's own interpreter."""
    hosted: bool = False
    """Whether our code owns the frames, the disk and the control API of its real nodes."""
    event_loops: bool = False
    """Whether its simulated nodes run on event loops, which a plan can wake late."""
    needs_command: bool = True
    """Whether its adapter, if it has one, says how a node starts."""
    faults: tuple[str, ...] | None = None
    """The capabilities of the only faults that its protocol lets it expect.  With None, it may get any fault."""
    on_request: Mapping[str, tuple[str, ...]] = {}
    """Each word that its file may list in `tolerates`, with the capabilities that the word adds to `faults`."""
    judged_by_protocol: bool = False
    """Whether its protocol says what a run may demand of it, also in a user's campaign."""
    disks: bool = True
    """Whether a node finds its files again after a restart."""
    large_campaigns: bool = True
    """Whether the simulator runs it so fast that a sweep adds the large campaigns."""
    real_by_default: bool = False
    """Whether it runs in the simulator only if the user names that backend, because real nodes show more of it."""

    def __hash__(self) -> int:
        return hash(self.name)


REFERENCE_MESH = SubjectKind(
    "reference", "the reference mesh", "the program", no_small_frames=NO_SMALL_FRAMES, budgets=True, in_python=True
)
CONTRACT = SubjectKind(
    "contract",
    "a command",
    "the program",
    no_small_frames="{name} is a command, and small frames need a Python class",
    large_campaigns=False,
    real_by_default=True,
)
CLASS = SubjectKind(
    "class",
    "a Python class",
    "the class",
    offers=("discovery", "members", "leader", "compaction", "decisions", "timestamps"),
    triggers=("persist", "send"),
    in_python=True,
    hosted=True,
)
SERVER = SubjectKind(
    "server",
    "an unmodified program",
    "the adapter",
    offers=(
        "discovery", "members", "leader", "member-changes", "clock", "compaction", "decisions", "timestamps", "lies",
    ),
    takes=("objects", "integers"),
    triggers=(),
    round_s=1.0,
    contract=False,
    has_adapter=True,
    unmodified=True,
    own_clients=True,
    large_campaigns=False,
    real_by_default=True,
)  # fmt: skip
COMPOSE = SERVER._replace(name="compose", noun="a compose project", code="the client", needs_command=False)
ASYNCIO = SERVER._replace(
    name="asyncio",
    triggers=("persist", "send"),
    round_s=0.5,
    in_python=True,
    event_loops=True,
    large_campaigns=True,
    real_by_default=False,
)
MAELSTROM = SubjectKind(
    "maelstrom",
    "a Maelstrom program",
    "the program",
    offers=("decisions",),
    takes=("integers",),
    triggers=(),
    contract=False,
    unmodified=True,
    judged_by_protocol=True,
    disks=False,
    large_campaigns=False,
    faults=(
        "cut", "latency", "jitter", "loss", "reorder", "late", "pause", "pause-thread", "ambush", "old-messages",
        "scenes", "burst",
    ),
    on_request={
        "duplicates": ("duplicate",),
        "skew": ("skew-offset", "skew-step", "skew-strobe"),
        "kills": ("kill-keep",),
        "byzantine": ("twins", "lie"),
    },
)  # fmt: skip
