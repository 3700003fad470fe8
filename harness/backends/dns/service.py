"""The name service of one run: what each look-up gets, and which node may have a new address.

Both faults must leave a correct system alone, so they have these limits:

- A look-up of a node's own name is never hit.  Real machines have that name in /etc/hosts.
- A node that is still starting is not hit.  Many servers end if they cannot resolve a name in their configuration,
  and count on a supervisor to start them again.
- A node moves only if a peer has looked up its name, and no program was given its address.

A node counts as starting after another fault has restarted it.  A node without clients also counts as starting after
its first start, if it had looked up nothing before the fault.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from ipaddress import IPv4Interface
from pathlib import Path
from typing import Any, NamedTuple

from checkers.exposure.protocols import DNS, USES
from checkers.history import NOTHING_TO_HIT
from faults.fault import Proof
from faults.kinds.custom import Custom
from faults.kinds.dns import TOLERANCE, Dns
from faults.kinds.kind import BaseFault
from faults.kinds.new_address import NewAddress
from faults.switch import interface
from harness.backends.adapter_calls import idle_nodes
from harness.backends.dns.settings import NO_SUCH_NAME, SERVER_FAILURE
from harness.backends.dns.zone import Zone, zone_of
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import Host
from harness.subjects.adapter.addresses import AddressBook, FileBook, movable
from harness.subjects.adapter.cluster import host_names
from harness.subjects.subject import Subject, not_tolerated

START_NS = 10 * SECOND
"""A node counts as starting for so long."""
SHORT_TTL_S = 1
"""In a run with these faults, a cache that follows the records soon asks again."""
CODES = {"temporary-failure": SERVER_FAILURE, "no-such-name": NO_SUCH_NAME, "late": 0}
NO_LOOK_UPS = "no node has looked up another node's name, so faults of DNS had nothing to hit"
NO_LATER_LOOK_UPS = (
    "a dns fault met no lookup, as when connections stay open or answers are cached; a reset during the fault makes "
    "nodes connect again"
)
Tell = Callable[[int, str, dict[str, Any]], None]


def may_hit_names(plan: Plan, subject: Subject) -> bool:
    """Whether the run must be ready for these faults.  A script or a user's own fault chooses its faults later."""
    kinds = {type(planned.fault) for planned in plan.faults}
    chooses_later = plan.is_open or Custom in kinds
    return Dns in kinds or NewAddress in kinds or (chooses_later and TOLERANCE.word in subject.tolerates)


def why_not_ready(fault: BaseFault, plan: Plan, subject: Subject) -> str | None:
    """Return the reason against a fault that a script or a user's own fault adds to the run."""
    if isinstance(fault, Dns | NewAddress) and not may_hit_names(plan, subject):
        return not_tolerated(subject, TOLERANCE.word)
    return None


class Fate(NamedTuple):
    """What the faults do to one look-up.  `code` is that of the error, or 0."""

    code: int = 0
    delay_ns: int = 0


class Move(NamedTuple):
    node: int
    old: str
    new: str
    prefix_length: int


