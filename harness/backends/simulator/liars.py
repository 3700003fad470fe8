"""Lets simulated nodes lie.  `faults.lies` decides what they say, and this module gets their frames and sends the lies.

Only a plan with a liar has its frames tapped.  A Byzantine node hears a message at the moment in which it is sent,
unless its link is cut.  That is allowed, because an attacker may be faster than the network.

A node works on one message at a time, in their order.  So a true message never overtakes a lie whose hook has not yet
answered.  The first error in a hook ends all lying, and makes the run unknown.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from functools import partial
from typing import Any

import msgspec

from checkers.evidence.liars_writes import SIGNED
from checkers.exposure.lies import BELIEVED, HOOK_FAILED, LIED
from checkers.surrogates import storable
from checkers.types import type_named
from faults.fault import Proof
from faults.kinds.liar import Liar
from faults.kinds.lie import Lie
from faults.lies.hooks import Hooks, Question, TooCostly, Work
from faults.lies.memory import Memory, Message
from faults.lies.own_writes import own_statement
from faults.lies.rehearsal import Rehearsal
from faults.lies.speaker import Speaker
from faults.lies.story import Told
from faults.lies.trees import MISSING
from harness.backends.simulator.host import Host
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.network import SimulatedNetwork
from harness.backends.simulator.voices import HookFailed, Send, Voice
from harness.plan.plan import Plan, hooked_nodes
from harness.subjects.subject import frame_limit

WAITING_MAX = 10_000
"""If so many messages wait for a hook, the node's further ones are lost."""
NOT_UNDERSTOOD = "no frame is a message of JSON; give the subject the hooks decode and encode"


