"""Builds the command line and the access token of the UDP relay.

The relay (`faults.relay_udp`) is a proxy between the nodes that drops, delays or changes their packets.  The local and
Docker backends start one for each run over QUIC, and control it through its HTTP API.

That API requires a token, so that only this harness can change the faults.  The token is passed in a file, because
every user of the machine can read a command line.
"""

from __future__ import annotations

import secrets
from pathlib import Path, PurePath

from harness.backends.real.configuration import write_secret

TOKEN_FILE = "relay.token"


def make_relay_token(directory: Path) -> str:
    """Write a new token into a file in `directory` that only its owner can read, and return the token."""
    token = secrets.token_urlsafe(32)
    write_secret(directory / TOKEN_FILE, token)
    return token


def relay_command(python: str, listen: str, directory: PurePath, *, seed: int = 0) -> list[str]:
    """Return the command that starts a relay with its API on `listen`, and its token file in `directory`.

    Run it where Python can import `faults`: in `harness.support.places.ROOT`, or in our container image.
    """
    options = ["--listen", listen, "--seed", str(seed), "--token-file", str(directory / TOKEN_FILE)]
    return [python, "-m", "faults.relay_udp", *options]
