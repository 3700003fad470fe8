"""The replicated data types.  Each type has one module here and one entry in `TYPES`.

`crdt_type.py` defines what a type must offer, and `tests/knhk_mesh/crdt/test_crdt_laws.py` tests every type against it.

Sources: Shapiro, Preguica, Baquero and Zawirski, "A comprehensive study of convergent and commutative replicated data
types" (INRIA RR-7506, 2011); Almeida, Shoker and Baquero, "Delta state replicated data types" (J.  Parallel Distrib.
Comput. 111, 2018); Bieniusa et al., "An optimized conflict-free replicated set" (INRIA RR-8083, 2012).
"""

from __future__ import annotations

from knhk_mesh.crdt.crdt_type import CrdtType
from knhk_mesh.crdt.dot import InvalidOperation, Stamp
from knhk_mesh.crdt.ewflag import EWFlag
from knhk_mesh.crdt.gcounter import GCounter
from knhk_mesh.crdt.gset import GSet
from knhk_mesh.crdt.lwwregister import LWWRegister
from knhk_mesh.crdt.mvregister import MVRegister
from knhk_mesh.crdt.ormap import ORMap
from knhk_mesh.crdt.orset import ORSet
from knhk_mesh.crdt.pncounter import PNCounter
from knhk_mesh.crdt.rwset import RWSet
from knhk_mesh.crdt.twopset import TwoPSet

TYPES: dict[str, type[CrdtType]] = {
    "ewflag": EWFlag,
    "gcounter": GCounter,
    "gset": GSet,
    "lwwregister": LWWRegister,
    "mvregister": MVRegister,
    "ormap": ORMap,
    "orset": ORSet,
    "pncounter": PNCounter,
    "rwset": RWSet,
    "twopset": TwoPSet,
}
"""The types by the names that campaigns and clients use, in alphabetical order."""


def type_called(name: str) -> type[CrdtType]:
    """The type of this name.  Raises InvalidOperation if there is none."""
    kind = TYPES.get(name)
    if kind is None:
        raise InvalidOperation(f'unknown type "{name[:40]}"; one of {", ".join(TYPES)}')
    return kind


__all__ = ["TYPES", "CrdtType", "InvalidOperation", "Stamp", "type_called"]
