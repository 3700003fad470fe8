"""The table `[quorum]` of a subject's file: the subject is read-only on a side without a quorum."""

from __future__ import annotations

import msgspec

from checkers.service.quorum_times import Seconds, Size


class QuorumClaim(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The defaults are those of the mesh's specification.

    A node stops taking writes `detect_s` after it has lost its quorum.  It takes them again `recover_s` after it can
    reach one.
    """

    size: Size = "n - f"
    detect_s: Seconds = 1.0
    recover_s: Seconds = 5.0
