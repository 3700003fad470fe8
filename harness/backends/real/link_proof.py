"""Collects the evidence (the *proof*) that a partition or a link fault had an effect on real nodes.

Links normally pass a *relay*, a proxy that carries out the fault.  But a node could bypass the relay, and then the run
would test nothing.  So `handlers.OnLinks` observes each fault with one of three classes:

    CountedProof     UDP: our relay counts the packets that it drops or delays
    ObservedProof    TCP: Toxiproxy counts no effects, so the nodes are asked about their connections
    UncountedProof   TCP, if the nodes do not report their connections: there is no direct evidence

The rest of this text is about `ObservedProof`.  Nodes ping their peers, and the reply is an *echo*.  For each peer, GET
/status says whether it is connected, how old the last echo is, and how long its round trip took.  A partition shows if
no echo has arrived since the fault began.  Added latency shows if the round trip has grown.  The effect must show on
every link that carried data just before the fault.  Links of nodes that do not answer are left out.

Two things can hide the effect:

- Another fault.  A partitioned link has no round trip, and a dead node reports nothing.  So the links are polled
  throughout the fault, and such a link is judged only by the times when the effect could show.
- A busy machine, which lengthens the round trip before the fault, and delays each report.  But load cannot make an echo
  pass a partition, or return sooner than the added latency allows.  Links with such an echo are counted as
  "unaffected".  If there are none and the machine was busy, `checkers.exposure` blames a failed proof on the load.

One case is not detected: a link that bypasses the relay, and whose echoes are further apart than the fault lasts.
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
"""The longest wait before a fault for links that are still connecting."""
POLL_INTERVAL_S = 0.2
BASELINE_POLLS = 4
BASELINE_POLL_INTERVAL_S = 0.5
REDIAL_NS = 1_000_000_000
"""The time that a link needs to carry data again after another fault has blocked it."""
IN_FLIGHT_NS = 500_000_000
"""After a node's first report under the fault, echoes from before the fault may still arrive for this long."""


class _Report(NamedTuple):
    """What a node has reported about a link, with the times of our request and of its response."""

    fields: dict[str, Any]
    sent_ns: int
    received_ns: int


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
    """Observes a fault on UDP links.  The relay counts the effects of each *toxic*, a rule that a fault has added."""

    def __init__(self, relay: ToxiproxyServer, name: str, fault: Cut | Link) -> None:
        self._relay = relay
        self._toxics = {(proxy, toxic.name) for proxy, toxic in toxics_by_proxy(name, fault)}

    async def begin(self) -> None:
        """Do nothing, because the counters of new toxics begin at 0."""

    async def watch(self) -> None:
        """Do nothing, because the relay keeps its counts."""

    async def evidence(self) -> Proof:
        """Return the count of each effect, such as dropped or delayed, and their sum as "bites"."""
        counts: Counter[str] = Counter()
        for (name, labels), times in (await asyncio.to_thread(self._relay.metrics)).items():
            label = dict(labels)
            if name == EFFECTS_METRIC and (label["proxy"], label["toxic"]) in self._toxics and times:
                counts[label["effect"]] += int(times)
        return {"bites": sum(counts.values()), **{effect: counts[effect] for effect in sorted(counts)}}


class UncountedProof:
    """Marks a fault on TCP links as not observable.  `checkers.exposure` then checks that the links were used at all.

    Toxiproxy has confirmed the fault, but it counts a connection's bytes only when the connection has closed.
    """

    async def begin(self) -> None:
        """There is nothing to observe."""

    async def watch(self) -> None:
        """There is nothing to observe."""

    async def evidence(self) -> Proof:
        return {UNCOUNTED: 1}


