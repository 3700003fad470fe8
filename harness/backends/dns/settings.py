"""The files that make programs ask our resolver for the names of the nodes."""

from __future__ import annotations

import re
from pathlib import Path

RESOLVER, PORT = "127.0.0.11", 53
"""Where programs expect the resolver of a Docker network."""
UDP_BYTES_MAX = 4096
SERVER_FAILURE, NO_SUCH_NAME = 2, 3
"""Codes of an answer (RFC 1035)."""
RESOLV_CONF = Path("/etc/resolv.conf")
RESOLV_CONF_TEXT = f"nameserver {RESOLVER}\n"
NSSWITCH_CONF = Path("/etc/nsswitch.conf")
NSCD = Path("/var/run/nscd")


def resolver_files(directory: Path, *, without_daemons: bool) -> dict[Path, Path]:
    """Make files in `directory`, and return each by the path of this machine that it must cover.

    glibc may ask a daemon of this machine before any name server, such as nscd or systemd-resolved.  Those know no
    node.  So they must be left out, unless /etc/hosts has the names.
    """
    texts = {RESOLV_CONF: RESOLV_CONF_TEXT}
    if without_daemons and NSSWITCH_CONF.exists():
        texts[NSSWITCH_CONF] = re.sub(r"(?m)^\s*hosts:.*$", "hosts: files dns", NSSWITCH_CONF.read_text())
    for target, text in texts.items():
        (directory / target.name).write_text(text)
    targets = list(texts)
    if without_daemons:
        (directory / NSCD.name).mkdir(exist_ok=True)
        targets.append(NSCD)
    return {target: directory / target.name for target in targets if target.exists()}
