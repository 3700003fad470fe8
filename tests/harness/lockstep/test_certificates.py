"""The wall clocks of simulated servers start when the subject's certificates are valid."""

import os
import re
import ssl
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

import knhk
from harness.backends.simulator.lockstep.servers.wall_start import WallStart
from harness.cli.parser import main
from harness.fit.cluster import images
from harness.run.execution import execute
from harness.subjects import certificates
from harness.subjects.certificates import certificates_at
from harness.subjects.subject import read_subject
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.simulated_containers.busybox import Project, log_of, needs_busybox, script
from tests.harness.subjects.images.archives import file

PEM, DER = serialization.Encoding.PEM, serialization.Encoding.DER
FIRST, MADE = datetime(2026, 1, 1, tzinfo=UTC), datetime(2029, 3, 4, 23, 59, 50, tzinfo=UTC)
DAY, HOUR = timedelta(days=1), timedelta(hours=1)
KEY = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(32))
KEY_PEM = KEY.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())

SERVER = """
import socket, ssl, sys
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
listener, elements = socket.create_server(("", 7000)), []
while True:
    try:
        with context.wrap_socket(listener.accept()[0], server_side=True) as link:
            elements += link.recv(99).decode().split()
            link.sendall(" ".join(["set", *elements]).encode())
    except OSError:
        pass
"""
ADAPTER = """
import socket, ssl, sys
from pathlib import Path

HERE = Path(__file__).parent

def certificate(node):
    return HERE / "cert.pem"

def command(node):
    return [sys.executable, "-S", HERE / "server.py", certificate(node)]

class Client:
    def __init__(self, node):
        self.ip, self.context = node.ip, ssl.create_default_context(cafile=certificate(node))

    def add(self, key, value):
        with self.context.wrap_socket(socket.create_connection((self.ip, 7000)), server_hostname="shop") as link:
            link.sendall(f"{value} ".encode())
            return [int(word) for word in link.recv(999).split()[1:]]

    def read(self, key):
        return self.add(key, "")
"""
SHORT = {
    "cluster": {"nodes": 1, "deadline_s": 1},
    "load": {"duration_s": 0.3},
    "workloads": [{"type": "gset", "objects": 1, "clients": 1, "rate": 10}],
}


def certificate(begin=MADE, lifetime=DAY, *, key=KEY, form=PEM):
    name = x509.Name.from_rfc4514_string("CN=shop")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, begin, begin + lifetime)
    return builder.sign(key, None if key is KEY else hashes.SHA256()).public_bytes(form)


def shop(folder, files, adapter=""):
    keys = 'name = "shop"\nadapter = "adapter.py"\ntypes = ["gset"]\nstart_s = 1\nnodes = 1\n'
    own = {"subject.toml": keys.encode(), "adapter.py": (ADAPTER + adapter).encode(), "server.py": SERVER.encode()}
    for name, content in (own | files).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    return folder / "subject.toml"


