"""A failure names its cause, and no more than that."""

from pathlib import Path

import pytest

import knhk
from faults.kinds.kill import Kill
from harness.cli.parser import main
from harness.run.target import where_to
from harness.shrink.shrink import Shrinker

SOURCE = (Path(__file__).parents[3] / "docs/examples/gossip-log/gossip_log.py").read_text()


def cluster_with(directory, name, right, wrong):
    assert right in SOURCE
    (directory / f"{name}.py").write_text(SOURCE.replace(right, wrong))
    (directory / "subject.toml").write_text(f'name = "log"\npython = "{name}:Node"\ntypes = ["orset"]')
    return knhk.Cluster(3, subject=directory / "subject.toml", store=directory)


def test_equal_digests_do_not_hide_reads_that_differ(tmp_path):
    cluster = cluster_with(tmp_path, "drops_removes", "Operation(*one)", "Operation(*one[:-1], [])")
    for action in ("add", "remove"):
        cluster[0].invoke(action, 1)
    convergence = next(result for result in cluster.close().verdict.results if result.checker == "convergence")
    assert "node 0 lacks 1; their digests are equal" in convergence.anomalies[0].message


def test_a_fault_is_shrunk_to_the_mildest_that_shows_the_bug(tmp_path):
    cluster = cluster_with(tmp_path, "one_author", "config.random.getrandbits(64):x", "config.name")
    cluster[0].invoke("add", 1)
    cluster.kill(0, 1, 2, disk="torn").stop()
    cluster[0].invoke("add", 2)
    failed = cluster.close()
    with pytest.raises(knhk.BadInput, match="was not shrunk"):
        knhk.replay(failed.path / "smallest")
    small = knhk.shrink(failed).plan
    assert [planned.fault for planned in small.faults] == [Kill(nodes=(0,))] and small.cluster.nodes == 1


def test_reads_between_needed_writes_go_all_at_once(tmp_path):
    cluster = cluster_with(tmp_path, "keeps_seven", "operation.number == len(log)", "operation.number == len(log) < 7")
    for element in range(8):
        cluster[0].invoke("add", element)
        cluster[0].invoke("read")
    failed = cluster.close()
    shrinker = Shrinker(failed.plan, "durability/lost-write", where=where_to("sim", tmp_path / "subject.toml"))
    assert set(shrinker.steps()) - {16} == {8}


def test_a_long_schedule_that_is_minimal_does_not_ask_for_shrinking(tmp_path, capsys):
    cluster = cluster_with(tmp_path, "keeps_20", "operation.number == len(log)", "operation.number == len(log) < 20")
    for element in range(21):
        cluster[0].invoke("add", element)
    assert main(["show", str(knhk.shrink(cluster.close()).path)]) == 0
    assert "(already shrunk)" in capsys.readouterr().out
