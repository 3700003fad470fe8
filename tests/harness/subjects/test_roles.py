"""Subjects with roles: their files, their plans, and runs of servers and asyncio programs."""

import json
import os
import pwd
import shutil

import pytest

import knhk
from faults.kinds.kind import LinksFault
from faults.roles import exposed
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import CAMPAIGNS
from harness.plan.campaign import campaign_from, read_campaign
from harness.plan.plan import encode_plan
from harness.plan.stored_plan import read_plan
from harness.run.faults.leader import aim_at_leader
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.namespaces.servers_here import a_server, needs_namespaces

TIERS = """
offers = ["leader"]
roles.db = { nodes = 3, load = false, final_reads = true }
roles.proxy = { nodes = 2, faults = ["kill", "partition"] }
roles.witness = { load = false, faults = [] }
"""
STORE = """
import asyncio, json

async def start(node):
    values = set()

    async def serve(reader, writer):
        values.update(json.loads(await reader.readline()))
        writer.write(json.dumps(sorted(values)).encode())
        writer.close()

    return await asyncio.start_server(serve, node.ip, 7000)

def prepare(nodes):
    (nodes[0].shared / "store").touch()
"""
FRONT = """
import asyncio, json

async def start(node):
    assert node.role == "front" and (node.shared / "front").exists()
    return Front(node.of_role("store")[0].ip)

def prepare(nodes):
    (nodes[0].shared / "front").touch()

class Front(str):
    async def send(self, values):
        reader, writer = await asyncio.open_connection(self, 7000)
        writer.write(json.dumps(values).encode() + b"\\n")
        try:
            return json.loads(await reader.read())
        finally:
            writer.close()

    async def ready(self):
        await self.send([])

    async def add(self, key, value):
        await self.send([value])

    async def read(self, key):
        return await self.send([])
"""
AS_SERVER = """
import sys

def command(node):
    return [sys.executable, "-c", f'''
import asyncio, types
exec(open({__file__!r}.replace("server.py", "store.py")).read())
async def main():
    await (await start(types.SimpleNamespace(ip={node.ip!r}))).serve_forever()
asyncio.run(main())''']
"""


def plan_of(subject, seed=0, **tables):
    tables = {"name": "x", "shows": "x", "workloads": [{"type": "gset"}], **tables}
    return plan_for(campaign_from(tables, source="x"), seed, RunTarget("local", subject), source="x")


def bundled(name, subject, seed=0):
    (path,) = CAMPAIGNS.rglob(f"{name}.toml")
    return plan_for(read_campaign(path), seed, RunTarget("local", subject), source=name, outline=True)


@pytest.fixture
def tiers(tmp_path):
    return a_server(tmp_path, toml=TIERS)


def test_roles_say_which_nodes_take_load_and_final_reads(tiers, tmp_path):
    plan = plan_of(tiers)
    assert {op.node for op in plan.operations} == {3, 4}
    assert (plan.cluster.nodes, plan.core) == (6, (0, 1, 2, 3, 4))
    (tmp_path / "plan.json").write_bytes(encode_plan(plan))
    assert read_plan(tmp_path / "plan.json").roles == plan.roles
    assert "roles" not in json.loads(encode_plan(plan_of(a_server(tmp_path))))


@pytest.mark.parametrize(
    ("table", "hit"),
    [
        ({"fault": "kill", "role": "proxy"}, (3, 4)),
        ({"fault": "kill", "role": "proxy", "nodes": [1]}, (4,)),
        ({"fault": "pause", "pick": 3}, (0, 1, 2)),
        ({"fault": "partition", "role": "proxy", "shape": "halves"}, ((3, 4), (4, 3))),
        ({"fault": "link", "role": "witness", "loss": 1}, ((0, 5), (1, 5), (2, 5), (5, 0), (5, 1), (5, 2))),
    ],
)
def test_a_fault_aims_at_a_role_and_spares_others(tiers, table, hit):
    fault = plan_of(tiers, faults=[table]).faults[0].fault
    assert (fault.links if isinstance(fault, LinksFault) else fault.nodes) == hit


