"""A node starts without loading the certificate authorities, and still exports its telemetry over HTTPS."""

import os
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from knhk_mesh.transport.certificate import NOT_AFTER, NOT_BEFORE
from tests.node_process import Node
from tests.waiting import PATIENCE_S


def write_certificate(path):
    key, name = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string("CN=collector")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, NOT_BEFORE, NOT_AFTER)
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.write_bytes(builder.sign(key, None).public_bytes(Encoding.PEM) + secret)


class Collector(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.server.has_export.set()


@pytest.mark.real_nodes
def test_a_collector_with_a_certificate_of_the_machine_gets_the_metrics(tmp_path, monkeypatch):
    certificate = tmp_path / "collector.pem"
    write_certificate(certificate)
    for variable in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"):  # the version of the SDK decides which one counts
        monkeypatch.setenv(variable, str(certificate))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    node = Node(tmp_path / "node")
    with ThreadingHTTPServer(("127.0.0.1", 0), Collector) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        server.has_export = threading.Event()
        threading.Thread(target=server.serve_forever, daemon=True).start()
        with node.config.open("a") as file:
            file.write(f'[telemetry]\nendpoint = "https://localhost:{server.server_port}"\ninterval_ms = 200\n')
        try:
            node.start()
            assert server.has_export.wait(PATIENCE_S)
        finally:
            node.end()
            server.shutdown()


def test_a_node_without_the_variable_keeps_the_default_authorities(tmp_path, monkeypatch):
    seen = []

    async def serve(settings):
        seen.append(os.environ.get("SSL_CERT_FILE"))

    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    monkeypatch.setattr("knhk_mesh.process.serve.serve", serve)
    Node(tmp_path / "node").run()
    assert seen == [None]
