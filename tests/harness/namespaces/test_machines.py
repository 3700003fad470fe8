"""What a fault proves on a real machine: the subject's writes and packets, a flushed set-up, and silence."""

import json
from contextlib import closing

import pytest

import knhk
from harness.backends.local.disks import nodes_with_images
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import parse_campaign
from tests.harness.backends.test_disk_images import needs_images
from tests.harness.namespaces.servers_here import a_server, needs_namespaces, run

pytestmark = needs_namespaces
OUTAGE = '{ fault = "kill", disk = "lose-unsynced", nodes = [0, 1], start_s = 0.5, duration_s = 0.1 }'
PROBES = """
def command(node):
    return ["sh", "-c", 'test -e id || date +%N > id; exec "$@"', "-", sys.executable, __file__]
class Client(Client):
    def __init__(self, node):
        super().__init__(node)
        self.node = node
    def read(self, key):
        if key != "probe":
            return super().read(key)
        return [str(eval(Path(__file__).with_name("line").read_text(), globals(), {"self": self}))]
if __name__ == "__main__":
    listener = socket.create_server(("", 701))
    serve()
"""


def exposure(result):
    return next(found for found in result.verdict.results if found.checker == "exposure")


@needs_images
def test_a_power_loss_on_disks_with_only_a_pid_file_is_unknown(tmp_path):
    code = """def command(node):
    home = node.shared / node.name
    script = f'echo $$ > pid; mkdir -p {home}; cp conf.json {home}; cd {home}; exec "$@"'
    return ["sh", "-c", script, "-", sys.executable, serve.__code__.co_filename]
"""
    found = exposure(run(a_server(tmp_path, code=code), OUTAGE, nodes=2))
    assert found.validity == "unknown" and "no node wrote to its disk" in found.notes[0]


def test_a_partition_of_nodes_that_never_send_is_unknown(tmp_path):
    code = f"files = lambda node: {{'conf.json': {json.dumps({'cluster': '', 'peers': []})!r}}}"
    found = exposure(run(a_server(tmp_path, code=code), '{ fault = "cut", links = [[0, 1]] }', deadline_s=0.1))
    assert found.validity == "unknown" and "no node sent a packet" in found.notes[0]


def test_a_subject_without_durability_loses_power_but_needs_no_disk_image(tmp_path):
    text = 'name = "x"\nshows = "x"\ncluster.nodes = 2\nworkloads = [{ type = "gset", rate = 5 }]\n'
    text += f"faults = [{OUTAGE}]"
    where = RunTarget("local", a_server(tmp_path, toml="durable = false"))
    plan = plan_for(parse_campaign(text.encode(), source="x"), 0, where, source="x")
    assert [(fault.fault.disk, fault.what) for fault in plan.faults] == [
        ("lose-unsynced", "kill node 0, 1 by power loss")
    ]
    assert "a power loss spares the disk: set claims no durability" in plan.fitted
    assert nodes_with_images(plan) == []


@pytest.fixture
def cluster(tmp_path):
    subject = a_server(tmp_path, code=PROBES)
    with closing(knhk.Cluster(2, subject=subject.file, backend="local", store=tmp_path)) as cluster:
        yield cluster


def probe(cluster, node, line):
    """Evaluate a line in the node's client."""
    file = cluster.where.subject.directory / "line"
    file.write_text(line)
    (result,) = cluster[node].invoke("read", object="probe")
    file.write_text("0")  # the final reads must agree
    return result


def test_each_node_has_its_own_mac_address(cluster):
    line = "Path('/sys/class/net/eth0/address').read_text().strip()"
    assert [probe(cluster, node, line) for node in range(2)] == ["02:00:00:00:00:01", "02:00:00:00:00:02"]


@needs_images
def test_a_power_loss_keeps_the_setup_also_after_a_wipe(cluster):
    for _ in range(2):
        before = probe(cluster, 0, "(self.node.data / 'id').read_text()")
        cluster.kill(0, disk="lose-unsynced").stop()
        assert before and probe(cluster, 0, "(self.node.data / 'id').read_text()") == before
        cluster.kill(0, disk="wipe").stop()


@needs_images
@pytest.mark.parametrize(("disk", "seen"), [("lose-unsynced", "silent"), ("keep", "ended")])
def test_only_a_kill_ends_a_connection(cluster, disk, seen):
    probe(cluster, 1, "globals().update(s=socket.create_connection((self.node.nodes[0].ip, 701)))")
    peek = "'ended' if __import__('select').select([s], [], [], 0.3)[0] else 'silent'"
    with cluster.kill(0, disk=disk):
        assert probe(cluster, 1, peek) == seen
    assert probe(cluster, 1, peek) == seen