class ObservedProof:
    """Observes a fault on TCP links through the reports of the nodes that dial them.

    `agents` has the id of each node, and `status` fetches a node's GET /status.  `others` knows the other faults.
    """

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
        self._interference = others or Interference(lambda node: False)
        self._before: dict[Edge, dict[str, Any]] = {}  # the reports just before the fault
        self._begun_ns = 0
        self._blocked_before: set[Edge] = set()  # links that another fault was blocking just before this one
        self._overlapped: set[Edge] = set()  # links on which another fault has acted during this one
        self._hidden_ns: dict[Edge, int] = {}  # when another fault last hid this one
        self._shown: dict[Edge, bool | None] = {}  # whether the link showed the fault; None if it could not tell
        self._visible_ns: dict[Edge, int] = {}  # how long no other fault had hidden this one, when `_shown` was set
        self._first_reports: dict[Edge, _Report] = {}  # the first report under the fault
        self._unaffected: set[Edge] = set()  # links with an echo that the fault should have prevented

    async def begin(self) -> None:
        """Observe every link without the fault.  Wait a little for links that are still being dialled."""
        deadline = time.monotonic() + CONNECT_WAIT_S
        while True:
            self._begun_ns = time.monotonic_ns()
            self._before = await self._fetch_reports()
            self._blocked_before |= {link for link in self._before if self._interference.blocks(self._fault, link)}
            awaited = self._before.keys() - self._blocked_before
            if all(self._before[link].get("connected") for link in awaited) or time.monotonic() > deadline:
                break
            await asyncio.sleep(0.05)
        self._note_round_trips(self._before)
        for link in self._before:
            if link in self._blocked_before:
                self._interference.baseline_round_trips_ns.setdefault(link, 0)
            self._is_hidden(link)  # called only to update `_hidden_ns` and `_overlapped`

    async def learn_round_trips(self) -> None:
        """Measure the normal round trips several times, long before the fault.

        A node may be busy at the moment when the fault begins.  If that slow round trip were the only baseline, the
        added latency would not show as growth.
        """
        for _ in range(BASELINE_POLLS):
            await asyncio.sleep(BASELINE_POLL_INTERVAL_S)
            self._note_round_trips(await self._fetch_reports())

    def _note_round_trips(self, reports: dict[Edge, dict[str, Any]]) -> None:
        """Keep the shortest round trip of each link as its baseline."""
        known = self._interference.baseline_round_trips_ns
        for link, report in reports.items():
            trip = report.get("round_trip_ns")
            if isinstance(trip, int) and trip > 0:
                known[link] = min(trip, known.get(link, trip))

    def note_in_force(self) -> None:
        """Count the fault's time from now.  A busy relay is slow to confirm a fault, and passes echoes until then."""
        self._begun_ns = time.monotonic_ns()

    async def watch(self) -> None:
        self.note_in_force()
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            await self._poll()

    async def evidence(self) -> Proof:
        """Return the proof, whose keys count links.

        "bites" is the number that have shown an effect, and "of" is the number that should have.  "bit" is "bites",
        but at most "of".
        """
        await self._poll()
        shown = [result for result in map(self._result, self._fault.links) if result is not None]
        expected = self._fault.shows_on(len(shown))
        proof: Proof = {"bites": sum(shown), "bit": min(sum(shown), expected), "of": expected}
        proof["links"] = len(self._fault.links)
        if unaffected := [link for link in self._unaffected if self._result(link) is False]:
            proof["unaffected"] = len(unaffected)
        return proof

    def _result(self, link: Edge) -> bool | None:
        """Return whether the link has shown the fault, or None if it cannot tell."""
        shown = self._shown.get(link)
        if shown is False and link in self._overlapped:
            latency_ns = self._fault.latency_ms * 1e6 if isinstance(self._fault, Link) else 0
            had_time_to_show = self._visible_ns[link] > REDIAL_NS + 2 * latency_ns
            return False if had_time_to_show else None
        return shown

    def _is_hidden(self, link: Edge) -> bool:
        """Note what other faults do to the link, and return whether they hide this fault now."""
        hidden = self._interference.hides(self._fault, link)
        if hidden:
            self._hidden_ns[link] = time.monotonic_ns()
        if hidden or (isinstance(self._fault, Link) and self._interference.latency_ns(self._fault, link)):
            self._overlapped.add(link)
        return hidden

    async def _poll(self) -> None:
        """Fetch the reports, and update the result of each link on which no other fault hides this one."""
        now_ns = time.monotonic_ns()
        visible = [link for link in self._fault.links if not self._is_hidden(link)]
        reports = await self._fetch_reports()
        received_ns = time.monotonic_ns()
        for link in visible:
            if self._is_hidden(link):  # another fault has started during the requests
                continue
            if reports[link] and link not in self._overlapped:
                self._check_unaffected(link, _Report(reports[link], now_ns, received_ns))
            visible_ns = now_ns - max(self._hidden_ns.get(link, 0), self._begun_ns)
            shown = self._shows(link, reports[link], visible_ns)
            # A reported round trip may date from before another fault changed.  So if faults overlap, added latency
            # that was seen once stays proven.
            proven = isinstance(self._fault, Link) and self._shown.get(link)
            if link not in self._overlapped or (shown is not None and not proven):
                self._shown[link], self._visible_ns[link] = shown, visible_ns

    def _check_unaffected(self, link: Edge, report: _Report) -> None:
        """Mark the link as unaffected if an echo has passed a partition, or was faster than the added latency.

        The echo must have been sent and received while the fault was certainly in force.
        """
        first = self._first_reports.setdefault(link, report)
        echo_age_ns, trip_ns = report.fields.get("last_echo_ns"), report.fields.get("round_trip_ns")
        if not isinstance(echo_age_ns, int):
            return
        in_flight_ns = IN_FLIGHT_NS + 2 * self._interference.latency_ns(self._fault, link)
        after_first_ns = report.sent_ns - echo_age_ns - first.received_ns
        if not isinstance(self._fault, Link):
            if after_first_ns > in_flight_ns:
                self._unaffected.add(link)
        elif isinstance(trip_ns, int) and trip_ns != first.fields.get("round_trip_ns"):
            added_min_ns = (self._fault.latency_ms - self._fault.jitter_ms) * 1e6
            if after_first_ns > in_flight_ns + trip_ns and trip_ns < SHARE_SEEN * added_min_ns:
                self._unaffected.add(link)

    def _shows(self, link: Edge, report: dict[str, Any], visible_ns: int) -> bool | None:
        """Return whether `report` shows the fault, which has been visible for `visible_ns`.  None if it cannot tell."""
        before = self._before[link]
        if link not in self._blocked_before and not self._carried_data(before, visible_ns):
            return None
        if isinstance(self._fault, Cut) and link in self._hidden_ns and visible_ns < REDIAL_NS:
            return None
        if link in self._interference.baseline_round_trips_ns:
            baseline_ns = self._interference.baseline_round_trips_ns[link] + self._interference.latency_ns(
                self._fault, link
            )
            before = {**before, "round_trip_ns": baseline_ns}
        return self._fault.shows(before, report, visible_ns)

    async def _fetch_reports(self) -> dict[Edge, dict[str, Any]]:
        """Return what the dialling node reports about each link of the fault.

        The report is empty if either node does not answer the harness, because a silent link then proves nothing.
        """
        nodes = sorted({node for link in self._fault.links for node in link})
        peers = dict(zip(nodes, await asyncio.gather(*map(self._fetch_peers, nodes)), strict=True))
        reports: dict[Edge, dict[str, Any]] = {}
        for source, target in self._fault.links:
            listed = peers[source]
            if listed is None or peers[target] is None:
                reports[source, target] = {}
            else:  # with discovery, a node may forget a peer that it cannot reach
                forgotten = {"connected": False} if self._before.get((source, target)) else {}
                reports[source, target] = listed.get(self._agents[target], forgotten)
        return reports

    async def _fetch_peers(self, node: int) -> dict[str, Any] | None:
        """Return the node's report about each peer, by the peer's id.  Return None if the node does not answer."""
        if self._interference.is_stopped(node):
            return None
        try:
            return {peer["agent"]: peer for peer in (await self._status(node))["peers"]}
        except (NoAnswer, KeyError, TypeError):
            return None

    def _carried_data(self, before: dict[str, Any], lasted_ns: int) -> bool:
        """Return whether the link was in use before the fault: its last echo was less than `lasted_ns` old.

        If a subject reports no echoes, it is enough that the link was connected.
        """
        echo = before.get("last_echo_ns", 0)
        return before.get("connected") is True and isinstance(echo, int) and echo < lasted_ns
