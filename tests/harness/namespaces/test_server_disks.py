"""Power loss and failing disks under an unmodified server."""

from contextlib import closing, suppress

import pytest

import knhk
from tests.further_cases import nightly
from tests.harness.backends.test_disk_images import needs_images
from tests.harness.backends.test_real_churn import anomalies, proofs
from tests.harness.namespaces.servers_here import a_server, needs_namespaces, run

pytestmark = needs_namespaces


def cluster_of(directory, **more):
    return closing(knhk.Cluster(1, subject=a_server(directory, **more).file, backend="local", store=directory))


@needs_images
@pytest.mark.parametrize(("syncs", "validity"), [("true", "valid"), ("false", "invalid")])
def test_a_power_loss_shows_a_missing_fsync(tmp_path, syncs, validity):
    with cluster_of(tmp_path, toml=f"[options]\nsyncs = {syncs}") as cluster:
        cluster[0].invoke("add", 1)
        cluster.kill(0, disk="lose-unsynced").stop()
    assert proofs(cluster.result)["kill"]["bit"] == 1
    assert cluster.result.verdict.validity == validity


@needs_images
def test_a_power_loss_undoes_no_restore_and_no_wipe(tmp_path):
    with cluster_of(tmp_path) as cluster:
        cluster[0].invoke("add", 1)
        with cluster.restore(0):
            cluster[0].invoke("add", 2)
        cluster.kill(0, disk="lose-unsynced").stop()
        assert list(cluster[0].invoke("read")) == [1]
        with cluster.kill(0, disk="wipe"):
            cluster.kill(0, disk="lose-unsynced", required=False).stop()
        assert not cluster[0].invoke("read")


@needs_images
def test_a_disk_loses_power_while_a_twin_runs(tmp_path):
    faults = """
    { fault = "twins", nodes = [0], start_s = 0.1 },
    { fault = "kill", disk = "lose-unsynced", nodes = [1, 2], start_s = 1.0, duration_s = 0.1 },
    """
    result = run(a_server(tmp_path), faults, nodes=4)
    assert proofs(result)["kill"]["bit"] == 2 and not anomalies(result)


@pytest.mark.parametrize(
    ("error", "reserved", "logged"),
    [
        pytest.param("full", False, "No space left", marks=needs_images),
        *nightly(("full", True, "File too large")),
        ("io", False, "File too large"),
    ],
)
def test_a_server_that_dies_of_its_disk_logs_why_and_restarts(tmp_path, error, reserved, logged):
    with cluster_of(tmp_path) as cluster:
        if reserved:  # the rest of the journal's first block
            cluster[0].invoke("add", 0)
        with cluster.disk(0, error=error), suppress(knhk.OperationFailed):
            for value in range(1, 100):
                cluster[0].invoke("add", value)
                cluster.sleep(0.1)
        cluster[0].invoke("add", 100)
    assert proofs(cluster.result)["disk"]["ended"] == 1 and not anomalies(cluster.result)
    assert logged in (cluster.result.path / "nodes/node0/node.log").read_text()
