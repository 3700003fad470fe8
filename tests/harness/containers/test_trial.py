"""`doctor` promises names only if a container resolves one."""

import os

import pytest

from harness.backends.containers.runner.engines import why_no_runner

pytestmark = [
    pytest.mark.containers(problem=why_no_runner()),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can enter the network of a container"),
]


def test_the_trial_fails_only_if_a_container_does_not_get_our_resolver(monkeypatch):
    from harness.backends.containers import trial

    assert trial.try_names() is None
    monkeypatch.setattr(trial, "RESOLVER", "127.0.0.12")
    assert "does not reach another by its name" in trial.try_names()