def test_the_leader_is_of_the_first_role(tiers):
    plan = plan_of(tiers, faults=[{"fault": "kill", "leader": True, "pick": 3}, {"fault": "partition", "leader": True}])
    cut, kill = (aim_at_leader(fault, 2, plan.electable).fault for fault in plan.faults)
    assert kill.nodes == (0, 1, 2)
    assert {target for source, target in cut.links if source == 2} == {0, 1, 3, 4, 5}


@pytest.mark.parametrize(
    ("tables", "said"),
    [
        ({"faults": [{"fault": "kill", "role": "web"}]}, r'faults\[0\].role: no role "web"; one of db, proxy'),
        ({"faults": [{"fault": "pause", "nodes": [3]}]}, 'role proxy, which does not have "pause"'),
        ({"faults": [{"fault": "kill", "role": "proxy", "leader": True}]}, "first role, db"),
        ({"faults": [{"fault": "kill", "role": "proxy", "pick": 3}]}, "3 of 2 nodes"),
        ({"faults": [{"fault": "pause-holder"}]}, "may hit the role proxy"),
        ({"swarm": {"role": "web"}}, "swarm.role: no role"),
        ({"swarm": {"role": "witness"}}, "swarm.kinds: no role has"),
    ],
)
def test_a_wrong_aim_is_refused_with_its_place(tiers, tables, said):
    with pytest.raises(BadInput, match=said):
        plan_of(tiers, **tables)


@pytest.mark.parametrize(
    ("toml", "said"),
    [
        ("nodes = 1\nroles.a = {}", "nodes: stands beside roles"),
        ("roles.a = { load = false }", "roles: none takes load"),
        ("roles.a = { final_reads = false }", "roles: none takes final reads"),
        ("roles.a = { faults = ['crash'] }", "roles.a.faults: unknown fault 'crash'"),
        ("roles.a = { adapter = 'gone.py' }", "roles.a.adapter: there is no Python file"),
        ("roles.'a b' = {}", "roles: 'a b' is no name"),
        ("user = 'nobody'\nimage = 'db'", "user: stands beside image"),
    ],
)
def test_a_wrong_role_is_refused_with_its_place(tmp_path, toml, said):
    with pytest.raises(BadInput, match=said):
        a_server(tmp_path, toml=toml)


def test_a_swarm_hits_each_role_that_it_may_and_no_other(tiers):
    hit = {"kill": set(), "pause": set()}
    for seed in range(10):
        for planned in plan_of(tiers, seed, swarm={"kinds": ["kill", "pause"]}).faults:
            hit[planned.id.partition("-")[0]].update(planned.fault.nodes)
    assert hit == {word: set(exposed(tiers.layout, word)) for word in hit}
    only = plan_of(tiers, swarm={"kinds": ["kill"], "role": "proxy"}).faults
    assert {node for planned in only for node in planned.fault.nodes} == {3, 4}


def test_bundled_campaigns_fit_a_single_server_or_say_why_not(tmp_path, monkeypatch):
    # The swarm of this seed has only power losses for a single node, and only root gets those.
    monkeypatch.setattr("harness.backends.local.disks.why_no_power_loss", lambda: None)
    single = a_server(tmp_path, toml="nodes = 1\nmajority = true")
    for name in ("kills", "pauses", "restarts", "swarm-consensus"):
        plan = bundled(name, single)
        assert (plan.cluster.nodes, plan.unsuited) == (1, "") and plan.faults
    for name, why in (("halves", "a single node has no links"), ("late-join", "three nodes of the first role")):
        assert any(why in reason for reason in plan_obstacles(bundled(name, single), "local", single))


def test_faults_without_a_gap_need_a_majority_that_serves(tiers, tmp_path):
    assert not bundled("lagging-follower", tiers).unsuited
    lone = a_server(tmp_path, toml="roles.db = { load = false }\nroles.worker = { nodes = 3 }")
    assert "leave no gap" in bundled("lagging-follower", lone).unsuited
    assert not bundled("halves", lone).unsuited


