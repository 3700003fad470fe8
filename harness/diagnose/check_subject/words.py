"""How `check-subject` names the steps for an adapter or a class, and the subject, in the words of its user."""

from __future__ import annotations

from checkers.words import counted
from harness.diagnose.check_subject import duplicates
from harness.diagnose.check_subject.data import PLACE
from harness.explain.maelstrom_words import words_of_workload
from harness.subjects.maelstrom.workloads import NAMES
from harness.subjects.subject import Subject

RUNS = {"no faults": "a run without faults", "one client": "a run with one client"}
"""The labels of runs whose names alone would mislead."""
QUESTIONS = {
    "packets": "do the nodes send packets to each other?",
    "read after write": "does a client read what it has written?",
    "refusals": "does a request fail if it must be refused?",
    "one cluster": "does a write reach all nodes?",
    "live members": "do the nodes list each other, and drop a killed node?",
    "dialled nodes": "do the clients use more than one node?",
    "new leader": "how soon is a killed leader replaced? Campaigns time their faults by that (round_s)",
    "pace": "how soon does a write reach all nodes? Campaigns time their faults by that (round_s)",
    duplicates.PROBE: "can effects list a job twice?",
    PLACE: "is all data on the node's own disk, where faults reach it?",
    "errors show": "does a request fail if the system cannot serve it?",
}
"""What each probe asks.  A question fits a step that has passed, one that has failed, and one that was cut short."""


def title(subject: Subject) -> str:
    """A compose project has the name of its folder, which may be a single letter."""
    return f'project "{subject.name}"' if subject.compose_project else subject.name


def started(subject: Subject, nodes: int, backend: str) -> str:
    if project := subject.compose_project:
        services = {node.service for node in project.nodes}
        return f"{counted(len(services), 'service')} in {counted(nodes, 'container')}"
    return f"{counted(nodes, 'node')} on {backend}"


def action_label(subject: Subject, action: str) -> str:
    """Return the request that a Maelstrom program gets for `action`.  Two actions may share one type of request."""
    words = words_of_workload(subject.maelstrom_workload)
    if words is None:
        return action
    request = words.kind(action)
    requests = [words.kind(other) for other in NAMES[subject.maelstrom_workload].actions]
    if requests.count(request) > 1 and request != action:
        return f"{request} ({action})"
    return request
