"""What an adapter is given, and how its functions and methods are called."""

from __future__ import annotations

import importlib.util
import inspect
import sys
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import lru_cache, partial
from pathlib import Path
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import TYPE_CHECKING, Any
from zlib import crc32

from checkers.words import clip
from harness.support.errors import HostError
from harness.support.named import describe, describe_import_error, root_of

if TYPE_CHECKING:
    from harness.backends.backend import Op

ERROR_CHARACTERS_MAX = 300
RECOVER, RECOVER_SECONDS = "(recover)", 300
"""The action that calls `recover`, and its time-out."""
ADD_MEMBER, REMOVE_MEMBER = "add_member", "remove_member"
READY = "(ready)"
"""The action that asks whether a node is ready, as at the start of a run."""
JOIN = "(join)"
"""The action that calls the optional method `join`, if nodes start in turn.  It succeeds without that method."""
LIE = "(lie)"
"""The action of the fault `signer`, which calls the method `lie`."""
OPTIONAL_ACTIONS = ("cas",)
"""An adapter need not have these.  The verdict then names them as not tested."""
KEY_TYPE = "key_type"
"""A method with this parameter gets the type of the operation's object."""


class Refused(Exception):
    """A client raises this if the operation has certainly had no effect.  The outcome is `fail`."""


class WrongAdapter(HostError):
    """The adapter cannot be used as it is.  This says nothing about the system.  The message is one line."""


@dataclass(frozen=True, kw_only=True)
class Host:
    """One node, as an adapter sees it."""

    number: int
    """From 0."""
    name: str
    """Such as "n0", or "worker-2" in a compose project.  It is the node's host name, too."""
    ip: str
    data: Path
    """The node's disk, and the working directory of its commands."""
    shared: Path
    """A directory of the whole cluster that no fault touches, for what `prepare` makes."""
    cluster: str
    """The cluster's name.  A stranger has another one."""
    is_seed: bool = True
    frame_bytes_max: int | None = None
    """The largest datagram that the links carry, under the fault `small-frames`."""
    options: Mapping[str, Any] = field(default_factory=dict, compare=False)
    """The table `[options]` of the subject's file."""
    role: str = ""
    """The name of its role, if the subject's file has roles."""
    _all: tuple[Host, ...] = field(default=(), compare=False, repr=False)
    _joined: tuple[int, ...] = field(default=(), compare=False, repr=False)

    @property
    def joins(self) -> bool:
        """Whether `add_member` has added this node to the running cluster.  It must then found no cluster."""
        return bool(self._joined)

    @property
    def members(self) -> list[Host]:
        """The members when this node was last added, with this one.  Until then, all nodes of the first role."""
        if self._joined:
            return [node for node in self.nodes if node.number in self._joined]
        return self.of_role(self._all[0].role)

    @property
    def nodes(self) -> list[Host]:
        """All nodes of the cluster, with this one."""
        return [self if host.number == self.number else replace(host, _all=self._all) for host in self._all]

    @property
    def peers(self) -> list[Host]:
        return [node for node in self.nodes if node != self]

    @property
    def seeds(self) -> list[Host]:
        """The peers to join at the start: all, unless the campaign has `cluster.seeds`."""
        return [node for node in self.peers if node.is_seed]

    def of_role(self, role: str) -> list[Host]:
        """Return the nodes of a role.  Raises ValueError if the subject has no such role."""
        if nodes := [node for node in self.nodes if node.role == role]:
            return nodes
        raise ValueError(f"no node has the role {role!r}")


def first_to_prepare(host: Host, adapter: Path) -> bool:
    """Make `host.shared`, and return whether the adapter's `prepare` is due.  Each role may have its own adapter."""
    several = len({node.role for node in host.nodes}) > 1
    mark = host.shared / f".prepared-{crc32(bytes(adapter)):08x}" if several else host.shared
    if mark.exists():
        return False
    for directory in dict.fromkeys((host.shared, mark)):
        directory.mkdir(exist_ok=True)
    return True


def name_of(node: int) -> str:
    return f"n{node}"


def load_adapter(file: Path) -> ModuleType:
    """Run the adapter's file.  It can import from its own directory and its project.  Raises WrongAdapter."""
    return run_as_module(file, lambda: _compiled(file, file.read_bytes()))


MODULE_PREFIX = "knhk_adapter_"
_searched: list[str] = []
"""The entries that adapters have added to `sys.path`."""


def _search_in(*directories: Path) -> None:
    """One process may load several adapters.  Of modules with equal names, those beside the latest one win."""
    own = list(dict.fromkeys(map(str, directories)))
    _searched.extend(entry for entry in own if entry not in sys.path and entry not in _searched)
    others = [entry for entry in _searched if entry not in own and entry in sys.path]
    sys.path[:] = [entry for entry in sys.path if entry not in others]
    sys.path.extend([*(entry for entry in own if entry not in sys.path), *others])
    for path in directories[0].glob("*.py") if others else ():
        loaded = getattr(sys.modules.get(path.stem), "__file__", None)
        if loaded and str(Path(loaded).parent) in others:
            del sys.modules[path.stem]


