"""Histories that other projects have published.  They are not in this repository: see CONTRIBUTING.md."""

import os
from pathlib import Path

import pytest

from knhk_dev.bench.linearizable import HISTORIES

PUBLIC = Path(os.environ.get(HISTORIES, "")).resolve()
needs_public_histories = pytest.mark.skipif(
    not os.environ.get(HISTORIES), reason=f"{HISTORIES} names no folder with public histories"
)
