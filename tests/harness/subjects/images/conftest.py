import pytest

from harness.subjects.images.cache import unpacked
from tests.harness.subjects.images.archives import as_tar, image, offer, saved


@pytest.fixture(autouse=True)
def _without_engine(own_cache, tmp_path, monkeypatch, request):
    if not request.node.get_closest_marker("containers"):
        monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")


@pytest.fixture
def root_of(tmp_path, monkeypatch):
    """Unpacks an image with these layers."""

    def unpack(*layers):
        offer(tmp_path, monkeypatch, as_tar(saved({"app:latest": image(*layers)})))
        return unpacked("app").root

    return unpack
