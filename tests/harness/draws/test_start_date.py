"""A seed draws the date on which a simulated run begins."""

import re
from datetime import UTC, date, datetime
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

import knhk
from harness.explain.conditions import condition_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import encode_plan
from harness.plan.start_date import FIRST_DATE, LAST_DATE
from harness.plan.stored_plan import read_plan
from harness.run.execution import execute
from harness.shrink.shrink import Shrinker
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.harness.aio import encrypted_set
from tests.harness.aio.programs_here import a_program, run_alone, starting_with
from tests.harness.lockstep.odd_subject import lives_of, needs_virtual_time, run_odd

SHORT = {"cluster": {"nodes": 1, "deadline_s": 1}, "load": {"duration_s": 0.3}, "workloads": [{"type": "gset"}]}
FORGETS = """
from knhk.node import Answer

class Node:
    def __init__(self, config, records):
        self.elements = set()
    def start(self, now):
        return []
    timer = receive = persisted = lambda *_: []
    def submit(self, now, request):
        if request.action == "add" and now.wall < %d * 10**9:
            self.elements.add(request.value)
        yield Answer(request, None if request.action == "add" else sorted(self.elements, key=str))
"""
"""A set that ignores each add from a given Unix time on."""


def date_of(unix_s):
    return datetime.fromtimestamp(unix_s, UTC).date()


def test_seeds_draw_each_year_and_change_nothing_else():
    campaign = knhk.campaign("x", **SHORT)
    plans = [plan_for(campaign, seed, RunTarget(), source="x", outline=True) for seed in range(60)]
    assert {plan.start_date.year for plan in plans} == set(range(FIRST_DATE.year, LAST_DATE.year + 1))
    campaign = read_campaign(bundled()["registers"])
    plan, undated = plan_for(campaign, 1, RunTarget(), source="x"), compile_campaign(campaign, 1, source="x")
    assert (plan.operations, plan.faults) == (undated.operations, undated.faults)


def test_real_nodes_and_native_servers_get_no_date(tmp_path):
    campaign = knhk.campaign("x", **SHORT)
    server = read_subject(a_program(tmp_path, "def command(node):\n    return ['true']\nclass Client: ...\n"))
    for where in (RunTarget("local"), RunTarget("sim", server)):
        assert plan_for(campaign, 1, where, source="x").start_date == FIRST_DATE


def test_a_stored_plan_keeps_its_date(tmp_path):
    plan, file = plan_for(knhk.campaign("x", **SHORT), 1, RunTarget(), source="x"), tmp_path / "plan.json"
    for day, is_written in ((date(2031, 5, 17), True), (FIRST_DATE, False)):
        file.write_bytes(encode_plan(replace(plan, start_date=day)))
        assert ("start_date" in file.read_text()) == is_written
        run = execute(read_plan(file))
        assert {date_of(event.event.wall / 1e9) for event in run.evidence.told("started", "committed")} == {day}
    file.write_bytes(encode_plan(replace(plan, start_date=date(1969, 12, 31))))
    with pytest.raises(BadInput, match="start_date"):
        read_plan(file)


@pytest.mark.parametrize(("from_s", "needs_date"), [(1_767_300_000, True), (0, False)], ids=["later", "always"])
def test_the_smallest_schedule_names_the_date_only_if_the_failure_needs_it(tmp_path, from_s, needs_date):
    (tmp_path / f"forgets_{from_s}.py").write_text(FORGETS % from_s)
    (tmp_path / "subject.toml").write_text(f'name = "s"\npython = "forgets_{from_s}:Node"\ntypes = ["gset"]')
    where = RunTarget("sim", read_subject(tmp_path / "subject.toml"))
    plan = plan_for(knhk.campaign("x", **SHORT), 1, where, source="x")
    lost = execute(plan, subject=where.subject).verdict.results
    target = next(f"{result.checker}/{anomaly.name}" for result in lost for anomaly in result.anomalies)
    shrinker = Shrinker(plan, target, where=where, budget_s=600)
    list(shrinker.steps())
    line = f"    with wall clocks that start on {plan.start_date}"
    assert condition_lines(shrinker.plan, "sim") == ([line] if needs_date else [])


def test_an_asyncio_program_and_its_files_have_the_date(tmp_path):
    line = (
        "(node.data / 'f').write_text('x'); print('at', __import__('time').time(), (node.data / 'f').stat().st_mtime)"
    )
    run = run_alone(a_program(tmp_path, starting_with(line)), **SHORT)
    times = re.search(r"at (\S+) (\S+)", (run.path / "log.txt").read_text()).groups()
    assert {date_of(float(time)) for time in times} == {run.plan.start_date} != {FIRST_DATE}


@needs_virtual_time
def test_a_maelstrom_program_has_the_date(tmp_path):
    run = run_odd(tmp_path, "fine")
    assert date_of(lives_of(run, 0)[0]["clock"]) == run.plan.start_date != FIRST_DATE


def write_certificate(folder, name, end, authority):
    key = authority if name == "authority" else ec.generate_private_key(ec.SECP256R1())
    issuer, subject = (x509.Name.from_rfc4514_string(f"CN={common}") for common in ("authority", name))
    certificate = (
        x509.CertificateBuilder(issuer, subject, key.public_key(), 1 + len(name), datetime(2025, 1, 1), end)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("node")]), False)
        .add_extension(x509.BasicConstraints(name == "authority", None), True)
        .sign(authority, hashes.SHA256())
    )
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    (folder / f"{name}.pem").write_bytes(certificate.public_bytes(pem))
    (folder / f"{name}.key").write_bytes(key.private_bytes(pem, form, serialization.NoEncryption()))


def test_a_certificate_from_a_file_does_not_expire_with_a_later_date(tmp_path):
    authority = ec.generate_private_key(ec.SECP256R1())
    ends = {"authority": datetime(2026, 1, 2), "valid": datetime(2026, 1, 2), "expired": datetime(2025, 12, 31)}
    for name, end in ends.items():
        write_certificate(tmp_path, name, end, authority)
    source = Path(encrypted_set.__file__).read_text()
    source += f"""
from pathlib import Path
PORTS = {{"valid": 7000, "expired": 7001}}
def prepare(nodes):
    for file in Path({str(tmp_path)!r}).glob("*.[pk]e[my]"):
        (nodes[0].shared / file.name).write_bytes(file.read_bytes())
"""
    run = run_alone(a_program(tmp_path, source), cluster={"nodes": 2, "deadline_s": 3}, load={"duration_s": 0.3})
    assert run.plan.start_date > date(2026, 1, 2) and run.verdict.validity == "valid"
    reached = set(re.findall(r"reached (\w+) (\w+)", (run.path / "log.txt").read_text()))
    assert reached == {("tls", "valid"), ("quic", "valid")}