def two_tiers(directory, store):
    for name, source in (("store", STORE), ("front", FRONT), ("server", AS_SERVER)):
        (directory / f"{name}.py").write_text(source)
    roles = f'store = {{ adapter = "{store}", load = false }}\nfront = {{ adapter = "front.py", nodes = 2 }}'
    (directory / "subject.toml").write_text(f'name = "tiers"\ntypes = ["gset"]\ntakes = ["integers"]\n[roles]\n{roles}')
    return directory / "subject.toml"


def kill_role(subject, role, backend):
    kill = {"fault": "kill", "role": role, "start_s": 0.7, "duration_s": 0.1}
    campaign = knhk.campaign("x", load={"duration_s": 1.5}, workloads=[{"type": "gset"}], faults=[kill])
    return knhk.run(campaign, subject=subject, backend=backend, store=subject.parent).verdict


@pytest.mark.parametrize(("role", "validity"), [("front", "valid"), ("store", "invalid")])
def test_only_a_kill_of_the_role_with_the_data_loses_it(tmp_path, role, validity):
    assert kill_role(two_tiers(tmp_path, "store.py"), role, "sim").validity == validity


@needs_namespaces
def test_one_role_is_a_server_and_another_is_python(tmp_path):
    subject = two_tiers(tmp_path, "server.py")
    assert not read_subject(subject).kind.in_python
    assert kill_role(subject, "store", "local").validity == "invalid"


def link_to_shared(directory):
    """Return an adapter's code by which its programs and the test find `node.shared`."""
    return f"""
environment = lambda node: {{"SHARED": str(node.shared)}}
prepare = lambda nodes: __import__("os").symlink(nodes[0].shared, "{directory}/shared")
"""


@needs_namespaces
def test_steps_run_as_the_user_once_for_each_empty_disk(tmp_path):
    user = pwd.getpwnam("nobody") if os.geteuid() != 65534 else pwd.getpwnam("daemon")
    log, touch = tmp_path / "shared/steps", shutil.which("touch")
    step = "echo $(id -u) $(stat -c %u .) $USER >> $SHARED/steps"
    code = f"init_commands = lambda node: [[{touch!r}, 'made'], ['sh', '-c', {step!r}], ['test', '-e', 'made']]"
    a_server(tmp_path, toml=f'nodes = 1\nuser = "{user.pw_name}"', code=code + link_to_shared(tmp_path))
    with knhk.Cluster(subject=tmp_path / "subject.toml", backend="local", store=tmp_path) as cluster:
        cluster.kill(0).stop()
        assert log.read_text() == f"{user.pw_uid} {user.pw_uid} {user.pw_name}\n"
        cluster.kill(0, disk="wipe").stop()
        assert len(log.read_text().splitlines()) == 2
        cluster.close()


@needs_namespaces
def test_steps_that_a_kill_has_interrupted_begin_again_on_an_empty_disk(tmp_path):
    hang, log = tmp_path / "shared/hang", tmp_path / "shared/steps"
    step = "mkdir made && echo >> $SHARED/steps && if rm $SHARED/hang; then sleep 60; fi"
    code = f"init_commands = lambda node: ['sh', '-c', {step!r}]"
    a_server(tmp_path, toml="nodes = 1", code=code + link_to_shared(tmp_path))
    with knhk.Cluster(subject=tmp_path / "subject.toml", backend="local", store=tmp_path) as cluster:
        hang.touch()
        cluster.kill(0, disk="wipe").stop()
        cluster.kill(0).stop()
        assert len(log.read_text().splitlines()) == 3
        cluster.close()


@needs_namespaces
@pytest.mark.parametrize(
    ("toml", "code", "said"),
    [
        ('user = "no-such-user"', "", "this machine has no user 'no-such-user'"),
        ("", "init_commands = lambda node: 'false'", "ended while starting"),
    ],
)
def test_a_start_that_cannot_work_says_why(tmp_path, toml, code, said):
    a_server(tmp_path, toml=f"nodes = 1\n{toml}", code=code)
    with pytest.raises(BadInput, match=said):
        knhk.Cluster(subject=tmp_path / "subject.toml", backend="local", store=tmp_path)
