"""An image for another processor gets one line, but only if the engine cannot run it."""

import shutil
from pathlib import Path

import pytest

from harness.backends.containers.foreign_images import require_runnable
from harness.backends.docker.engine import connect, problem_here
from harness.backends.docker.workshop import Workshop
from harness.support.errors import HostError
from tests.harness.subjects.images import archives

pytestmark = pytest.mark.containers(problem=problem_here(()))


def require_image_with(program):
    layer = archives.tar(archives.file("true", program, mode=0o755))
    name = "knhk-test-foreign:latest"
    client, workshop = connect(), Workshop(connect())
    client.images.load(archives.as_tar(archives.saved({name: archives.image(layer, architecture="s390x", config={})})))
    try:
        require_runnable(workshop, workshop.make_plain_container("server", name, ["/true"], init=True).id)
    finally:
        workshop.remove_all()
        client.images.remove(name)
        client.close()


def test_only_an_image_that_cannot_run_is_refused():
    program = Path(shutil.which("busybox") or "/bin/true").read_bytes()
    require_image_with(program)
    for_no_processor = program[:18] + bytes(2) + program[20:]
    with pytest.raises(HostError, match=r"image .*knhk-test-foreign:latest: it is for linux/s390x, but this machine"):
        require_image_with(for_no_processor)
