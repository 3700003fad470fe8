"""Each request gets one answer in time, and is refused only for a documented reason (`node`, `quorum/member`)."""

from __future__ import annotations

from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.effects import Record, Reply
from knhk_mesh.errors import InvalidRequest, Overloaded
from knhk_mesh.node import Node
from knhk_mesh.requests import Command, Indefinite, Read, Refusal, Result, Wait, Write, Written


class _Open(NamedTuple):
    command: Command
    since: int


class Answers(Rule):
    """`_open` has the stable writes and the quorum reads without an answer.  The rule `Waits` has the waits."""

    finding = Finding.ANSWER

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._open: dict[int, _Open] = {}
        self._has_left = False

    def after_leave(self, step: Step) -> None:
        self._has_left = self.node.discovery is not None

    def after_step(self, step: Step) -> None:
        for reply in step.made if self._open else ():
            if type(reply) is Reply and (request := self._open.pop(reply.request, None)):
                is_late = step.now - request.since > self.config.stable_timeout_ns
                is_cut_off = isinstance(request.command, Write) and self.node.member.detector.state == "partitioned"
                if isinstance(reply.result, Refusal | Indefinite):
                    require(is_late or is_cut_off, "a request is given up only after its timeout or in a partition")

    def after_probe_timer(self, step: Step) -> None:
        if not self.node.member._began:
            return
        for request in self._open.values():
            require(step.now - request.since <= self.config.stable_timeout_ns, "a request ends after its timeout")
            is_cut_off = isinstance(request.command, Write) and self.node.member.detector.state == "partitioned"
            require(not is_cut_off, "a partition ends the stable writes")

    def after_request(self, step: Step) -> None:
        command = step.command
        assert command is not None
        results = [reply.result for reply in step.made if type(reply) is Reply and reply.request == step.request]
        needs_quorum = isinstance(command, Write | Read) and command.level != "local"
        require(len(results) <= 1, "a request gets one answer")
        require(results or needs_quorum or isinstance(command, Wait), "a local request is answered at once")
        result = results[0] if results else None
        if isinstance(result, Refusal):
            require(not any(type(one) is Record for one in step.made), "a refused request writes nothing")
        self._check_load(step, command, result)
        if isinstance(command, Write):
            self._check_write(step, command, result)
        elif isinstance(command, Wait) and self._has_left:
            require(isinstance(result, Refusal), "a node that has left takes no wait")
        elif needs_quorum and self.node.member.detector.state == "partitioned":
            require(isinstance(result, Refusal), "a partitioned node refuses quorum reads")
        if needs_quorum and result is None:
            self._open[step.request] = _Open(command, step.now)

    def _check_load(self, step: Step, command: Command, result: Result | None) -> None:
        """Of each kind of request, at most `requests_waiting_max` wait."""
        member, limit = self.node.member, self.config.requests_waiting_max
        is_overloaded = isinstance(result, Refusal) and result.error is Overloaded
        waiting = 0
        if isinstance(command, Wait):
            waiting = len(self.node.convergence)
        elif isinstance(command, Write | Read) and command.level != "local":
            waiting = len(member.catch_up if isinstance(command, Read) else member.ballots or ())
        if step.was_stalled:
            require(is_overloaded, "a node with a stalled disk refuses requests")
        elif is_overloaded:
            require(waiting >= limit, "a node is overloaded only at its limit")
        elif result is None:
            require(waiting <= limit, "a node refuses requests beyond its limit")

    def _check_write(self, step: Step, write: Write, result: Result | None) -> None:
        node = self.node
        is_gated = write.level == "stable" or self.config.gate_local_writes
        status = node.member.detector.status(step.now)
        is_shut = is_gated and (status.state != "healthy" or status.reachable < status.required)
        lacks_voters = write.level == "stable" and len(node.member.not_voting) > self.config.faulty
        must_refuse = is_shut or lacks_voters or self._has_left or node.agent_id in node.replica.log.proofs
        if isinstance(result, Refusal):
            has_reason = must_refuse or result.error in (InvalidRequest, Overloaded) or node._voter_lists is not None
            if not has_reason:
                raise Broken("a healthy node takes valid writes", result.reason)
            return
        require(not must_refuse, "a node refuses writes after a leave or its own fork, and gated ones without a quorum")
        commit = node.replica.last_own
        if commit is None or (isinstance(result, Written) and result.commit != commit.id):
            raise Broken("a write is the node's newest commit")
        found = [(operation.object, operation.type, operation.action) for operation in commit.operations]
        asked = [(operation.object, operation.type, operation.action) for operation in write.operations]
        expect(found, asked, "a write's commit has its operations")
        expect(list(node.replica.log.frontier), [commit.id], "a write has all accepted commits in its past")
