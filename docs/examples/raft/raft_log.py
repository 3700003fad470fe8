"""Logs with deletes and compaction on the Raft of raft.py, and the same with planted bugs.

All logs share one counter of offsets, so each has gaps.  A node answers a poll from its own state, which may be stale.
"""

import raft

from knhk import node

POLL_MAX = 20  # entries per poll


class Logs(raft.Store):
    """`values` has each log as {"compacted": offset, "entries": [[offset, value], ...]}."""

    def update(self, action, key, value):
        log = self.values.setdefault(key, {"compacted": 0, "entries": []})
        if action == "compact":
            return value > log["compacted"] and self.compact(log, value)
        offset = self.next_offset()
        log["entries"].append([offset, value])
        return offset

    def next_offset(self):
        ends = (log["entries"][-1][0] if log["entries"] else log["compacted"] for log in self.values.values())
        return max(ends) + 1

    def compact(self, log, offset):
        log.update(compacted=offset, entries=[entry for entry in log["entries"] if entry[0] >= offset])
        return True

    def page(self, key, cursor, limit=None):
        log = self.values.get(key, {"compacted": 0, "entries": []})
        entries = [entry for entry in log["entries"] if entry[0] >= cursor][:limit]
        return {"compacted": log["compacted"], "entries": entries} if cursor < log["compacted"] else entries


class Node(raft.Node):
    StateMachine, actions = Logs, ("read", "send", "delete", "compact")

    def submit(self, now, request):
        if request.action == "poll":
            return [node.Answer(request, self.store.page(request.object, request.value, POLL_MAX))]
        return super().submit(now, request)

    def answer_to(self, number, pending):
        answer, request = super().answer_to(number, pending), pending.request
        if isinstance(answer, node.Refuse):
            return node.Refuse(request, "already compacted")
        if answer is None or request.action == "compact":
            return answer
        if request.action == "read":
            return node.Answer(request, self.store.page(request.object, 0))
        return node.Answer(request, self.store.result(self.session, number))


class DropsDeletes(Node):
    """skipped-entry: a compaction at the offset of a delete also removes that delete."""

    class StateMachine(Logs):
        def compact(self, log, offset):
            log["entries"] = [entry for entry in log["entries"] if entry != [offset, None]]
            return super().compact(log, offset)


class AppliesRetries(Node):
    """repeated-entry: a command that its node has passed on twice is applied twice."""

    class StateMachine(Logs):
        def apply(self, session, number, *command):
            self.sessions.get(session, (0, {}))[1].pop(str(number), None)
            super().apply(session, number, *command)


class SortsAsStrings(Node):
    """reordered-entry: a node that starts from a snapshot has offset 10 before offset 9."""

    class StateMachine(Logs):
        def __init__(self, snapshot):
            super().__init__(snapshot)
            for log in self.values.values():
                log["entries"][:-1] = sorted(log["entries"][:-1], key=str)


class CountsEntries(Node):
    """offset-conflict: after a snapshot, the counter of offsets starts from the number of entries that are left."""

    class StateMachine(Logs):
        def __init__(self, snapshot):
            super().__init__(snapshot)
            self.offset = sum(len(log["entries"]) for log in self.values.values())

        def next_offset(self):
            self.offset += 1
            return self.offset


class NeverSyncs(Node):
    """lost-entry: a node takes its records for synced as soon as it has written them."""

    def persist(self, *record):
        super().persist(*record)
        self.effects.append(node.SetTimer("synced", 0))

    def timer(self, now, name):
        return super().persisted(now, self.state()) if name == "synced" else super().timer(now, name)

    def persisted(self, now, token):
        return []


class RefusesLate(Node):
    """phantom-entry: a node refuses a write after a timeout, although a leader may have it."""

    def give_up(self, number):
        if pending := self.pending.pop(number, None):
            self.effects.append(node.Refuse(pending.request, "time-out"))
