"""Joins, leaves, restores, upgrades, disk errors, strangers and small frames in the simulator."""

import shutil
from pathlib import Path

import pytest

import knhk
from harness.api.campaigns import require_possible
from harness.explain.render import failing_anomalies
from harness.fit.fit import plan_for
from harness.run.execution import execute
from harness.run.target import where_to
from tests.further_cases import nightly

CAMPAIGNS = ["late-join", "leaves", "restores", "rolling-upgrade", "disk-errors", "strangers", "small-frames"]
CLAIMS = 'previous = "long_lived:Correct"\ntolerates = ["strangers", "small-frames"]'
WRITES = [("gset", "add"), ("gcounter", "increment")]
SMALL_FRAMES = {"fault": "small-frames"}
PAIRED = [
    *({"fault": kind, "duration_s": 0.7} for kind in ("restore", "disk", "stranger", "pause", "disconnect")),
    {"fault": "join"},
    {"fault": "leave"},
    {"fault": "upgrade", "to": "previous", "duration_s": 0.7},
    {"fault": "kill", "disk": "wipe", "duration_s": 0.7},
    SMALL_FRAMES,
]


@pytest.fixture(scope="session")
def on(tmp_path_factory):
    """Returns the arguments that run a class of `long_life_meshes`."""
    folder = tmp_path_factory.mktemp("long-life")
    shutil.copy(Path(__file__).with_name("long_life_meshes.py"), folder / "long_lived.py")

    def arguments(name="Correct", claims=CLAIMS):
        path = folder / f"{name}.toml"
        path.write_text(f'name = "{name}"\npython = "long_lived:{name}"\ntypes = ["gset", "gcounter"]\n{claims}')
        return {"subject": path, "store": folder / "store", "backend": "sim"}

    return arguments


def with_faults(*faults):
    return knhk.campaign("faults", load={"duration_s": 2}, workloads=[{"type": "gset"}], faults=list(faults))


@pytest.mark.parametrize("campaign", CAMPAIGNS)
def test_a_correct_class_passes(on, campaign):
    assert knhk.run(campaign, **on()).as_expected


@pytest.mark.parametrize(
    ("campaign", "bug", "checker"),
    [
        ("late-join", "ShortHistory", "durability"),
        ("leaves", "RelaysNothing", "set_full"),
        ("restores", "KeepsItsAuthor", "durability"),
        ("rolling-upgrade", "NoWayBack", "crashes"),
        ("disk-errors", "IgnoresDiskErrors", "durability"),
        ("disk-errors", "StuckAfterDiskErrors", "availability"),
        ("strangers", "TrustsAddresses", "set_full"),
        ("small-frames", "FixedFrames", "convergence"),
    ],
)
def test_a_bug_is_found_and_needs_the_fault(on, campaign, bug, checker):
    assert any(name.startswith(checker) for name in failing_anomalies(knhk.run(campaign, **on(bug)).verdict))
    assert knhk.run(with_faults(), **on(bug)).as_expected


@pytest.mark.parametrize(
    ("campaign", "hint"), [("strangers", "tolerates"), ("small-frames", "tolerates"), ("rolling-upgrade", "previous")]
)
def test_a_bundled_campaign_needs_the_claim(on, campaign, hint):
    with pytest.raises(knhk.Unsupported, match=hint):
        knhk.run(campaign, **on(claims=""))


def test_an_own_campaign_needs_no_claim_and_shrinks_to_its_fault(on):
    faults = (
        {"fault": "stranger", "nodes": [1]},
        {"fault": "leave", "nodes": [3]},
        {"fault": "join", "nodes": [2], "start_s": 1},
    )
    smallest = knhk.shrink(knhk.run(with_faults(*faults), **on("TrustsAddresses", claims="")))
    assert [fault.id for fault in smallest.plan.faults] == ["stranger-0"] and smallest.plan.core == (0, 1)


