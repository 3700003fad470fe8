"""The drawn settings of a plan: choices for a subject's `options`, or limits and intervals of the reference mesh."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Annotated, Any

import msgspec

from checkers.words import clip
from harness.plan.limits import MILLISECOND

OPTIONS = "options"
MESH_CHOICES: dict[str, tuple[float, ...]] = {
    "gossip_interval_ns": (200 * MILLISECOND, 50 * MILLISECOND, 100 * MILLISECOND, 600 * MILLISECOND),
    "probe_interval_ns": (200 * MILLISECOND, 100 * MILLISECOND, 400 * MILLISECOND),
    "probe_misses": (4, 2, 3),
    "rebalance_interval_ns": (5000 * MILLISECOND, 300 * MILLISECOND),
    "stable_timeout_ns": (5000 * MILLISECOND, 800 * MILLISECOND),
    "frame_bytes_max": (65_536, 52_000),
    "delta_frames_max": (8, 1),
    "pull_heads_max": (1 << 20, 2, 3),
    "pending_commits_max": (4096, 2, 8),
    "pending_bytes_max": (8 << 20, 52_000),
    "requests_waiting_max": (1024, 2, 4, 16),
    "quota_share": (1.0, 0.1, 0.3),
    "checkpoint_bytes": (1 << 20, 300, 3000, 20_000),
    "cache_bytes": (4 << 20, 1, 2000, 30_000),
    "forget_after_ns": (3_600_000 * MILLISECOND, 7000 * MILLISECOND, 12_000 * MILLISECOND),
}
"""By their names in the mesh's `NodeConfig`.  The first choice is the usual one."""


class Setting(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """`path` is a name of MESH_CHOICES, or the keys in the subject's file, such as ("options", "snapshot_every")."""

    path: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    value: Any
    usual: Any

    def __post_init__(self) -> None:
        if self.is_option:
            return
        if self.name not in MESH_CHOICES:
            raise ValueError(f"path: is in {OPTIONS}, or one of {', '.join(MESH_CHOICES)}")
        if not all(isinstance(number, int | float) and number > 0 for number in (self.value, self.usual)):
            raise ValueError("value: is a number above 0, and so is usual")

    @property
    def name(self) -> str:
        return ".".join(self.path)

    @property
    def is_option(self) -> bool:
        return self.path[0] == OPTIONS and len(self.path) > 1

    @property
    def is_usual(self) -> bool:
        return bool(self.value == self.usual)

    @property
    def words(self) -> str:
        value, usual = (clip(json.dumps(value, ensure_ascii=False), 60) for value in (self.value, self.usual))
        return f"{clip(self.name, 60)} = {value}, in place of {usual}"


def chosen_options(options: Mapping[str, Any], settings: Iterable[Setting]) -> dict[str, Any]:
    """Return a copy with the plan's choices.  A key that the file lacks, as a previous version may, stays away."""
    chosen = deepcopy(dict(options))
    for setting in settings:
        table: Any = {OPTIONS: chosen}
        *outer, key = setting.path
        for name in outer:
            table = table.get(name) if isinstance(table, dict) else None
        if isinstance(table, dict) and key in table:
            table[key] = deepcopy(setting.value)
    return chosen
