"""The kinds of subjects, one row each.  Other code reads the fields of a row, and never asks which row it has.

`Subject.kind` chooses the row.  `harness.backends.registry` says which backend runs which kind.
"""

from __future__ import annotations

from typing import Literal, NamedTuple, get_args

from harness.plan.campaign import TAKES, Takes
from harness.plan.limits import FRAME_BYTES

Offer = Literal[
    "events", "visibility", "clock", "peers", "ticks", "failpoints", "stable", "byzantine", "telemetry", "work",
    "discovery", "members", "leader", "member-changes", "compaction",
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
    own_clients: bool = False
    """Whether the user's code is its client.  Such a client chooses its protocol, and may dial any node."""
    in_python: bool = False
    """Whether it runs in the harness's own interpreter, which the simulator needs."""
    hosted: bool = False
    """Whether our code owns the frames, the disk and the control API of its real nodes."""


REFERENCE_MESH = SubjectKind(
    "reference", "the reference mesh", "the program", no_small_frames=NO_SMALL_FRAMES, budgets=True, in_python=True
)
CONTRACT = SubjectKind(
    "contract", "a command", "the program", no_small_frames="{name} is a command, and small frames need a Python class"
)
CLASS = SubjectKind(
    "class",
    "a Python class",
    "the class",
    offers=("discovery", "members", "leader", "compaction"),
    triggers=("persist", "send"),
    in_python=True,
    hosted=True,
)
SERVER = SubjectKind(
    "server",
    "an unmodified program",
    "the adapter",
    offers=("discovery", "members", "leader", "member-changes", "clock", "compaction"),
    takes=("objects", "integers"),
    triggers=(),
    round_s=1.0,
    contract=False,
    own_clients=True,
)
ASYNCIO = SERVER._replace(name="asyncio", triggers=("persist", "send"), round_s=0.5, in_python=True)
