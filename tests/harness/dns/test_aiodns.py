"""A program with aiodns runs in the simulator, and gets from its lookups what c-ares would give it."""

import asyncio

import pytest

import knhk
from faults.kinds.dns import Dns
from harness.fit.checks import deadline
from harness.support.errors import NotStarted
from tests.harness.dns.test_dns_runs import FAIL, proofs, subject_of
from tests.harness.namespaces.servers_here import run
from tests.harness.resets.test_resets import anomalies

pytest.importorskip("aiodns")
import pycares

from tests.harness.dns.named_aiodns import observe


@pytest.mark.parametrize(("variant", "is_found"), [("correct", False), ("gives-up", True)])
def test_the_lookups_of_aiohttp_meet_the_fault(tmp_path, monkeypatch, variant, is_found):
    monkeypatch.setattr(deadline, "FAILURE_CACHED_S", 0)
    outcome = run(subject_of(tmp_path, variant, "aiohttp"), FAIL, nodes=2, seconds=0.8, deadline_s=1, backend="sim")
    assert outcome.verdict.validity == ("invalid" if is_found else "valid"), anomalies(outcome)
    assert proofs(outcome)["dns-0"]["bites"] > 0


@pytest.mark.parametrize(
    ("fault", "options", "of_peer"),
    [
        ({"answer": "late", "delay_ms": 1}, {}, ["10.77.0.1"]),
        ({"answer": "temporary-failure"}, {}, "ARES_ESERVFAIL"),
        ({"answer": "no-such-name"}, {}, "ARES_ENOTFOUND"),
        ({"answer": "late", "delay_ms": 4000}, {"timeout": 0.3, "tries": 1}, "ARES_ETIMEOUT"),
    ],
)
def test_the_stand_in_answers_as_c_ares(tmp_path, name_server, fault, options, of_peer):
    name_server.service.apply("f", Dns(nodes=(1,), **fault))
    local = {"nameservers": ["127.0.0.1"], "udp_port": name_server.udp_port, "flags": pycares.ARES_FLAG_NOSEARCH}
    real = asyncio.run(observe(**local, **options))
    assert real["A"] == of_peer
    with knhk.Cluster(nodes=2, subject=subject_of(tmp_path, "", "aiodns").file, store=tmp_path) as cluster:
        cluster.fault("dns", nodes=[1], **fault)
        assert cluster[1].client.observe(options) == real
        assert cluster[1].client.cancelled() == "ARES_ECANCELLED"


def test_the_stand_in_does_not_answer_for_a_name_server_of_the_subject(tmp_path):
    with (
        pytest.raises(NotStarted, match=r"asks the name server at 10\.77\.0\.1"),
        knhk.Cluster(nodes=2, subject=subject_of(tmp_path, "", "aiodns").file, store=tmp_path) as cluster,
    ):
        cluster[1].client.observe({"nameservers": ["10.77.0.1"]})
