import pytest

from harness.fit.cluster import images
from tests.harness.simulated_containers.busybox import Project


@pytest.fixture
def project(own_cache, without_shrinking, tmp_path, monkeypatch):
    """Its runs start cold, unless a test says otherwise."""
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    monkeypatch.setattr(images, "COLD_SHARE", 1)
    return Project(tmp_path, monkeypatch)
