"""Names a violation of a weak model as its users know it, and tells its shortest chain of causes.

A reader has missed a write that it had to know.  The chain of causes from that write to the reader gives the name.  The
last four names are the session guarantees (Terry et al., PDIS 1994).

    `fractured-read`       the reader saw another write of the same transaction
    `read-your-writes`     the write is from the reader's own session
    `monotonic-reads`      the reader's session had seen the write's transaction before
    `monotonic-writes`     the reader's session saw a later write of the writer's session
    `writes-follow-reads`  the reader's session saw a write of someone who had come to know the write

A register may rightly hide a write behind a later one.  So the story begins with the write that was read, and shows why
that is the earlier of the two.  The shortest chain is the one that passes the fewest reads.

At most three violations of each name are counted.  If a read is stale by thousands of transactions, the note may not
name each model that it rules out.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from functools import cached_property
from itertools import islice, pairwise
from typing import NamedTuple

from checkers.places import all_named
from checkers.transactions.causes import Causes, Link, Miss
from checkers.transactions.chains import COSTS, Paths, Sources
from checkers.transactions.cycle_words import EDGES_AT_EACH_END, EDGES_MAX, GAP
from checkers.transactions.cycles import EXAMPLES
from checkers.transactions.graph import KINDS, PROCESS, REALTIME, WR, WW
from checkers.transactions.observations import ObservedKey, Version
from checkers.transactions.scan import plain, show
from checkers.verdict import Anomaly

HEADLINES = {
    "fractured-read": "a transaction saw only a part of another one",
    "read-your-writes": "a process missed its own write",
    "monotonic-reads": "a process missed a write of a transaction that it had seen before",
    "monotonic-writes": "a process saw a write, but missed an earlier write of the same writer",
    "writes-follow-reads": "a process saw a write, but missed one on which that depends",
    "lost-write": "a final read lacks an acknowledged write",
}
MISSED = "missed"
"""The kind of a story's last edge."""
OF_READ_ATOMIC = ("fractured-read", "read-your-writes")
STEPS_AT_LEAST, STEPS = 20_000, 200_000
"""The budget of the search for shorter stories grows with the history.  It ends no search before the first story."""


class Story(NamedTuple):
    """`links` lead to the reader of the miss, from the write that it read or from the one that it missed."""

    name: str
    miss: Miss
    links: list[Link]


