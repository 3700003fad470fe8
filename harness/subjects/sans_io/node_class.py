"""Finds an author's node class, calls its nodes, and checks what they return, for the simulator and for processes.

A campaign may change the limit of a frame.  It may raise it only in the simulator, because a real frame must fit into a
datagram.  Under the fault `small-frames`, the link drops a frame that is too large, and the node does not crash.
"""

from __future__ import annotations

import importlib
import json
import sys
from collections.abc import Iterable, Sequence
from hashlib import blake2b
from itertools import islice
from pathlib import Path
from types import GeneratorType, ModuleType
from typing import Any

import msgspec

from checkers.surrogates import storable
from harness.node import Answer, Config, Effect, Instant, Persist, Refuse, Request, Send, SetTimer
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import as_json
from harness.subjects import decisions
from harness.subjects.sans_io.shared_state import note_import
from harness.subjects.sans_io.watchdog.detect import watch_calls_of
from harness.subjects.sans_io.watchdog.interrupt import Hung, guarded
from harness.support.errors import BadInput
from harness.support.named import describe
from harness.support.redaction import redacted_prints
from knhk_hidden import user_names

CALLS = ("start", "receive", "timer", "persisted", "submit")
EFFECTS_MAX = 10_000
"""The most effects of one call.  There is a limit, because a generator may have no end."""
TIMER_NS_MIN = 1_000_000


class NodeFailed(Exception):
    """A node raised an error or returned a wrong effect.  The message is one line with the class and the call."""


class Misuse(Exception):
    """What is wrong with an effect that a node has returned.  CheckedNode raises it again as NodeFailed."""


def load_class(python: str, directory: Path) -> type:
    """Import the module in `directory` that `python` names, such as "my_mesh:Node", and return its class.

    Raises BadInput.  `directory` stays on `sys.path`.
    """

    def refuse(problem: str) -> BadInput:
        return BadInput("", "python", f"{python}: {problem}")

    module_name, _, name = python.partition(":")
    if not module_name or not name.isidentifier():
        raise refuse('is not of the form "my_mesh:Node"')
    if str(directory) not in sys.path:
        sys.path.append(str(directory))
        importlib.invalidate_caches()
    try:
        with user_names(directory), redacted_prints():
            module = guarded(lambda: _import(module_name))
    except Hung as error:
        raise refuse(str(error)) from None
    except (Exception, SystemExit) as error:
        raise refuse(f"cannot be imported from {directory}: {_said(error)}") from None
    file = Path(getattr(module, "__file__", None) or "")
    if directory.resolve() not in file.resolve().parents:
        raise refuse(f"{module_name} is {file} here, and not a module in {directory}: give yours another name")
    found = getattr(module, name, None)
    if not isinstance(found, type):
        raise refuse(f"{file.name} has no class {name}")
    missing = [call for call in CALLS if not callable(getattr(found, call, None))]
    if missing:
        raise refuse(f"the class has no method {', '.join(missing)}")
    note_import(found)
    return found


def _import(name: str) -> ModuleType:
    return importlib.import_module(name)


