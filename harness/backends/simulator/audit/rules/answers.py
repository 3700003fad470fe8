"""Each request gets one answer in time, and is refused only for a documented reason (`node`, `quorum/member`)."""

from __future__ import annotations

from typing import NamedTuple

from checkers.service.audit import Finding
from harness.backends.simulator.audit.broken import Broken, expect, require
from harness.backends.simulator.audit.step import Rule, Step
from knhk_mesh.effects import Record, Reply
from knhk_mesh.errors import InvalidRequest, Overloaded
from knhk_mesh.formats.commits import Commit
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
                self._check_answer(step, request, reply.result)

    def _check_answer(self, step: Step, request: _Open, result: Result) -> None:
        if step.now - request.since > self.config.stable_timeout_ns or self._is_cut_off:
            return
        require(not isinstance(result, Indefinite), "a request is given up only after its timeout or in a partition")
        if not isinstance(request.command, Write):
            require(not isinstance(result, Refusal), "a read is refused only after its timeout or in a partition")
        elif isinstance(result, Refusal):  # the node has checked again, after it had caught up with a quorum
            self._check_write(step, request.command, result)
        elif isinstance(result, Written):
            _check_commit(self.node.replica.log.held[result.commit], request.command)

    @property
    def _is_cut_off(self) -> bool:
        return self.node.member.detector.state == "partitioned"

    def after_probe_timer(self, step: Step) -> None:
        if not self.node.member._began:
            return
        for request in self._open.values():
            require(step.now - request.since <= self.config.stable_timeout_ns, "a request ends after its timeout")
            require(not self._is_cut_off, "a partition ends the stable writes and the quorum reads")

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
        elif needs_quorum and self._is_cut_off:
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
            waiting = max(len(member.catch_up), len(member.ballots or ()) if isinstance(command, Write) else 0)
        if isinstance(command, Read) and command.level == "local":
            require(not is_overloaded, "a node answers each local read")
        elif step.was_stalled:
            require(is_overloaded, "a node with a stalled disk refuses other requests")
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
        if not isinstance(result, Written):
            return
        commit = node.replica.last_own
        if commit is None or result.commit != commit.id:
            raise Broken("a write is the node's newest commit")
        _check_commit(commit, write)
        expect(list(node.replica.log.frontier), [commit.id], "a write has all accepted commits in its past")


def _check_commit(commit: Commit, write: Write) -> None:
    found = [(operation.object, operation.type, operation.action) for operation in commit.operations]
    asked = [(operation.object, operation.type, operation.action) for operation in write.operations]
    expect(found, asked, "a write's commit has its operations")
