"""A registry on this machine's loopback, from which a job can really pull an image that the engine does not have."""

import hashlib
import io
import json
import secrets
import subprocess
import tarfile
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"


def digest_of(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def descriptor(kind, content):
    return {"mediaType": f"application/vnd.docker.{kind}", "size": len(content), "digest": digest_of(content)}


def files_of(image):
    """Return the manifest and the blobs by their references.  A label makes it another image than the engine's."""
    saved = subprocess.run(["docker", "save", image], capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(saved)) as archive:
        (entry,) = json.load(archive.extractfile("manifest.json"))
        settings = json.load(archive.extractfile(entry["Config"]))
        layers = [archive.extractfile(layer).read() for layer in entry["Layers"]]
    settings["config"]["Labels"] = {"knhk.test.copy": secrets.token_hex(8)}
    config = json.dumps(settings).encode()
    fields = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": descriptor("container.image.v1+json", config),
        "layers": [descriptor("image.rootfs.diff.tar.gzip", layer) for layer in layers],
    }
    manifest = json.dumps(fields).encode()
    return {"latest": manifest} | {digest_of(content): content for content in (manifest, config, *layers)}


def remove_images(*names):
    """It is no error if the engine lacks them."""
    subprocess.run(["docker", "image", "rm", *names], capture_output=True, check=False)


@contextmanager
def published(image):
    """Serve a copy of one of the engine's images, and yield the name of that copy."""
    files = files_of(image) | {"": b"{}"}  # the engine first asks for /v2/

    class Handler(BaseHTTPRequestHandler):
        def do_HEAD(self):
            content = files.get(self.path.rpartition("/")[2])
            if content is None:
                self.send_error(404)
                return None
            self.send_response(200)
            self.send_header("Content-Type", MANIFEST if "/manifests/" in self.path else "application/octet-stream")
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Docker-Content-Digest", digest_of(content))
            self.end_headers()
            return content

        def do_GET(self):
            self.wfile.write(self.do_HEAD() or b"")

        def handle(self):
            is_tls = self.rfile.peek(1).startswith(b"\x16")  # the engine tries that first, and would wait for an answer
            if not is_tls:
                super().handle()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        name = f"127.0.0.1:{server.server_port}/{image}"
        try:
            yield name
        finally:
            server.shutdown()
            remove_images(name)
