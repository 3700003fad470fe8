"""Tells the kinds of Docker engines apart.  The runner needs one whose root is the root of this machine."""

from __future__ import annotations

from functools import cache
from typing import Any

from harness.backends.containers.tools import ELSEWHERE
from harness.backends.docker.engine import connect, engine_errors
from harness.support.engine_choice import chosen_engine
from harness.support.errors import HostError
from harness.support.system import is_linux


def engine_info() -> dict[str, Any]:
    """Return what the engine says about itself.  Raises HostError."""
    client = connect()
    try:
        with engine_errors("docker"):
            return dict(client.info())
    finally:
        client.close()


def is_desktop(info: dict[str, Any]) -> bool:
    return "Docker Desktop" in info.get("OperatingSystem", "")


def why_unfit(info: dict[str, Any]) -> str | None:
    """Return one line if an adapter's containers cannot run on this engine, else None."""
    options = " ".join(info.get("SecurityOptions") or ())
    engine = chosen_engine()
    if not is_linux():
        return ELSEWHERE
    if engine.socket is None:
        return f"the engine is remote ({engine.address}); run knhk on its machine, with its socket"
    if "name=rootless" in options:
        return "the engine is rootless, so its containers cannot mount disks; use an engine that runs as root"
    if "name=userns" in options:
        return "the engine remaps users, so its containers cannot mount disks; use one without userns-remap"
    return None


@cache
def why_no_runner() -> str | None:
    try:
        return why_unfit(engine_info())
    except HostError as error:
        return str(error)
