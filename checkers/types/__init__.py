"""What the checkers know of each CRDT type.  Each type has one module, and one line here."""

from __future__ import annotations

from checkers.types import ewflag, gcounter, gset, lwwregister, mvregister, ormap, orset, pncounter, rwset, twopset
from checkers.types.data_type import DataType, Shows
from checkers.types.fold import Fold

TYPES: dict[str, DataType] = {
    "ewflag": ewflag.TYPE,
    "gcounter": gcounter.TYPE,
    "gset": gset.TYPE,
    "lwwregister": lwwregister.TYPE,
    "mvregister": mvregister.TYPE,
    "ormap": ormap.TYPE,
    "orset": orset.TYPE,
    "pncounter": pncounter.TYPE,
    "rwset": rwset.TYPE,
    "twopset": twopset.TYPE,
}

OPAQUE = DataType(shows="value", meaning=lambda updates: None)
"""Stands for the type of a user's workload.  Only the workload's own checker knows its meaning."""


def type_named(name: str) -> DataType:
    return TYPES.get(name, OPAQUE)


__all__ = ["TYPES", "DataType", "Fold", "Shows", "type_named"]
