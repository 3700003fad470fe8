"""Whole runs find the mistakes that ext4 punishes, in a server and in an asyncio program."""

import pytest

import knhk
from harness.fit.fit import plan_for
from harness.run.execution import execute
from harness.run.target import where_to
from tests.harness.disks.nodes import HERE, needs_images, needs_servers

ADAPTERS = {"server": "store_server.py", "program": "stores.py"}
KINDS = (("server", needs_servers), ("program", ()))
POWER_LOSS = {"fault": "kill", "disk": "lose-unsynced", "nodes": [0], "start_s": 1.3, "duration_s": 0.1}
FAILING_SYNCS = {"fault": "disk", "error": "sync", "nodes": [0], "start_s": 0.1, "duration_s": 0.2}
NO_DEFAULT_EXT4 = "noauto_da_alloc"


def plan_of(directory, kind, store, faults, *, load_s=1.5, quiet_s=0.4, backend="sim"):
    subject = directory / "subject.toml"
    subject.write_text(
        f'name = "store"\nadapter = "{HERE / ADAPTERS[kind]}"\ntypes = ["gset"]\ntakes = ["integers"]\nnodes = 1\n'
        f'options.store = "{store}"\n'
    )
    campaign = knhk.campaign(
        "stores",
        cluster={"nodes": 1, "deadline_s": 2},
        load={"duration_s": load_s, "quiet_s": quiet_s},
        workloads=[{"type": "gset", "objects": 1, "clients": 1, "rate": 20, "reads": 0.1}],
        faults=faults,
    )
    where = where_to(backend, subject)
    return plan_for(campaign, 1, where, source="stores"), where


def verdict_of(plan, where):
    return execute(plan, backend=where.backend, subject=where.subject, repeat=False).verdict


def anomalies(verdict):
    return {anomaly.name for result in verdict.results for anomaly in result.anomalies}


def in_both(store, faults, is_correct):
    return [pytest.param(kind, store, faults, is_correct, id=f"{kind}-{store}", marks=marks) for kind, marks in KINDS]


@pytest.mark.parametrize(
    ("kind", "store", "faults", "is_correct"),
    [
        *in_both("TakesTheGreatestName", [POWER_LOSS], True),
        *in_both("SyncsDataAfterTheRename", [POWER_LOSS], False),
        *in_both("RenamesWithoutASync", [POWER_LOSS], False),
        *in_both("TrustsItsLog", [FAILING_SYNCS, POWER_LOSS], False),
        *in_both("WritesItsLastPageAgain", [FAILING_SYNCS, POWER_LOSS], True),
        ("program", "TruncatesBeforeItExits", [FAILING_SYNCS, POWER_LOSS], True),
        ("program", "Snapshots", [POWER_LOSS], True),
    ],
)
def test_only_a_store_with_a_mistake_loses_writes(tmp_path, kind, store, faults, is_correct):
    verdict = verdict_of(*plan_of(tmp_path, kind, store, faults))
    if is_correct:
        assert verdict.validity == "valid", verdict
    else:
        assert "lost-write" in anomalies(verdict), verdict
    assert any(NO_DEFAULT_EXT4 in note for note in verdict.notes) == (store == "RenamesWithoutASync")
    assert any("whose sync had failed" in note for note in verdict.notes) == (store == "TrustsItsLog")


@pytest.mark.parametrize(("store", "disk"), [("InMemory", "keep"), ("RenamesWithoutASync", "lose-unsynced")])
def test_only_a_store_that_never_writes_is_told_of_the_key_durable(tmp_path, store, disk):
    verdict = verdict_of(*plan_of(tmp_path, "program", store, [POWER_LOSS | {"disk": disk}]))
    assert "lost-write" in anomalies(verdict), verdict
    assert any("durable = false" in note for note in verdict.notes) == (store == "InMemory")


@needs_images
def test_a_real_power_loss_that_empties_a_file_names_the_mount_option(tmp_path):
    verdict = verdict_of(*plan_of(tmp_path, "server", "RenamesWithoutASync", [POWER_LOSS], backend="local"))
    assert "lost-write" in anomalies(verdict), verdict
    assert any(NO_DEFAULT_EXT4 in note and "set" in note for note in verdict.notes)


@pytest.mark.parametrize(
    ("kind", "store"),
    [pytest.param("server", "TakesTheFirstListed", marks=needs_servers), ("program", "TakesTheLastListed")],
)
def test_a_plan_finds_trust_in_a_listing(tmp_path, kind, store):
    plan, where = plan_of(tmp_path, kind, store, [POWER_LOSS])
    assert "lost-write" in anomalies(verdict_of(plan, where))


class TestAbsentCalls:
    pytestmark = needs_servers

    def test_a_crash_just_after_one_is_unknown_and_names_it(self, tmp_path):
        verdict = verdict_of(*plan_of(tmp_path, "server", "NeedsAnAbsentCall", []))
        assert verdict.validity == "unknown"
        assert "ioctl(FS_IOC_SETFLAGS)" in str(verdict)

    def test_a_crash_after_the_server_has_done_without_it_is_a_crash(self, tmp_path):
        verdict = verdict_of(*plan_of(tmp_path, "server", "CrashesLongAfterAnAbsentCall", [], load_s=3))
        assert "node-crashed" in anomalies(verdict), verdict
