"""Observes the effect of a fault on links, before the fault is lifted.

`CountedProof` reads the relay's own counters.  `ObservedProof` asks the nodes that dial the links.  They must report
that no echo has come since the fault began, or that the round trip has grown by the added latency.  A mesh may bypass
the relay.  So the effect must show on every link that carried data just before the fault.  Links of nodes that do not
answer are not counted.

Another fault can hide the effect: a cut link has no round trip, and a dead node reports nothing.  So the links are
observed at intervals, and such a link is judged by the times when the effect could show.

A busy machine can hide the effect, too: it lengthens the round trip before the fault, and delays each report.  But it
cannot make an echo pass a cut, or return sooner than the added latency allows.  Links with such an echo are counted as
`unaffected`.  Without any, `checkers.exposure` blames a failed proof on the load, if there was some.

One case is not detected: a link that bypasses the relay, and whose echoes come less often than the fault lasts.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, Protocol

from checkers.exposure.exposure import UNCOUNTED
from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.kind import LinksFault
from faults.kinds.link import SHARE_SEEN, Link
from faults.toxiproxy import ToxiproxyServer
from harness.backends.real.answers import NoAnswer
from harness.backends.real.interference import Edge, Interference
from harness.backends.real.relay_toxics import toxics_by_proxy

EFFECTS_METRIC = "relay_udp_effects_total"
CONNECT_WAIT_S = 1.0
POLL_INTERVAL_S = 0.2
BASELINE_POLLS, BASELINE_POLL_INTERVAL_S = 4, 0.5
REDIAL_NS = 1_000_000_000
"""A link needs this long to carry data again after another fault has blocked it."""
IN_FLIGHT_NS = 500_000_000
"""A node that has answered under the fault has read the echoes from before the fault so much later."""


class _Report(NamedTuple):
    """What a node has said about a link, at some time between `asked_ns` and `answered_ns`."""

    figures: dict[str, Any]
    asked_ns: int
    answered_ns: int


class LinkProof(Protocol):
    """Observes one fault on links, from before its start until before its end."""

    async def begin(self) -> None:
        """Observe the links without the fault."""

    async def watch(self) -> None:
        """Observe the links under the fault, until cancelled."""

    async def evidence(self) -> Proof:
        """Return the observed effects of the fault."""
        ...


class CountedProof:
    """Observes a fault on UDP links, by the relay's counters for the toxics of this fault."""

    def __init__(self, relay: ToxiproxyServer, name: str, fault: Cut | Link) -> None:
        self._relay = relay
        self._toxics = {(proxy, toxic.name) for proxy, toxic in toxics_by_proxy(name, fault)}

    async def begin(self) -> None:
        """Do nothing, because the counters of new toxics begin at 0."""

    async def watch(self) -> None:
        """Do nothing, because the relay keeps its counts."""

    async def evidence(self) -> Proof:
        """Return `bites` and the count of each effect, such as dropped or delayed."""
        counts: Counter[str] = Counter()
        for (name, labels), times in (await asyncio.to_thread(self._relay.metrics)).items():
            label = dict(labels)
            if name == EFFECTS_METRIC and (label["proxy"], label["toxic"]) in self._toxics and times:
                counts[label["effect"]] += int(times)
        return {"bites": sum(counts.values()), **{effect: counts[effect] for effect in sorted(counts)}}


class UncountedProof:
    """For TCP links of nodes that report no peers.  `checkers.exposure` looks whether the links were used at all.

    Toxiproxy has confirmed the toxics, but it counts a connection's bytes only when that has closed.
    """

    async def begin(self) -> None:
        """There is nothing to observe."""

    async def watch(self) -> None:
        """There is nothing to observe."""

    async def evidence(self) -> Proof:
        return {UNCOUNTED: 1}