@pytest.mark.parametrize("name", ["Correct", "RestartsOnDiskErrors"])
@pytest.mark.parametrize("distance", [1, *nightly(*range(2, len(PAIRED)))])
def test_any_two_faults_may_overlap_on_a_node(on, name, distance):
    where = where_to("sim", on(name)["subject"])
    for pair in zip(PAIRED, PAIRED[distance:] + PAIRED[:distance], strict=True):
        faults = [
            kind if kind is SMALL_FRAMES else {**kind, "nodes": [0], "start_s": 0.4 * at, "required": False}
            for at, kind in enumerate(pair, 1)
        ]
        plan = plan_for(with_faults(*faults), 0, where, source="faults")
        require_possible(plan, where)
        assert execute(plan, subject=where.subject).as_expected, pair


@pytest.mark.parametrize(("type", "action"), WRITES)
@pytest.mark.parametrize(("name", "validity"), [("Correct", "valid"), ("IgnoresItsDisk", "invalid")])
def test_a_restore_excuses_only_writes_after_the_copy(on, name, validity, type, action):
    cluster = knhk.Cluster(1, **on(name))
    cluster[0].invoke(action, 1, type=type)
    cluster.sleep(0.1)
    with cluster.restore(0):
        cluster[0].invoke(action, 2, type=type)
    assert cluster.close().verdict.validity == validity


@pytest.mark.parametrize(("type", "action"), WRITES)
@pytest.mark.parametrize(("name", "validity"), [("Correct", "valid"), ("ForgetsLeavers", "invalid")])
def test_a_leave_excuses_no_write_that_another_node_had(on, name, validity, type, action):
    cluster = knhk.Cluster(2, **on(name))
    cluster[1].invoke(action, 1, type=type)
    cluster.converge()
    assert cluster[0].invoke("read", type=type)
    cluster.leave(1)
    assert cluster.close().verdict.validity == validity


@pytest.mark.parametrize(("notice", "kept"), [(True, [1]), (False, [])])
def test_notice_lets_a_node_hand_over(on, notice, kept):
    with knhk.Cluster(2, **on()) as cluster:
        cluster[1].invoke("add", 1, type="gset")
        cluster.leave(1, notice=notice)
        assert cluster[0].invoke("read", type="gset") == kept


@pytest.mark.parametrize("kind", ["restore", "disk", "upgrade", "stranger"])
def test_a_fault_without_an_effect_is_unknown(on, kind):
    cluster = knhk.Cluster(1, **on())
    cluster.fault(kind, nodes=[0]).stop()
    assert cluster.close().verdict.validity == "unknown"


def test_a_script_with_every_fault_can_be_replayed(on):
    cluster = knhk.Cluster(4, late=[3], small_frames=1400, start_as="previous", **on())
    cluster[0].invoke("add", 1, type="gset")
    cluster.converge()
    with pytest.raises(knhk.OperationFailed, match="refused"):
        cluster[3].invoke("read", type="gset")
    cluster.join(3)
    with pytest.raises(knhk.BadInput, match="late="):
        cluster.join(3)
    cluster.upgrade(0)
    with cluster.disk(1), pytest.raises(knhk.OperationFailed, match="no disk"):
        cluster[1].invoke("add", 2, type="gset")
    with cluster.stranger(2), cluster.restore(1):
        cluster[1].invoke("add", 3, type="gset")
        cluster.sleep(1)
    cluster.leave(0)
    cluster.converge()
    assert cluster[3].invoke("read", type="gset") == [1, 3]
    result = cluster.check()
    again = knhk.replay(result.path, **on())
    assert again.as_expected and again.trace_hash == result.trace_hash


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"fault": "join", "nodes": [0]}, "start_s: is when the nodes come"),
        ({"fault": "join", "nodes": [0], "start_s": 9}, "start_s: is when the nodes come"),
        ({"fault": "leave", "nodes": [0], "duration_s": 1}, "duration_s: is not possible"),
        ({"fault": "leave", "pick": 4}, "at least one must stay"),
        ({"fault": "small-frames", "start_s": 1}, "start_s: is not possible"),
        ({"fault": "small-frames", "bytes": 9}, "bytes: is not in"),
        ({"fault": "upgrade", "every_s": 0.1}, "duration_s"),
    ],
)
def test_an_impossible_table_is_refused(on, fault, message):
    with pytest.raises(knhk.BadInput, match=message):
        knhk.run(with_faults(fault), **on())
