"""The reference node takes the offset of its wall clock from its clock file."""

import os
import time

import pytest

from knhk_mesh.errors import ConfigError
from knhk_mesh.process import clock
from knhk_mesh.process.clock import Clock

HOUR = 3600 * 10**9


def test_the_newer_of_file_and_request_counts(tmp_path, monkeypatch):
    monkeypatch.setattr(clock, "POLL_NS", -1)
    file = tmp_path / "node.clock"
    file.write_text(f"{-HOUR}\n")
    node = Clock(file, monotonic=time.monotonic_ns, wall=time.time_ns)

    def hours():
        return round((node.now().wall - time.time_ns()) / HOUR)

    assert hours() == -1
    os.utime(file, (1, 1))
    node.set_offset(2 * HOUR)
    assert hours() == 2
    os.utime(file, (2, 2))
    assert hours() == -1


@pytest.mark.parametrize("content", [b"", b"soon", b"\xff", b"9" * 99])
def test_a_wrong_file_is_named(tmp_path, content):
    (tmp_path / "node.clock").write_bytes(content)
    with pytest.raises(ConfigError, match=r"node\.clock: "):
        Clock(tmp_path / "node.clock", monotonic=time.monotonic_ns, wall=time.time_ns)