class ObservedProof:
    """Observes a fault on TCP links, by what the nodes that dial them report.  `status` fetches GET /status."""

    def __init__(
        self,
        fault: LinksFault,
        agents: list[str],
        status: Callable[[int], Awaitable[Any]],
        others: Interference | None = None,
    ) -> None:
        self._fault = fault
        self._agents = agents
        self._status = status
        self._others = others or Interference(lambda node: False)
        self._before: dict[Edge, dict[str, Any]] = {}
        self._begun_ns = 0
        self._blocked_before: set[Edge] = set()
        self._shared: set[Edge] = set()  # links on which another fault has acted meanwhile
        self._hidden_ns: dict[Edge, int] = {}  # when another fault last hid this one
        self._shown: dict[Edge, bool | None] = {}
        self._visible_ns: dict[Edge, int] = {}  # for how long the fault could show, at the look in `_shown`
        self._first: dict[Edge, _Report] = {}  # under the fault
        self._unaffected: set[Edge] = set()

    async def begin(self) -> None:
        """Observe every link without the fault.  Wait a little for links that are still being dialled."""
        until = time.monotonic() + CONNECT_WAIT_S
        while True:
            self._begun_ns = time.monotonic_ns()
            self._before = await self._links()
            self._blocked_before |= {link for link in self._before if self._others.blocks(self._fault, link)}
            awaited = self._before.keys() - self._blocked_before
            if all(self._before[link].get("connected") for link in awaited) or time.monotonic() > until:
                break
            await asyncio.sleep(0.05)
        self._note_round_trips(self._before)
        for link in self._before:
            if link in self._blocked_before:
                self._others.trips_ns.setdefault(link, 0)
            self._is_hidden(link)

    async def learn_round_trips(self) -> None:
        """Observe the links some times, long before the fault.

        A node may be busy at the moment when the fault begins.  If that round trip were the only one known, the added
        latency would seem to be no growth.
        """
        for _ in range(BASELINE_POLLS):
            await asyncio.sleep(BASELINE_POLL_INTERVAL_S)
            self._note_round_trips(await self._links())

    def _note_round_trips(self, reports: dict[Edge, dict[str, Any]]) -> None:
        known = self._others.trips_ns
        for link, report in reports.items():
            trip = report.get("round_trip_ns")
            if isinstance(trip, int) and trip > 0:
                known[link] = min(trip, known.get(link, trip))

    def note_in_force(self) -> None:
        """Count the fault's time from now.  A busy relay needs long to confirm it, and passes echoes until then."""
        self._begun_ns = time.monotonic_ns()

    async def watch(self) -> None:
        self.note_in_force()
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            await self._look()

    async def evidence(self) -> Proof:
        """Return `bites`, the number of links with an effect.  `of` is the number of links that should have one."""
        await self._look()
        shown = [found for found in map(self._result, self._fault.links) if found is not None]
        meant = self._fault.shows_on(len(shown))
        proof: Proof = {"bites": sum(shown), "bit": min(sum(shown), meant), "of": meant}
        proof["links"] = len(self._fault.links)
        if unaffected := [link for link in self._unaffected if self._result(link) is False]:
            proof["unaffected"] = len(unaffected)
        return proof

    def _result(self, link: Edge) -> bool | None:
        """Return whether the link showed the fault.  None if the link cannot tell."""
        shown = self._shown.get(link)
        if shown is False and link in self._shared:
            own_ns = self._fault.latency_ms * 1e6 if isinstance(self._fault, Link) else 0
            return False if self._visible_ns[link] > REDIAL_NS + 2 * own_ns else None
        return shown

    def _is_hidden(self, link: Edge) -> bool:
        """Note what other faults do to the link, and return whether they hide this fault now."""
        hidden = self._others.hides(self._fault, link)
        if hidden:
            self._hidden_ns[link] = time.monotonic_ns()
        if hidden or (isinstance(self._fault, Link) and self._others.latency_ns(self._fault, link)):
            self._shared.add(link)
        return hidden

    async def _look(self) -> None:
        now_ns = time.monotonic_ns()
        visible = [link for link in self._fault.links if not self._is_hidden(link)]
        reports = await self._links()
        answered_ns = time.monotonic_ns()
        for link in visible:
            if self._is_hidden(link):
                continue
            if reports[link] and link not in self._shared:
                self._note_whether_unaffected(link, _Report(reports[link], now_ns, answered_ns))
            visible_ns = now_ns - max(self._hidden_ns.get(link, 0), self._begun_ns)
            shown = self._shows(link, reports[link], visible_ns)
            # A round trip lags behind the other faults, so it does not refute an earlier one.
            proven = isinstance(self._fault, Link) and self._shown.get(link)
            if link not in self._shared or (shown is not None and not proven):
                self._shown[link], self._visible_ns[link] = shown, visible_ns

    def _note_whether_unaffected(self, link: Edge, report: _Report) -> None:
        """Only an echo counts that was sent and received while the fault was surely in force."""
        first = self._first.setdefault(link, report)
        echo_age_ns, trip_ns = report.figures.get("last_echo_ns"), report.figures.get("round_trip_ns")
        if not isinstance(echo_age_ns, int):
            return
        on_its_way_ns = IN_FLIGHT_NS + 2 * self._others.latency_ns(self._fault, link)
        after_first_ns = report.asked_ns - echo_age_ns - first.answered_ns
        if not isinstance(self._fault, Link):
            if after_first_ns > on_its_way_ns:
                self._unaffected.add(link)
        elif isinstance(trip_ns, int) and trip_ns != first.figures.get("round_trip_ns"):
            least_ns = (self._fault.latency_ms - self._fault.jitter_ms) * 1e6
            if after_first_ns > on_its_way_ns + trip_ns and trip_ns < SHARE_SEEN * least_ns:
                self._unaffected.add(link)

    def _shows(self, link: Edge, report: dict[str, Any], visible_ns: int) -> bool | None:
        before = self._before[link]
        if link not in self._blocked_before and not self._carried(before, visible_ns):
            return None
        if isinstance(self._fault, Cut) and link in self._hidden_ns and visible_ns < REDIAL_NS:
            return None
        if link in self._others.trips_ns:
            usual_ns = self._others.trips_ns[link] + self._others.latency_ns(self._fault, link)
            before = {**before, "round_trip_ns": usual_ns}
        return self._fault.shows(before, report, visible_ns)

    async def _links(self) -> dict[Edge, dict[str, Any]]:
        """Return what the dialling node reports about each link.

        If a target does not answer the harness either, its silence proves nothing, and the report is empty.
        """
        nodes = sorted({node for link in self._fault.links for node in link})
        peers = dict(zip(nodes, await asyncio.gather(*map(self._peers, nodes)), strict=True))
        reports: dict[Edge, dict[str, Any]] = {}
        for source, target in self._fault.links:
            listed = peers[source]
            if listed is None or peers[target] is None:
                reports[source, target] = {}
            else:  # with discovery, a node may forget a peer that it cannot reach
                forgotten = {"connected": False} if self._before.get((source, target)) else {}
                reports[source, target] = listed.get(self._agents[target], forgotten)
        return reports

    async def _peers(self, node: int) -> dict[str, Any] | None:
        if self._others.is_stopped(node):
            return None
        try:
            return {peer["agent"]: peer for peer in (await self._status(node))["peers"]}
        except (NoAnswer, KeyError, TypeError):
            return None

    def _carried(self, before: dict[str, Any], lasted_ns: int) -> bool:
        """Return whether the link carried data just before the fault, in a time as long as the fault lasted.

        An echo shows this.  If a subject reports no echoes, it is enough that the link was connected.
        """
        echo = before.get("last_echo_ns", 0)
        return before.get("connected") is True and isinstance(echo, int) and echo < lasted_ns