class Violations:
    """`labels` are the SCCs in which `misses` make cycles; None if each miss is a violation at once.

    Without misses, the causes themselves make a cycle.
    """

    def __init__(self, causes: Causes, misses: list[Miss], labels: list[int] | None) -> None:
        self._causes, self.misses, self._labels = causes, misses, labels
        self._line, self._name = causes.scan.line, causes.scan.name
        self._steps = 0
        self._budget = min(STEPS, STEPS_AT_LEAST + causes.scan.count)
        self._chains: dict[tuple[int, int], list[Link]] = {}

    def anomalies(self, *, breaks_read_atomic: bool) -> list[Anomaly]:
        if not self.misses:
            return self._cycles()
        stories = self._stories(self.misses)
        # A cycle may have a miss with a short chain beside one with a long chain.  The long one names the broken model.
        causal = [story for story in stories if story.name not in OF_READ_ATOMIC]
        return self._shortest(causal if causal and not breaks_read_atomic else stories)

    def lost_writes(self) -> list[Anomaly]:
        return self._shortest(self._stories([miss for miss in self.misses if miss.is_final]))

    def _stories(self, misses: list[Miss]) -> list[Story]:
        """Tell as many misses as the budget allows, those with the nearest writers first."""
        stories = []
        for miss in sorted(misses, key=self._distance):
            chain = self._chain(miss)
            overwriting = []
            if self._labels is not None:
                overwriting = self._overwriting(miss)
            stories.append(Story(_name(chain), miss, [*overwriting, *chain]))
            if self._steps > self._budget:
                break
        return stories

    def _distance(self, miss: Miss) -> int:
        rank = self._causes.rank
        return abs(rank[miss.reader] - rank[miss.writer])

    def _shortest(self, stories: list[Story]) -> list[Anomaly]:
        """Return some examples of each name.  No two rest on the same read."""
        told: set[int] = set()
        counts: Counter[str] = Counter()
        anomalies = []
        for story in sorted(stories, key=_clarity):
            readers = {story.miss.reader, *_witnesses(story)}
            if counts[story.name] < EXAMPLES and told.isdisjoint(readers):
                counts[story.name] += 1
                told |= readers
                anomalies.append(self._anomaly(story.name, HEADLINES[story.name], story.links, story.miss))
        return anomalies

    def _cycles(self) -> list[Anomaly]:
        """Tell the shortest cycles of the causes and of the orders of lists, under Adya's names."""
        cycles: dict[frozenset[int], list[Link]] = {}
        sources: dict[int, dict[int, list[int]]] = {kind: defaultdict(list) for kind in COSTS}
        for source, target, kind in self._causes.edges_on_cycles():
            sources[kind][target].append(source)
        search = Paths({kind: of_kind.get for kind, of_kind in sources.items()})
        edges = ((kind, target, of_target) for kind in (WR, WW) for target, of_target in sources[kind].items())
        for link in (Link(source, target, kind) for kind, target, of_target in edges for source in of_target):
            cycle = [link, *search.shortest(link.target, link.source)]
            cycles.setdefault(frozenset(step.source for step in cycle), cycle)
            if search.steps > self._budget:
                break
        anomalies = []
        for cycle in islice(sorted(cycles.values(), key=len), EXAMPLES):
            kinds = {link.kind for link in cycle}
            name = ("G1c" if WR in kinds else "G0") + ("-process" if PROCESS in kinds else "")
            headline = f"each of {len(cycle):,} transactions must precede the next, in a cycle"
            anomalies.append(self._anomaly(name, headline, cycle, None))
        return anomalies

    @cached_property
    def _demands(self) -> dict[int, dict[int, Miss]]:
        """For the writer of a version, the writers that must commit before it, each with the miss that demands so."""
        demands: dict[int, dict[int, Miss]] = defaultdict(dict)
        for miss in self.misses:
            demands[miss.version.shown[0]].setdefault(miss.writer, miss)
        return demands

    def _overwriting(self, miss: Miss) -> list[Link]:
        """Return why the write that a register showed commits before the one that was missed."""
        labels, demands = self._labels or [], self._demands
        label = labels[miss.writer]
        search = Paths({**self._direct_causes(), WW: demands.get}, lambda txn: labels[txn] == label)
        path = search.shortest(miss.version.shown[0], miss.writer)
        self._steps += search.steps
        return [link._replace(miss=demands[link.target][link.source]) if link.kind == WW else link for link in path]

    def _direct_causes(self) -> dict[int, Sources]:
        earlier = self._causes.earlier
        return {PROCESS: lambda txn: (earlier[txn],), WR: self._causes.shown.__getitem__}

    def _find_reads(self, links: Iterable[Link]) -> dict[Link, tuple[ObservedKey, Version]]:
        """Return the key and the version that show each wr link, and each ww link of a list."""
        of_reader: dict[int, list[Link]] = defaultdict(list)
        appends = set()
        for link in links:
            if link.kind == WR:
                of_reader[link.target].append(link)
            elif link.kind == WW and link.miss is None:
                appends.add(link)
        writers = {link.source for links in (appends, *of_reader.values()) for link in links}
        found: dict[Link, tuple[ObservedKey, Version]] = {}
        for key in self._causes.keys:
            if key.written.keys().isdisjoint(writers):
                continue
            for version in key.versions:
                for reader in filter(of_reader.__contains__, version.readers):
                    for link in of_reader[reader]:
                        if link.source in version.shown:
                            found.setdefault(link, (key, version))
            for version in key.orders if appends else ():
                for link in appends.intersection(Link(a, b, WW) for a, b in pairwise(version.shown)):
                    found.setdefault(link, (key, version))
        return found

    def _chain(self, miss: Miss) -> list[Link]:
        """Return the shortest chain of causes from the missed write to its reader."""
        if miss.is_final:
            self._steps += 1
            return [Link(miss.writer, miss.reader, REALTIME)]
        causes = self._causes
        same_process = causes.scan.process(miss.writer) == causes.scan.process(miss.reader)
        if same_process and causes.scan.ok(miss.writer) and miss.writer <= causes.earlier[miss.reader]:
            self._steps += 1
            return [Link(miss.writer, miss.reader, PROCESS)]
        ends = miss.writer, miss.reader
        if ends not in self._chains:
            rank, lowest = causes.rank, causes.rank[miss.writer]
            search = Paths(self._direct_causes(), lambda txn: rank[txn] >= lowest)
            self._chains[ends] = search.shortest(*ends)
            self._steps += search.steps
        return self._chains[ends]

    def _anomaly(self, name: str, headline: str, links: list[Link], miss: Miss | None) -> Anomaly:
        """The data have the form of a cycle.  The last edge of a story is the miss: it leads back to the beginning."""
        left_out = range(0)
        if len(links) > EDGES_MAX:
            left_out = range(EDGES_AT_EACH_END, len(links) - EDGES_AT_EACH_END)
        cited = [link.source for link in links]
        reads = self._find_reads(link for place, link in enumerate(links) if place not in left_out)
        txns, edges = [], []
        for place, link in enumerate(links):
            if place not in left_out:
                txns.append(link.source)
                key, version = (link.miss.key, link.miss.version) if link.miss else reads.get(link, (None, None))
                edges.append(_edge(KINDS[link.kind], key, self._sentence(link, key, version, cited)))
            elif place == left_out.start:
                ends = f"from {self._name(link.source)} to {self._name(links[left_out.stop].source)}"
                txns.append(link.source)
                edges.append(_edge(GAP, None, f"{len(left_out):,} more edges lead {ends}"))
        if miss is not None:
            txns.append(miss.reader)
            cited.append(miss.reader)
            edges.append(_edge(MISSED, miss.key, self._missed(miss)))
        sentences = "; ".join(str(edge["sentence"]) for edge in edges)
        transactions = [self._causes.scan.described(txn) for txn in txns]
        cycle = {"claim": headline, "transactions": transactions, "edges": edges}
        lines = list(dict.fromkeys(map(self._line, cited)))
        return Anomaly(name, f"{headline}: {sentences}", lines, {"cycle": cycle})

    def _sentence(self, link: Link, key: ObservedKey | None, version: Version | None, witnesses: list[int]) -> str:
        """Also adds the other transactions that prove the link to `witnesses`."""
        source, target = self._name(link.source), self._name(link.target)
        if link.kind == REALTIME:
            return f"{source} was acknowledged before {target}, which is a final read"
        if key is None or version is None:
            return f"{source} ended before {target} began, in the same process"
        write = f"{source} {self._write(key, link.source)}"
        if link.kind == WR:
            return f"{write}, and {target} read that"
        later = show(key.written[link.target])
        if link.miss is None:
            witnesses.append(version.readers[0])
            return f"{write} before {target} appended {later}, as {self._name(witnesses[-1])} read both"
        chain = self._chain(link.miss)
        witnesses += [step.target for step in chain]
        reader = self._name(link.miss.reader)
        return f"{write} before {target} wrote {later}, as {reader} read {later} although {self._knew(chain)}"

    def _knew(self, chain: list[Link]) -> str:
        """Tell in a few words why the last transaction of the chain knew the first."""
        first = self._name(chain[0].source)
        if chain[0].kind == REALTIME:
            return f"it is a final read, and {first} was acknowledged"
        if len(chain) == 1:
            return f"it read from {first}" if chain[0].kind == WR else f"it follows {first} in the same process"
        between = [self._line(link.source) for link in chain[1:]]
        if len(between) > 6:
            return f"it knew {first} through {all_named(between[:3], ', ')}, ..., {all_named(between[-3:], ', ')}"
        return f"it knew {first} through {all_named(between, ', ')}"

    def _write(self, key: ObservedKey, writer: int) -> str:
        verb = "appended" if self._causes.of_lists else "wrote"
        return f"{verb} {show(key.written[writer])} to key {show(key.name)}"

    def _missed(self, miss: Miss) -> str:
        key = miss.key
        value = self._causes.scan.show_version(key.name, miss.version.value)
        read = f"yet {self._name(miss.reader)} read key {show(key.name)} as {value}"
        writer, written = self._name(miss.writer), show(key.written[miss.writer])
        if self._causes.of_lists:
            return f"{read}, without the {written} that {writer} appended"
        if not miss.version.shown:
            return f"{read}, although {writer} wrote {written} to it"
        return f"{read}, from {self._name(miss.version.shown[0])}, which {writer} overwrote with {written}"


def _name(chain: list[Link]) -> str:
    kinds = [link.kind for link in chain]
    if kinds == [REALTIME]:
        return "lost-write"
    if kinds == [PROCESS]:
        return "read-your-writes"
    if kinds == [WR]:
        return "fractured-read"
    if kinds == [WR, PROCESS]:
        return "monotonic-reads"
    return "monotonic-writes" if kinds.count(WR) == 1 else "writes-follow-reads"


def _witnesses(story: Story) -> list[int]:
    """The other readers whose misses the story needs."""
    return [link.miss.reader for link in story.links if link.miss is not None]


def _clarity(story: Story) -> tuple[int, bool]:
    """Short stories come first.  Of reads that contradict each other, the last one is to blame."""
    length = sum(3 if link.kind == WW else 1 for link in story.links)
    return length, any(witness > story.miss.reader for witness in _witnesses(story))


def _edge(kind: str, key: ObservedKey | None, sentence: str) -> dict[str, object]:
    return {"kind": kind, "key": None if key is None else plain(key.name), "sentence": sentence}
