"""Writes the tables of faults and backends, by asking each backend's `support`.

Each column is a small subject of one kind on one backend.  The subject first gets every condition: each key that its
file can have, each tool of a machine, both transports and both wirings.  What is then impossible is never possible.
The conditions are then taken away one at a time, and a fault needs those without which it becomes impossible.

Stand-ins answer for the tools, so the tables are the same on every machine.
"""

import tempfile
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

from msgspec.structs import replace

from faults.kinds import row_of
from faults.planned import all_capabilities
from harness.backends.containers import support as containers
from harness.backends.kind import Finding
from harness.backends.local import disks
from harness.backends.namespaces import client_toxics, lost_replies, proxies, server_clocks
from harness.backends.registry import BACKENDS
from harness.backends.support import possible
from harness.fit.runnable.abilities import probe_plan
from harness.plan.campaign import Transport, Wiring
from harness.subjects import hooks
from harness.subjects.subject import REFERENCE, Subject, read_subject
from harness.support.errors import BadInput

YES, NEVER = "yes", "-"


class Column(NamedTuple):
    kind: str
    backend: str


UNMODIFIED = (
    Column("server", "sim"),
    Column("server", "local"),
    Column("image", "docker"),
    Column("compose", "sim"),
    Column("compose", "docker"),
    Column("asyncio", "sim"),
    Column("asyncio", "local"),
    Column("Maelstrom", "sim"),
    Column("Maelstrom", "local"),
)
WRITTEN_FOR_THE_HARNESS = (
    Column("class", "sim"),
    Column("class", "local"),
    Column("command", "sim"),
    Column("command", "local"),
    Column("command", "docker"),
    Column("mesh", "sim"),
    Column("mesh", "local"),
    Column("mesh", "docker"),
)

SERVER = 'adapter = "server.py"\ntypes = ["register"]'
FILES = {
    "server": SERVER,
    "image": f'{SERVER}\nimage = "server"',
    "compose": SERVER,
    "asyncio": 'adapter = "program.py"\ntypes = ["register"]',
    "Maelstrom": 'maelstrom = "./node"\ntypes = ["broadcast"]',
    "class": 'python = "node:Node"',
    "command": 'command = ["./node", "{config}"]\nimage = "node"',
}
"""The subject file of each kind, without any condition.  The reference mesh has no file."""
KEYS = {
    "`clock`": ("offers", "clock"),
    "`byzantine`": ("offers", "byzantine"),
    "`lies`": ("offers", "lies"),
    "`failpoints`": ("offers", "failpoints"),
    "`member-changes`": ("offers", "member-changes"),
    "`duplicates`": ("tolerates", "duplicates"),
    "`skew`": ("tolerates", "skew"),
    "`kills`": ("tolerates", "kills"),
    "tolerates `byzantine`": ("tolerates", "byzantine"),
    "`data_files`": ("data_files", "log"),
    "actions": ("operator_actions", "compact"),
    "`previous`": ("previous", "previous.toml"),
    "`ports`": ("ports", "peer"),
}
"""The conditions in a subject file, each with its key and a value."""
TOOLS = ("disk images", "strace", "Toxiproxy", "libfaketime", "vDSO", "nftables")
DISK_IMAGES, STRACE, TOXIPROXY, LIBFAKETIME, VDSO, NFTABLES = TOOLS
QUIC, DIRECT, HOOKS = "QUIC", "direct", "hooks"


def rows(columns: Collection[Column]) -> Iterator[tuple[str, ...]]:
    """Yield the label and the cells of each fault.  Raises ValueError if the capabilities of one row differ."""
    with tempfile.TemporaryDirectory() as folder:
        _write_programs(Path(folder))
        answers = [_cells(column, Path(folder)) for column in columns]
    by_label: dict[str, tuple[str, ...]] = {}
    for capability in all_capabilities():
        row = row_of(capability)
        label = row.written or f"`{row.name}`"
        cells = tuple(answer[capability] for answer in answers)
        if by_label.setdefault(label, cells) != cells:
            raise ValueError(f"{capability} differs from the other capabilities of {label}; give it its own label")
    for label, cells in by_label.items():
        yield label, *cells


def _write_programs(folder: Path) -> None:
    """They never run, but `read_subject` looks at them."""
    (folder / "server.py").write_text("def command(node): ...\n")
    (folder / "program.py").write_text("async def start(node): ...\n")
    (folder / "signing.py").write_text("async def start(node): ...\nclass Actions:\n    def sign(self, part): ...\n")
    (folder / "node").write_text("#!/bin/sh\n")
    (folder / "node").chmod(0o755)