def import_path_for(file: Path) -> list[str]:
    """Return `sys.path` for another process that will load this adapter.

    That process cannot know which entries other adapters have added here.  So they must come after the adapter's own.
    """
    own = [str(file.parent), str(root_of(file.parent))]
    others = [entry for entry in _searched if entry not in own and entry in sys.path]
    path = [entry for entry in sys.path if entry not in others]
    if others:
        path = list(dict.fromkeys([*path, *own, *others]))
    return [str(Path(entry).absolute()) for entry in path]


def run_as_module(file: Path, code: Callable[[], CodeType]) -> ModuleType:
    _search_in(file.parent, root_of(file.parent))
    spec = importlib.util.spec_from_file_location(MODULE_PREFIX + file.stem, file)
    assert spec is not None
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    try:
        exec(code(), vars(module))
    except (Exception, SystemExit) as error:
        raise WrongAdapter(f"{file.name} cannot be imported: {describe_import_error(error)}") from None
    return module


@lru_cache(maxsize=4)
def _compiled(file: Path, source: bytes) -> CodeType:
    """Python's own cache would miss an edit that keeps the size, within one second."""
    return compile(source, file, "exec", dont_inherit=True)


def arguments_of(op: Op, host: Host | None = None) -> list[Any]:
    """Return the arguments of an action's method: the object's name and the value, each if there is one."""
    if host is not None and not op.object and op.action in (ADD_MEMBER, REMOVE_MEMBER):
        return [node for node in host.nodes if node.number == op.value]
    values = [] if op.value is None else op.value if op.spread else [op.value]
    return [op.object, *values] if op.object and not op.nameless else values


def bind(client: object, action: str, arguments: list[Any], key_type: str = "") -> Callable[[], Any]:
    """Return the call of the client's method for `action`.  Raises WrongAdapter."""
    return partial(method_for(client, action, arguments, key_type), *arguments)


def method_for(client: object, action: str, arguments: list[Any], key_type: str = "") -> Callable[..., Any]:
    """Return what carries out `action`, and takes just these arguments.  Raises WrongAdapter."""
    name = action.strip("()") if action in (JOIN, LIE) else action.replace("-", "_")
    method: Callable[..., Any] | None = getattr(client, name, None)
    if method is None and action == JOIN:
        return lambda: None
    if method is None and action in OPTIONAL_ACTIONS:
        return partial(_refuse_absent, action)
    try:
        if not callable(method):
            raise TypeError("there is no such method")
        if _plainly_takes(method, len(arguments)):
            return method
        signature = inspect.signature(method)
        keywords = {KEY_TYPE: key_type} if key_type and KEY_TYPE in signature.parameters else {}
        signature.bind(*arguments, **keywords)
    except TypeError as error:
        owner = "" if isinstance(client, ModuleType) else f"{type(client).__name__}."
        call = f"{owner}{name}({', '.join(f'{argument!r:.30}' for argument in arguments)})"
        raise WrongAdapter(f"{call} cannot be called: {error}") from None
    return partial(method, **keywords) if keywords else method


def _plainly_takes(method: object, arguments: int) -> bool:
    """Decide the usual case without `inspect.signature`, which costs as much as the rest of a simulated request."""
    function, given = (method.__func__, arguments + 1) if type(method) is MethodType else (method, arguments)
    if type(function) is not FunctionType or vars(function):  # a decorator may have set another signature
        return False
    code = function.__code__
    return code.co_argcount == given and not code.co_kwonlyargcount and KEY_TYPE not in code.co_varnames


def no_method(action: str) -> str:
    return f"the adapter has no method {action}"


def _refuse_absent(action: str, *_arguments: object) -> None:
    """A new plan leaves such an action out, unless `absent_actions` is in doubt.  A script or a stored plan may not."""
    raise Refused(no_method(action))


async def recover(adapter: ModuleType, host: Host, call: Callable[..., Awaitable[Any]]) -> tuple[str, Any]:
    """Run the adapter's `recover` by `call`.  The result lists the nodes to restart; None if there is no `recover`."""
    if not inspect.isfunction(function := getattr(adapter, "recover", None)):
        return "ok", None
    try:
        nodes = await call(partial(function, host.nodes))
        nodes = await nodes if inspect.isawaitable(nodes) else nodes
    except Exception as error:
        return "info", clip(describe(error), ERROR_CHARACTERS_MAX)
    if nodes is not None and not (isinstance(nodes, list | tuple) and all(isinstance(node, Host) for node in nodes)):
        return "info", f"it returned {nodes!r:.60}, and not None or a list of the nodes to restart"
    return "ok", sorted({node.number for node in nodes or ()})


def outcome_of(error: BaseException) -> tuple[str, str]:
    """Return the outcome of an action that has raised `error`, and one line about it."""
    if isinstance(error, Refused):
        return "fail", clip(str(error), ERROR_CHARACTERS_MAX) or "refused"
    return "info", clip(describe(error), ERROR_CHARACTERS_MAX)
