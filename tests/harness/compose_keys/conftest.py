import secrets
from contextlib import closing

import pytest

from harness.backends.docker.engine import connect
from harness.backends.registry import BACKENDS
from harness.fit.cluster import images
from harness.subjects.subject import Subject
from tests.harness.compose_keys.real_compose import accepted_keys
from tests.harness.simulated_containers.busybox import BUSYBOX, PROBLEM, Project, programs


@pytest.fixture
def project(backend, own_cache, without_shrinking, tmp_path, monkeypatch):
    """A project of BusyBox on the test's `backend`.  Its runs start cold."""
    if not BUSYBOX:
        pytest.skip("busybox is not installed")
    monkeypatch.setattr(images, "COLD_SHARE", 1)
    if backend == "sim":
        if PROBLEM:
            pytest.skip(PROBLEM)
        yield Project(tmp_path, monkeypatch)
        return
    if problem := BACKENDS["docker"].setup_obstacle(Subject(name="shop", adapter="client.py")):
        pytest.skip(problem)
    accepted_keys()  # it skips the test without Compose
    name = f"knhk-test-box-{secrets.token_hex(4)}"
    with closing(connect()) as engine:
        engine.api.import_image_from_data(programs(), repository=name)
        yield Project(tmp_path, monkeypatch, backend=backend, image=name)
        engine.images.remove(name)