def _cells(column: Column, folder: Path) -> dict[str, str]:
    """Return the cell of each capability."""
    conditions = [*_keys_allowed(column.kind, folder), *TOOLS, QUIC, DIRECT, HOOKS]
    at_best = _possible(column, conditions, folder)
    without = {
        condition: _possible(column, [other for other in conditions if other != condition], folder)
        for condition in conditions
    }
    cells = dict.fromkeys(all_capabilities(), NEVER)
    for capability in at_best:
        needed = [condition for condition in conditions if capability not in without[condition]]
        cells[capability] = ", ".join(needed) or YES
    return cells


def _keys_allowed(kind: str, folder: Path) -> Iterator[str]:
    for condition in KEYS:
        try:
            subject = _subject(kind, [condition], folder)
        except BadInput:
            continue
        # A command's file may list this offer, but only an adapter has the methods that change members.
        if condition != "`member-changes`" or subject.kind.has_adapter:
            yield condition


def _possible(column: Column, conditions: Collection[str], folder: Path) -> set[str]:
    """Return the capabilities that the column has under these conditions, with any of their transports and wirings."""
    subject = _subject(column.kind, conditions, folder)
    transports: list[Transport] = ["tcp", "quic"] if QUIC in conditions else ["tcp"]
    wirings: list[Wiring] = ["relayed", "direct"] if DIRECT in conditions else ["relayed"]
    plans = [probe_plan(transport, wiring) for transport in transports for wiring in wirings]
    node_class = type("Node", (), {"sign": staticmethod(dict)} if HOOKS in conditions else {})
    hooks.why_no_lies.cache_clear()
    with _machine_with(conditions), patch.object(hooks, "class_of", lambda subject: node_class):
        return {name for plan in plans for name in possible(BACKENDS[column.backend].support(plan, subject))}


def _subject(kind: str, conditions: Collection[str], folder: Path) -> Subject:
    """Raises BadInput if the file of this kind cannot have one of the conditions."""
    if kind == "mesh":
        return REFERENCE
    values: dict[str, list[str]] = {}
    for key, value in (KEYS[condition] for condition in conditions if condition in KEYS):
        values.setdefault(key, []).append(value)
    plain = f'name = "subject"\n{FILES[kind]}\n'
    if HOOKS in conditions:
        plain = plain.replace("program.py", "signing.py")
    (folder / "previous.toml").write_text(plain)
    (folder / "subject.toml").write_text(plain + "".join(_line(key, listed) for key, listed in values.items()))
    subject = read_subject(folder / "subject.toml")
    # Only Docker can read a compose file, and `support` does not look into it.
    return replace(subject, compose="compose.yaml") if kind == "compose" else subject


def _line(key: str, values: list[str]) -> str:
    if key == "previous":
        return f"previous = {values[0]!r}\n"
    if key == "ports":
        return f"ports.{values[0]} = 7000\n"
    return f"{key} = {values!r}\n"


@contextmanager
def _machine_with(tools: Collection[str]) -> Iterator[None]:
    """Replace each function by which `support` looks at the machine."""

    def reason_against(tool: str) -> str | None:
        return None if tool in tools else f"no {tool}"

    def finding(tool: str) -> Finding:
        return Finding(tool in tools, tool, "")

    stand_ins = [
        (disks, "why_no_power_loss", lambda: reason_against(DISK_IMAGES)),
        (disks, "why_no_slow_disk", lambda: reason_against(STRACE)),
        (containers, "_why_no_slow_disk", lambda: reason_against(STRACE)),
        (client_toxics, "why_no_client_toxics", lambda: reason_against(NFTABLES)),
        (lost_replies, "why_no_lost_replies", lambda: reason_against(NFTABLES)),
        (proxies, "missing_tool", lambda: reason_against(TOXIPROXY)),
        (server_clocks, "reasons_against_library", lambda subject: {"a program with the shared C library": None}),
        (server_clocks, "libfaketime", lambda: finding(LIBFAKETIME)),
        (containers, "vdso", lambda: finding(VDSO)),
    ]
    with ExitStack() as patches:
        for module, name, stand_in in stand_ins:
            patches.enter_context(patch.object(module, name, stand_in))
        yield
