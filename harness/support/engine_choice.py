"""Finds the engine that the user has chosen, by the rule of the program `docker`.

The first of these counts: DOCKER_HOST, DOCKER_CONTEXT, the context of `docker context use`, the default socket.
Compose follows that rule, so the harness must.  Docker's library does not: version 7.1 knows no contexts, and 7.2 takes
the default engine if it does not find the context.
"""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path
from typing import Any, NamedTuple

from harness.support.errors import HostError

SOCKET = Path("/var/run/docker.sock")
"""Where the default engine listens."""


class ChosenEngine(NamedTuple):
    address: str
    chosen_by: str = ""
    """For messages, such as "DOCKER_HOST".  It is empty for the default engine."""
    certificates: Path | None = None
    """The folder with a context's files for TLS."""
    verifies: bool = True

    @property
    def socket(self) -> Path | None:
        """None for another kind of address."""
        return Path("/", self.address.removeprefix("unix://")) if self.address.startswith("unix://") else None


def client_directory() -> Path:
    """Return the folder with the settings, contexts and plugins of the program `docker`."""
    return Path(os.path.expanduser(os.environ.get("DOCKER_CONFIG") or "~/.docker"))  # noqa: PTH111  (Path may raise)


def chosen_context() -> str | None:
    if os.environ.get("DOCKER_HOST"):
        return None
    name = os.environ.get("DOCKER_CONTEXT")
    if not name:
        try:
            name = json.loads((client_directory() / "config.json").read_bytes())["currentContext"]
        except (OSError, ValueError, KeyError, TypeError):  # `docker` also goes on without its settings
            return None
    return str(name) if name and name != "default" else None


def chosen_engine() -> ChosenEngine:
    """Raises HostError if the chosen context cannot be read."""
    if address := os.environ.get("DOCKER_HOST"):
        return ChosenEngine(address, "DOCKER_HOST")
    if name := chosen_context():
        return _engine_of_context(name)
    return ChosenEngine(f"unix://{SOCKET}")


def _engine_of_context(name: str) -> ChosenEngine:
    contexts, key = client_directory() / "contexts", hashlib.sha256(os.fsencode(name)).hexdigest()
    file, certificates = contexts / "meta" / key / "meta.json", contexts / "tls" / key / "docker"
    context = f'the Docker context "{name}"'
    try:
        endpoint = json.loads(file.read_bytes())["Endpoints"]["docker"]
        return ChosenEngine(
            address=str(endpoint["Host"]),
            chosen_by=context,
            certificates=certificates if certificates.is_dir() else None,
            verifies=not endpoint.get("SkipTLSVerify"),
        )
    except FileNotFoundError:
        raise HostError(f"{context} is not in {contexts}; `docker context ls` lists the contexts") from None
    except (OSError, ValueError, KeyError, TypeError):
        raise HostError(f"{context} has no readable address in {file}") from None


def engine_client(timeout_s: int) -> Any:
    """Return a client of the chosen engine.  Raises HostError, and the errors of Docker's library."""
    import docker  # it is slow to import

    engine = chosen_engine()
    if chosen_context() is None:  # the library reads the variables for TLS
        return docker.from_env(timeout=timeout_s, environment={**os.environ, "DOCKER_HOST": engine.address})
    tls = None
    if engine.certificates is not None:
        files = {file.name: str(file) for file in engine.certificates.iterdir()}
        identity = (files["cert.pem"], files.get("key.pem")) if "cert.pem" in files else None
        tls = docker.TLSConfig(client_cert=identity, ca_cert=files.get("ca.pem"), verify=engine.verifies)
    return docker.DockerClient(engine.address, timeout=timeout_s, tls=tls)
