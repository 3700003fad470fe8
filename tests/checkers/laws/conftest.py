"""What these tests find must not depend on the speed of the machine."""

import pytest


@pytest.fixture(autouse=True)
def _time_for_all_runs(monkeypatch):
    """Without `seconds`, a search ends after its usual runs.  The default limit of time would cut them short."""
    monkeypatch.setattr("harness.api.laws.LIMIT_S", 600.0)
