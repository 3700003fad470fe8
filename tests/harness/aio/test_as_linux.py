"""The differential test: the scenes of as_linux/ run in the simulator and in real namespaces.

Both must observe what the scene allows.  Each `simulated=` in a scene is a known difference.
"""

import re
from contextlib import closing
from pathlib import Path

import pytest

import knhk
from tests.harness.namespaces.servers_here import needs_namespaces

pytestmark = pytest.mark.linux("for the calls and constants that the scenes use")
FOLDER = Path(__file__).with_name("as_linux")
SCENES = [
    f"{file.stem.removesuffix('_scenes')}.{name}"
    for file in sorted(FOLDER.glob("*_scenes.py"))
    for name in re.findall(r"^(?:async )?def ([a-z]\w*)\(node\)", file.read_text(), re.MULTILINE)
]


@pytest.fixture(scope="module", params=["sim", pytest.param("local", marks=needs_namespaces)])
def cluster(request, tmp_path_factory):
    options = {"backend": request.param, "store": tmp_path_factory.mktemp("store"), "operation_timeout_ms": 60_000}
    with closing(knhk.Cluster(2, subject=FOLDER / "subject.toml", **options)) as cluster:
        yield cluster


def play(node, scene):
    return node.invoke("play", scene)


def check(observations):
    assert observations
    assert [each for each in observations if each["seen"] not in each["allowed"]] == []


@pytest.mark.parametrize("scene", SCENES)
def test_a_scene_sees_what_linux_allows(cluster, scene):
    check(play(cluster[0], scene))


def test_the_buffer_of_a_paused_node_overflows(cluster):
    play(cluster[1], "udp._before_the_pause")
    with cluster.pause(1):
        play(cluster[0], "udp._during_the_pause")
    check(play(cluster[1], "udp._after_the_pause"))


def test_keepalive_ends_a_connection_in_a_partition_and_not_in_a_pause(cluster):
    play(cluster[0], "tcp._before_the_silence")
    with cluster.pause(1):
        check(play(cluster[0], "tcp._during_a_pause"))
    play(cluster[0], "tcp._before_the_silence")
    with cluster.partition([0]):
        check(play(cluster[0], "tcp._during_a_partition"))