class NameService:
    """`interfaces` has the address of each host of the zone, such as "10.77.0.1/24".  Times are in nanoseconds.

    Until `expect_faults`, it only answers, and notes who asks.  `tell` records an event of a node.
    """

    def __init__(self, plan: Plan, zone: Zone, interfaces: Sequence[str], tell: Tell) -> None:
        self.zone = zone
        self.retired: set[str] = set()
        """The addresses that nodes have left."""
        self.watchers: list[Callable[[Move], object]] = []
        self._nodes, self._idle = plan.cluster.nodes, idle_nodes(plan)
        self._interfaces, self._tell = interfaces, tell
        self._book: AddressBook | None = None
        self._fixed: Collection[int] = ()
        self._in_force: dict[str, Dns] = {}
        self._hits: Counter[str] = Counter()
        self._askers: set[int] = set()
        self._looked_up: set[int] = set()
        self._started_at: dict[int, int] = {}
        self._spared: set[int] = set()  # for START_NS after their latest start

    def expect_faults(self, book: AddressBook, *, fixed: Collection[int] = ()) -> None:
        """Call this before any node starts.  The `fixed` nodes have addresses that the subject has chosen."""
        self._book, self._fixed = book, fixed
        self.zone = self.zone._replace(ttl_s=SHORT_TTL_S)
        for number, ips in enumerate(self.zone.ips):
            book.add(number, ips[0])

    @property
    def expects_faults(self) -> bool:
        return self._book is not None

    def for_adapter(self, host: Host) -> Host:
        return host if self._book is None else movable(host, self._book)

    def note_start(self, node: int, now: int) -> None:
        """The first start of a node is usually over before the first fault."""
        is_restart = node in self._started_at
        self._started_at[node] = now
        if is_restart or self._in_force:
            self._spared.add(node)

    def apply(self, name: str, fault: Dns) -> None:
        self._in_force[name] = fault
        # The load may not have waited for a node without clients.  Its first look-up shows that it runs.
        self._spared.update(node for node in self._idle if node in self._started_at and node not in self._askers)

    def lift(self, name: str) -> Proof:
        self._in_force.pop(name, None)
        if hits := self._hits.pop(name, 0):
            return {"bites": hits, "look_ups": hits}
        return {"bites": 0, "skipped": NO_LATER_LOOK_UPS} if self._askers else _without_lookups()

    def may_delay(self, asker: int) -> bool:
        return any(fault.delay_ms and asker in fault.nodes for fault in self._in_force.values())

    def look_up(self, asker: int, name: str, now: int) -> Fate:
        """Note a look-up, and decide its fate.  A job of a compose project is no node, and does not count."""
        named = self.zone.names.get(name, ())
        if asker >= self._nodes or all(number == asker for number in named):
            return Fate()
        self._looked_up.update(number for number in named if number != asker)
        if asker not in self._askers:
            self._askers.add(asker)
            self._tell(asker, USES, {"protocol": DNS, "names": [name]})
        fate = Fate()
        if asker in self._spared and now < self._started_at[asker] + START_NS:
            return fate
        for id, fault in self._in_force.copy().items():  # on real nodes, another thread starts and ends faults
            if fault.hits(asker, named):
                self._hits[id] += 1
                fate = Fate(fate.code or CODES[fault.answer], max(fate.delay_ns, fault.delay_ms * MILLISECOND))
        return fate

    def reply(self, asker: int, message: bytes, now: int, *, over_tcp: bool) -> tuple[bytes | None, int]:
        """Return the answer to a message of DNS, if it gets one, and its delay."""
        from harness.backends.dns.messages import answer_to

        fate = Fate()

        def look_up(name: str) -> int:
            nonlocal fate
            fate = self.look_up(asker, name, now)
            return fate.code

        answer = answer_to(message, self.zone, look_up, over_tcp=over_tcp)
        return answer, fate.delay_ns

    def movable(self, nodes: Iterable[int]) -> list[int]:
        return [node for node in nodes if not self._why_kept(node)]

    def _why_kept(self, node: int) -> str:
        assert self._book is not None
        if node not in self._looked_up:
            return "no peer has looked up its name"
        if node in self._fixed:
            return "the project gives it an ipv4_address"
        if self._book.is_pinned(node):
            return "the adapter has passed on its ip in place of its name"
        if self._free_address(node) is None:
            return "its subnet has no unused address"
        return ""

    def _free_address(self, node: int) -> str | None:
        """Count down from the end of the subnet, so that a reader of logs can tell a new address from a first one."""
        subnet = IPv4Interface(self._interfaces[node]).network
        used = self.retired.union(*self.zone.ips)
        for index in range(subnet.num_addresses - 2, 1, -1):
            ip = str(subnet[index])
            if ip not in used and not ip.endswith((".0", ".255")):
                return ip
        return None

    def move(self, nodes: Iterable[int]) -> list[Move]:
        """Give new addresses to those of these stopped nodes that may still have one."""
        moves = []
        for node in nodes:
            new = self._free_address(node)
            if self._book is None or new is None or self._why_kept(node):
                continue
            move = Move(node, self.zone.ips[node][0], new, IPv4Interface(self._interfaces[node]).network.prefixlen)
            self.retired.add(move.old)
            self.zone.ips[node][0] = new
            self._book.add(node, new)
            for watcher in self.watchers:
                watcher(move)
            moves.append(move)
        return moves

    def proof_of(self, fault: NewAddress, moves: Sequence[Move]) -> Proof:
        if moves:
            return {"bites": len(moves), "addresses": ", ".join(f"{move.old} to {move.new}" for move in moves)}
        if not self._askers:
            return _without_lookups()
        called = [node for node in fault.nodes if node in self._looked_up and self._why_kept(node)]
        if not called:
            return {"bites": 0, "kept": "no peer had looked up the name"}
        name = self.zone.hostnames[called[0]]
        return {"bites": 0, "skipped": f"{name} keeps its address, because {self._why_kept(called[0])}"}


def _without_lookups() -> Proof:
    return {"bites": 0, "skipped": NO_LOOK_UPS, NOTHING_TO_HIT: NO_LOOK_UPS}


def service_of_nodes(plan: Plan, tell: Tell, book: AddressBook | None) -> NameService:
    """Return the service for the usual names and addresses.  With a `book`, it expects faults."""
    interfaces = list(map(interface, range(plan.cluster.nodes)))
    service = NameService(plan, zone_of(host_names(plan.cluster.nodes, plan.roles), interfaces), interfaces, tell)
    if book is not None:
        service.expect_faults(book)
    return service


def service_of_servers(plan: Plan, subject: Subject, tell: Tell, directory: Path) -> NameService | None:
    """Return None if /etc/hosts is enough.  A program that tolerates faults of DNS may ask only DNS, in each run."""
    if may_hit_names(plan, subject):
        return service_of_nodes(plan, tell, FileBook(directory))
    if TOLERANCE.word in subject.tolerates:
        return service_of_nodes(plan, tell, None)
    return None


def ready_for_faults(service: NameService | None) -> NameService:
    assert service is not None  # `why_not_ready` has refused the fault otherwise
    return service