def start_of(folder, files):
    return datetime.fromtimestamp(WallStart(read_subject(shop(folder, files))).start_ns // 10**9, UTC)


def run(subject):
    return knhk.run(knhk.campaign("x", **SHORT), seed=1, backend="sim", subject=subject, store=subject.parent / "runs")


def test_the_dates_are_those_that_were_signed_in_each_form(tmp_path):
    lifetime = 30 * 365 * DAY  # from 2050 on, a date has another form
    pem = certificate(lifetime=lifetime)
    files = {
        "rsa.crt": certificate(lifetime=lifetime, key=rsa.generate_private_key(65537, 1024)),
        "ec.der": certificate(lifetime=lifetime, key=ec.generate_private_key(ec.SECP256R1()), form=DER),
        "with-key.pem": KEY_PEM + pem,
        "windows": pem.replace(b"\n", b"\r\n"),
        "settings.py": f"AUTHORITY = {pem!r}".encode(),
        "settings.yaml": b"authority: |\n  " + pem.replace(b"\n", b"\n  "),
    }
    damaged = {"cut.pem": pem[:100], "empty.pem": b"", "month.der": ssl.PEM_cert_to_DER_cert(pem.decode())}
    damaged["month.der"] = damaged["month.der"].replace(b"290304", b"291304")
    shop(tmp_path, files | damaged)
    os.mkfifo(tmp_path / "pipe.pem")
    (tmp_path / "circle").symlink_to(tmp_path)
    dates = [int(moment.timestamp()) * 10**9 for moment in (MADE, MADE + lifetime)]
    assert sorted(certificates_at(tmp_path)) == [(*dates, str(tmp_path / name)) for name in sorted(files)]


@pytest.mark.parametrize(("lifetime", "room"), [(HOUR, HOUR / 3), (DAY, 11 * HOUR), (90 * DAY, DAY)])
def test_the_start_leaves_room_for_skews(tmp_path, lifetime, room):
    files = {".certs/ca.pem": certificate(MADE - 400 * DAY, 3650 * DAY), ".certs/n0.pem": certificate(MADE, lifetime)}
    assert MADE + room <= start_of(tmp_path, files) <= MADE + lifetime - room


@pytest.mark.parametrize(
    "others",
    [
        {f"tests/old{number}.pem": certificate(FIRST - DAY, (30 + number) * DAY) for number in range(3)},
        {"tests/cert.pem": certificate(MADE - 9 * DAY, 9 * DAY + HOUR)},
        {"tests/ends-at-once.pem": certificate(MADE + HOUR, timedelta(seconds=1))},
        {"tests/later.pem": certificate(MADE + 999 * DAY)},
        {"authorities/cert.pem": certificate(MADE + 9 * DAY) * 30},
        {"env/pyvenv.cfg": b"", "env/cert.pem": certificate(MADE + 9 * DAY)},
        {"runs/x/20290101T000000.000000Z-0/nodes/cert.pem": certificate(MADE + 9 * DAY)},
    ],
    ids=["expired", "nearly-expired", "short", "future", "bundle", "environment", "store"],
)
def test_certificates_that_no_node_uses_do_not_move_the_start(tmp_path, others):
    assert start_of(tmp_path, {"certs/cert.pem": certificate(), **others}) == datetime(2029, 3, 5, 11, tzinfo=UTC)


def test_the_usual_start_stays_if_it_suits(tmp_path):
    assert start_of(tmp_path, {}) == FIRST
    files = {"cert.pem": certificate(FIRST - DAY, 2 * DAY), "old.pem": certificate(FIRST - 9 * DAY)}
    assert start_of(tmp_path, files) == FIRST


def test_the_search_has_a_limit_and_begins_with_likely_folders(tmp_path, monkeypatch):
    shop(tmp_path, {f"{folder}/{number}.pem": certificate() for folder in ("a", "b", "tls") for number in range(9)})
    monkeypatch.setattr(certificates, "ENTRIES_MAX", 12)
    assert {found.source for found in certificates_at(tmp_path)} == {f"{tmp_path}/tls/{n}.pem" for n in range(9)}


@needs_virtual_time
def test_a_new_certificate_works_and_the_plan_outlives_its_renewal(tmp_path):
    subject = shop(tmp_path, {"cert.pem": KEY_PEM + certificate()})
    first = run(subject)
    assert first.verdict.validity == "valid" and first.plan.start_date == FIRST.date()
    (tmp_path / "cert.pem").write_bytes(KEY_PEM + certificate(MADE + 500 * DAY))
    assert execute(first.plan, subject=read_subject(subject)).verdict.validity == "valid"


@needs_virtual_time
def test_a_certificate_that_the_adapter_writes_for_a_node_works(tmp_path):
    adapter = f"""
def certificate(node):
    return node.data / "own"
def files(node):
    return {{"own": bytes.fromhex("{(KEY_PEM + certificate()).hex()}")}}
"""
    assert run(shop(tmp_path, {}, adapter)).verdict.validity == "valid"


@needs_virtual_time
def test_an_expired_certificate_is_named_and_the_adapter_is_not_blamed(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    subject = shop(tmp_path, {"cert.pem": KEY_PEM + certificate(FIRST - 9 * DAY)})
    assert main(["check-subject", "--subject", str(subject), "--backend", "sim"]) == 64
    output = capsys.readouterr().out
    assert "cert.pem is valid from 2025-12-23 00:00 UTC to 2025-12-24 00:00 UTC; renew it" in output
    assert "adapter is wrong" not in output


@needs_busybox
def test_a_warm_project_starts_within_the_life_of_the_certificate_in_its_image(own_cache, tmp_path, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none")
    monkeypatch.setattr(images, "COLD_SHARE", 0)
    project = Project(tmp_path, monkeypatch)
    project.offer_image(file("etc/shop/cert.pem", certificate()), created=f"{MADE:%Y-%m-%dT%H:%M:%SZ}")
    project.write({"db": script("set +x; echo at $(date +%s); exec sleep 999")})
    log = log_of(project.run())
    start = datetime.fromtimestamp(int(re.search(r"at (\d{10})", log)[1]), UTC)
    assert "files of an earlier start" in log and MADE + 12 * HOUR < start < MADE + 20 * HOUR