class SimulatedLiars:
    """`is_lying` is true while a lie is put on its link."""

    def __init__(self, plan: Plan, hosts: list[Host], names: list[str], network: SimulatedNetwork, loop: Loop) -> None:
        self.is_lying = False
        self._frame_bytes_max = frame_limit(plan.cluster)
        self._nodes = hooked_nodes(plan.faults)
        self._hosts, self._network, self._loop = hosts, network, loop
        self._memory, self._hooks = Memory(names), Hooks(self._answer)
        self._speakers = {node: Speaker(node, self._memory, self._hooks) for node in self._nodes}
        self._voices: dict[int, Voice] = {}
        self._ways: dict[tuple[int, int], Send] = {}  # how each link has last carried a message
        self._waiting: dict[int, deque[Work[None]]] = {node: deque() for node in self._nodes}
        self._busy: set[int] = set()
        self._decoded: tuple[int, bytes, Message | None] = (-1, b"", None)
        self._rehearsal: Rehearsal | None = None
        self._has_failed = False
        self._heal_at = self._load_ns = plan.load_ns
        self._frames: Counter[bool] = Counter()  # by whether they were understood
        self._lies: Counter[str] = Counter()  # by the fault's id, as the next
        self._messages: Counter[str] = Counter()
        self._recorded: set[str] = set()  # by the story's name, as the next
        self._believed: set[str] = set()
        self._sets = {entry.name for entry in plan.objects if type_named(entry.type).shows == "elements"}
        self._statements: set[str] = set()

    def tap(self, number_of: Callable[[bytes], int | None]) -> None:
        """Call this before the nodes start."""

        def tapped(source: int, peer: bytes, frame: bytes, send: Send) -> None:
            target = number_of(peer)
            if source in self._speakers and target is not None and target != source:
                self._sends(source, target, frame, send)
                return
            send(frame)
            if target in self._speakers and target != source:
                self._hears(source, target, frame)

        for host in self._hosts if self._nodes else ():
            self._voices[host.number] = host.tap(partial(tapped, host.number), speaks=host.number in self._nodes)

    def begin_load(self) -> None:
        """Programs have a set-up before their load."""
        self._heal_at = self._loop.now + self._load_ns

    def _is_over(self) -> bool:
        """A rehearsal outlasts the heal.  Otherwise the true messages would make up for all that peers have refused."""
        return self._has_failed or (self._loop.now > self._heal_at and self._rehearsal is None)

    def begin(self, fault: str, lies: Lie | Liar) -> None:
        if isinstance(lies, Liar) and lies.rehearsal:
            self._rehearsal = Rehearsal(self._memory, self._hooks)
            return
        for node in lies.nodes if isinstance(lies, Liar) else (lies.node,):
            self._speakers[node].begin(fault, lies, self._loop.now)

    def end(self, fault: str, lies: Lie | Liar) -> Proof:
        for speaker in self._speakers.values():
            speaker.end(fault)
        proof: Proof = {"bites": self._lies.pop(fault, 0), "lied": self._messages.pop(fault, 0)}
        if rehearsal := self._rehearsal:
            findings = msgspec.json.encode(storable(rehearsal.findings), order="sorted").decode()
            proof = {"bites": self._frames[True], "undecoded": self._frames[False], "findings": findings}
        if self._frames[False] and not self._frames[True] and not self._has_failed:
            self._fail(self._nodes[0], HookFailed(NOT_UNDERSTOOD))
        return proof

    # What the nodes send

    def _sends(self, node: int, peer: int, frame: bytes, send: Send) -> None:
        if len(self._waiting[node]) < WAITING_MAX:
            self._waiting[node].append(self._speak(node, peer, frame, send, self._loop.now))
            self._work(node)

    def _hears(self, sender: int, node: int, frame: bytes) -> None:
        if self._network.link(sender, node).is_cut or len(self._waiting[node]) >= WAITING_MAX:
            return
        if self._voices[node].is_awake() and not self._is_over():
            self._waiting[node].append(self._listen(sender, node, frame, self._loop.now))
            self._voices[node].soon(partial(self._work, node))

    def _speak(self, node: int, peer: int, frame: bytes, send: Send, now: int) -> Work[None]:
        before: list[tuple[Told, bytes]] = []
        truth, after = frame, before.copy()
        try:
            message = self._message(node, node, frame)
            if message is not None:
                self._ways[node, peer] = send
            if message is not None and (rehearsal := self._rehearsal):
                tree = yield from self._hooks.patiently(partial(rehearsal.signed_again, message))
                truth = self._encoded_truth(node, peer, tree)
            elif message is not None:
                speech = yield from self._speakers[node].sends(message, peer, now)
                before, after = self._encoded(node, speech.before), self._encoded(node, speech.after)
                if not speech.has_truth and (before or after):
                    truth = b""
        except HookFailed as error:
            self._fail(node, error)
        except (TooCostly, RecursionError):
            pass
        self._tell(node, before)
        if truth:
            send(truth)
        self._tell(node, after)

    def _listen(self, sender: int, node: int, frame: bytes, now: int) -> Work[None]:
        try:
            if (message := self._message(sender, node, frame)) is not None:
                speech = yield from self._speakers[node].hears(message, now)
                self._record_belief(node)
                self._tell(node, self._encoded(node, speech.before))
        except HookFailed as error:
            self._fail(node, error)
        except (TooCostly, RecursionError):
            pass

    def _message(self, sender: int, node: int, frame: bytes) -> Message | None:
        """Decode a frame with the hooks of `node`, once for all copies of a broadcast."""
        if self._is_over() or not self._voices[node].is_awake():
            return None
        if self._decoded[:2] != (sender, frame):
            tree = self._voices[node].decode(frame)
            self._decoded = sender, frame, None if tree is None else self._memory.remember(sender, tree)
        self._frames[self._decoded[2] is not None] += 1
        return self._decoded[2]

    def _encoded_truth(self, node: int, peer: int, tree: Any) -> bytes:
        frame = self._voices[node].encode(tree, peer)
        if frame is None:
            raise HookFailed("encode returned None for a message that decode had returned")
        return frame

    def _encoded(self, node: int, lies: list[Told]) -> list[tuple[Told, bytes]]:
        """Leave out what no link could carry.  Silence has no bytes."""
        voice, frames = self._voices[node], []
        for told in lies:
            frame = b"" if told.tree is MISSING else voice.encode(told.tree, told.peer)
            if frame is not None and len(frame) <= self._frame_bytes_max and (node, told.peer) in self._ways:
                frames.append((told, frame))
        return frames

    def _tell(self, node: int, lies: list[tuple[Told, bytes]]) -> None:
        self._record_own_statements()
        for told, frame in lies:
            if self._hosts[node].node is None:  # a trigger has killed it
                return
            self._messages[told.story.fault] += 1
            if told.claim is not None:
                self._record(node, told)
            send = partial(self._send_lie, node, told.peer, frame)
            if frame and (delay_ns := told.story.lie.delay_ns):
                self._loop.at(self._loop.now + delay_ns, self._voices[node].soon, send)
            elif frame:
                send()

    def _send_lie(self, node: int, peer: int, frame: bytes) -> None:
        self.is_lying = True
        self._ways[node, peer](frame)
        self.is_lying = False

    def _record(self, node: int, told: Told) -> None:
        story = told.story
        assert told.claim is not None
        data = {"fault": story.fault, "lie": story.name, "peer": told.peer, **told.claim._asdict()}
        if story.name not in self._recorded:
            self._recorded.add(story.name)
            self._lies[story.fault] += 1
            if story.is_drawn:
                data |= {"planned": msgspec.to_builtins(story.lie), "waited_ns": self._loop.now - story.waits_since}
        self._hosts[node].tell(LIED, data)

    def _record_own_statements(self) -> None:
        """Only a part that names a set can be an add."""
        for signature in self._hooks.take_signatures():
            statement = None if self._rehearsal else own_statement(signature, self._memory.names)
            if statement is None or self._sets.isdisjoint(statement.values) or repr(statement) in self._statements:
                continue
            self._statements.add(repr(statement))
            self._hosts[signature.node].tell(SIGNED, statement._asdict())

    def _record_belief(self, node: int) -> None:
        for story in self._speakers[node].believed():
            if story.name in self._recorded and story.name not in self._believed:
                self._believed.add(story.name)
                self._hosts[node].tell(BELIEVED, {"lie": story.name, "by": story.believer})

    def _fail(self, node: int, error: HookFailed) -> None:
        if not self._has_failed:
            self._has_failed = True
            self._hosts[node].tell(HOOK_FAILED, {"error": str(error)})

    # The calls of hooks

    def _answer(self, question: Question) -> Any:
        return self._voices[question.node].answer(question)

    def _work(self, node: int) -> None:
        if node not in self._busy:
            self._busy.add(node)
            self._go_on(node, None)

    def _go_on(self, node: int, answer: Any) -> None:
        """Give `answer` to the first piece of work, and do all work until a hook takes time."""
        waiting = self._waiting[node]
        while waiting:
            try:
                question = waiting[0].throw(answer) if isinstance(answer, Exception) else waiting[0].send(answer)
            except StopIteration:
                waiting.popleft()
                answer = None
            else:
                self._voices[question.node].ask(question, partial(self._go_on, node))
                return
        self._busy.discard(node)