class CheckedNode:
    """Calls a node of a user's own class.  Raises NodeFailed if the node raises an error or returns a wrong effect.

    `reachable` are the names that the node may discover.  With `link_drops`, a frame that is too large is no error.
    """

    def __init__(
        self,
        node_class: type,
        config: Config,
        records: Sequence[bytes],
        *,
        reachable: Iterable[str] = (),
        link_drops: bool = False,
    ) -> None:
        self._name = f"{node_class.__module__}:{node_class.__qualname__}"
        self._agent = config.name
        self._peers = frozenset((*config.peers, *reachable)) - {config.name}
        self._frame_bytes_max = sys.maxsize if link_drops else config.frame_bytes_max
        self._open: set[int] = set()
        try:
            self._node = node_class(config, list(records))
        except (Exception, SystemExit) as error:
            raise NodeFailed(f"{self._name}.__init__: {_said(error)}") from error

    def call(self, name: str, *arguments: Any) -> list[Effect]:
        """Call the node's method `name`, one of CALLS, and return its effects after a check.

        In an Answer, a digest's value becomes a hash (hex), and a set becomes a sorted list.
        """
        if name == "submit":
            self._open.add(arguments[1].number)
        try:
            return self._all_checked(getattr(self._node, name)(*arguments))
        except (Exception, SystemExit) as error:
            raise NodeFailed(f"{self._name}.{name}: {_said(error)}") from error

    def receive(self, now: Instant, peer: str, frame: bytes) -> list[Effect]:
        """The same as `call("receive", ...)`, but faster.  Most calls of a run are this one."""
        try:
            return self._all_checked(self._node.receive(now, peer, frame))
        except (Exception, SystemExit) as error:
            raise NodeFailed(f"{self._name}.receive: {_said(error)}") from error

    @property
    def own_object(self) -> Any:
        return self._node

    def has(self, name: str) -> bool:
        """Whether the class has the optional call `name`."""
        return callable(getattr(type(self._node), name, None))

    def members(self, now: Instant) -> list[str]:
        """Return the names that the node holds to be live members, sorted."""
        try:
            _need(self.has("members"), "the subject offers members, and the class has no such method")
            returned = self._node.members(now)
            several = isinstance(returned, Iterable) and not isinstance(returned, str)
            names = list(islice(returned, EFFECTS_MAX)) if several else [None]
            _need(all(isinstance(name, str) for name in names), f"returned {_kind(returned)}, and not a list of names")
            return sorted(map(str, names))
        except (Exception, SystemExit) as error:
            raise NodeFailed(f"{self._name}.members: {_said(error)}") from error

    def decisions(self) -> decisions.Shown:
        """Return what the node has decided, or what is wrong with its method."""
        if not self.has(decisions.METHOD):
            return decisions.problem(f"the subject offers decisions, and {self._name} has no such method")
        try:
            return decisions.from_method(self._node.decisions())
        except (Exception, SystemExit) as error:
            return decisions.problem(f"{self._name}.decisions: {_said(error)}")

    def describe(self, call: str) -> tuple[str, str]:
        """Return the node's name, and the name of `call` with its class."""
        return self._agent, f"{self._name}.{call}"

    def _all_checked(self, returned: Any) -> list[Effect]:
        if returned is None:
            return []
        if type(returned) is not GeneratorType and type(returned) is not list:
            _need_a(Iterable, returned, "returned {}, and not a list of effects")
            returned = returned or ()
        effects = [*islice(returned, EFFECTS_MAX + 1)]
        if len(effects) > EFFECTS_MAX:
            raise Misuse(f"asked for more than {EFFECTS_MAX} effects")
        place = 0
        for effect in effects:
            if not (  # most effects are correct frames
                type(effect) is Send
                and effect.peer in self._peers
                and type(effect.frame) is bytes
                and len(effect.frame) <= self._frame_bytes_max
            ):
                effects[place] = self._checked(effect)
            place += 1  # noqa: SIM113 - `enumerate` costs more than the whole check
        return effects

    def _checked(self, effect: Effect) -> Effect:
        """Return the effect as an object of one of the five classes, and never of a subclass."""
        if isinstance(effect, SetTimer):
            _need_a(str, effect.name, "SetTimer: the name is {}, and not a text")
            _need_a(int, effect.after_ns, "SetTimer: after_ns is {}, and not an integer")
            if type(effect) is SetTimer and effect.after_ns >= TIMER_NS_MIN:
                return effect
            return SetTimer(effect.name, max(effect.after_ns, TIMER_NS_MIN))
        if isinstance(effect, Persist):
            _need_a(bytes, effect.record, "Persist: the record is {}, and not bytes")
            return effect if type(effect) is Persist else Persist(effect.record, effect.token)
        if isinstance(effect, Answer):
            self._close(effect)
            return Answer(effect.request, _answered(effect.request, effect.value))
        if isinstance(effect, Refuse):
            self._close(effect)
            return Refuse(effect.request, effect.reason)
        if isinstance(effect, Send):
            peer, frame, most = effect.peer, effect.frame, self._frame_bytes_max
            _need(peer in self._peers, f"Send: {peer!r} is no peer")
            _need_a(bytes, frame, "Send: the frame is {}, and not bytes")
            _need(len(frame) <= most, f"Send: a frame of {len(frame)} bytes; at most {most}")
            return Send(peer, frame)
        raise Misuse(f"returned {_kind(effect)} among the effects")

    def _close(self, effect: Answer | Refuse) -> None:
        request = effect.request
        if not isinstance(request, Request):
            raise Misuse(f"{type(effect).__name__}: the request is {_kind(request)}, and not the Request")
        if request.number not in self._open:
            raise Misuse(f"{type(effect).__name__}: the request has been answered before")
        self._open.remove(request.number)


watch_calls_of(_import, lambda variables: ("", f"import {variables['name']}"))
watch_calls_of(CheckedNode.__init__, lambda variables: variables["self"].describe("__init__"))
watch_calls_of(CheckedNode.members, lambda variables: variables["self"].describe("members"))
watch_calls_of(CheckedNode.decisions, lambda variables: variables["self"].describe("decisions"))
watch_calls_of(CheckedNode.receive, lambda variables: variables["self"].describe("receive"))
watch_calls_of(CheckedNode.call, lambda variables: variables["self"].describe(variables["name"]))


def _answered(request: Request, value: Any) -> Any:
    if request.action == "digest":
        text = json.dumps(value, sort_keys=True, default=_in_order)
        return blake2b(text.encode(), digest_size=16).hexdigest()
    value = storable(value)
    if request.type not in WORKLOADS:
        if value is None or (type(value) is int and value.bit_length() < 64):
            return value
        try:
            return as_json(value, "")  # a copy, because the node may change its value later
        except BadInput as error:
            raise Misuse(f"Answer: {error}") from None
    if request.action != "read":
        return None
    read = WORKLOADS[request.type].read
    try:
        return msgspec.convert(_in_order(value) if isinstance(value, set | frozenset) else value, read.shape)
    except msgspec.ValidationError as error:
        raise Misuse(f"Answer to a read of a {request.type}: {error}; {read.rule}") from None


def _in_order(value: Any) -> list[Any]:
    """Return a set as a list, in an order that is the same in every process.  Raises Misuse for any other value."""
    _need_a((set, frozenset), value, "Answer: {} is no value of JSON")
    return sorted(value, key=repr)


def _need(holds: bool, problem: str) -> None:
    if not holds:
        raise Misuse(problem)


def _need_a(kind: type | tuple[type, ...], value: object, problem: str) -> None:
    """The value is put into `problem` only if it is wrong, because the `repr` of each frame would slow down a run."""
    if not isinstance(value, kind):
        raise Misuse(problem.format(_kind(value)))


def _kind(value: Any) -> str:
    return "None" if value is None else f"the {type(value).__name__} {value!r:.60}"


def _said(error: BaseException) -> str:
    """Return the error as one line, with the file and line of the author's code that raised it."""
    return " ".join(str(error).split()) if isinstance(error, Misuse) else describe(error)
