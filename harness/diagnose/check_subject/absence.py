"""Probes that kill one node, and watch what the others say meanwhile.  Each ends as soon as the answers change."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from checkers.service.membership import WITHIN_S
from harness.diagnose.check_subject.pace import advice
from harness.diagnose.check_subject.steps import Note
from harness.diagnose.check_subject.trial import Trial, is_lock
from harness.subjects.adapter.dials import Dialled


def members(trial: Trial) -> Iterator[str]:
    """Each node must list all nodes, and then drop a dead one, both within `members_s`."""
    seconds, victim = trial.subject.members_s or WITHIN_S, trial.nodes[-1]
    views: dict[int, list[str]] = {}

    def wrong(nodes: Sequence[int]) -> list[int]:
        views.update({node: view.value for node in nodes if (view := trial.call(node, None, "members")).ok})
        if victim in nodes:
            return [
                node
                for node in nodes
                if not all(trial.names[peer] in views.get(node, trial.names) for peer in trial.nodes)
            ]
        return [node for node in nodes if trial.names[victim] in views.get(node, ())]

    if not trial.until(lambda: not wrong(trial.nodes), seconds) and (lacking := wrong(trial.nodes)):
        seen = f"members() of {trial.names[lacking[0]]} returned {views[lacking[0]]} after {seconds:g} s (members_s)"
        yield f"{seen}: it must list all live nodes and itself, so it is a constant, or the nodes form no cluster"
    elif others := trial.nodes[:-1]:
        with trial.cluster.kill(victim):
            views.clear()
            if not trial.until(lambda: not wrong(others) and bool(views), seconds) and (stale := wrong(others)):
                seen = f"members() of {trial.named(stale)} still had {trial.names[victim]} {seconds:g} s after its kill"
                yield f"{seen}: return the nodes that the system holds to be alive, and no constant; or raise members_s"


def leader(trial: Trial) -> Iterator[str]:
    """The nodes must not each name themselves.  A leader that outlives its kill gets a note."""
    nodes = trial.subject.layout[0].nodes if trial.subject.roles else trial.nodes
    if len(nodes) == 1 or not {*nodes} <= {*trial.nodes} or not trial.until(lambda: any(_leaders(trial, nodes))):
        return
    if not trial.until(lambda: _leaders(trial, nodes) != trial.names[: len(nodes)]):
        yield "leader() of each node names that node: return the cluster's leader, or the nodes form no cluster"
        return
    named = [name for name in _leaders(trial, nodes) if name in trial.names]
    if not named:
        return
    name = max(named, key=named.count)
    others = [node for node in nodes if trial.names[node] != name]
    with trial.cluster.kill(trial.names.index(name)):
        begun = trial.cluster.now
        if trial.until(lambda: bool({*_leaders(trial, others)} - {name, ""})):
            yield advice(trial, "the election", trial.cluster.now - begun, may_shorten=True)
        else:
            seen = f"leader() named no other node than {name} in the {trial.wait_s:g} s after its kill"
            yield Note(f"{seen}: a constant is right only for a fixed primary")


def _leaders(trial: Trial, nodes: Sequence[int]) -> list[str]:
    return [(reply.ok and reply.value) or "" for reply in (trial.call(node, None, "leader") for node in nodes)]


def only_target(dials: Sequence[Dialled]) -> str | None:
    """Return the node's name if the clients of all nodes have dialled it, and no other."""
    targets = {dialled.names for dialled in dials}
    return min(dials[0].names) if len(dials) > 1 and len(targets) == 1 and len(dials[0].names) == 1 else None


def one_target(trial: Trial, dials: Sequence[Dialled], name: str) -> Iterator[str]:
    """Clients that all dial the node `name` are right if they follow a leader, or if no other node has a server."""
    target = trial.names.index(name)
    others = [node for node in trial.nodes if node != target]
    if not any(dials[node].listens for node in others):
        yield Note(f"only {name} runs a server, and the clients of all nodes dial it")
        return

    def served(node: int) -> bool:
        if not trial.items:
            return trial.call(node, None, "members").ok
        item = trial.items[0]
        if is_lock(item.workload):
            return trial.call(node, item._replace(name=f"{item.name}-3"), "acquire", 1).ok
        return trial.read(node, item).ok if item.read else trial.write(item) is not None

    with trial.cluster.kill(target):
        if trial.until(lambda: any(map(served, others))):
            return
        is_primary = "leader" in trial.subject.offers and name in _leaders(trial, others)
    seen = f"the clients of all nodes dial only node {target} ({name}), and none turns to another node after its kill"
    if is_primary:
        yield Note(f"{seen}: this is right only for a fixed primary")
    else:
        remedy = "let Client(node) dial node.ip; for a fixed primary, name it in leader()"
        yield f"{seen}, so the servers on {trial.named(others)} are not tested: {remedy}"
