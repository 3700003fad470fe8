"""A program's TCP and UDP sockets.  `socket` gives it one end of a pair, and other calls go to the pair's endpoint.

A call on any other descriptor goes on as if this module did not exist.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel import procfs
from harness.backends.simulator.lockstep.kernel.abi import Call, as_int
from harness.backends.simulator.lockstep.kernel.calls import HANDLERS, Handler
from harness.backends.simulator.lockstep.kernel.machine import connections, datagrams, socket_options
from harness.backends.simulator.lockstep.kernel.machine import socket_table as table
from harness.backends.simulator.lockstep.kernel.machine.addresses import (
    is_unspecified,
    read_address,
    read_target,
    write_address,
)
from harness.backends.simulator.lockstep.kernel.machine.messages import RECEIVES, SENDS
from harness.backends.simulator.lockstep.kernel.machine.socket_call import SocketCall, SocketHandler
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pair, Pairs
from harness.backends.simulator.lockstep.kernel.machine.wires import Wires
from harness.backends.simulator.lockstep.kernel.process import Kind, Thread
from harness.backends.simulator.lockstep.kernel.scheduler import WAITS
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.lockstep.kernel.tree import Tree
from harness.backends.simulator.tcpip.inet import InetEndpoint, Option
from harness.backends.simulator.tcpip.streams import StreamEndpoint
from harness.backends.simulator.tcpip.tcp import Connection
from harness.backends.simulator.tcpip.udp import DatagramEndpoint


class Route(NamedTuple):
    """The handlers of a call for each protocol, and which of its arguments is the socket."""

    for_tcp: SocketHandler
    for_udp: SocketHandler
    argument: int = 0


class Sockets:
    """The sockets of one program.  `wires` get the news of them.  No fault hits a server's connections to itself."""

    def __init__(self, pairs: Pairs, wires: Wires, *, of_server: bool = False) -> None:
        self._of_server = of_server
        self._pairs = pairs
        self._wires = wires
        self._unpushed: dict[Connection, None] = {}

    def calls(self, others: Mapping[int, Handler]) -> dict[int, Handler]:
        """Return the handlers for the `Program`.  Those of `others` get each call that is not on one of our sockets."""
        on_any_socket: dict[int, SocketHandler] = {
            Call.BIND: _bind,
            Call.LISTEN: self._listen,
            Call.ACCEPT: self._accept,
            Call.ACCEPT4: self._accept,
            Call.CONNECT: self._connect,
            Call.SHUTDOWN: _shutdown,
            Call.GETSOCKNAME: _tell_address,
            Call.GETPEERNAME: _tell_address,
            Call.SETSOCKOPT: socket_options.set_option,
            Call.GETSOCKOPT: socket_options.get_option,
            Call.IOCTL: socket_options.control,
        }
        routes = [
            *((call, Route(handler, handler)) for call, handler in on_any_socket.items()),
            *((call, Route(connections.send, datagrams.send)) for call in SENDS),
            *((call, Route(connections.receive, datagrams.receive)) for call in RECEIVES if call != Call.READ),
            (Call.READ, Route(connections.read, datagrams.receive)),
            (Call.SENDFILE, Route(connections.send_file, _cannot_splice)),
            (Call.SENDFILE, Route(_cannot_splice, _cannot_splice, argument=1)),
            (Call.SPLICE, Route(connections.splice_to_pipe, _cannot_splice)),
            (Call.SPLICE, Route(connections.splice_from_pipe, _cannot_splice, argument=2)),
        ]
        calls = {**others, Call.SOCKET: self._socket}
        for call, route in routes:
            otherwise = calls.get(call) or HANDLERS.get(call, _in_kernel)
            calls[call] = self._routed(route, otherwise)
        return calls

    def flush(self) -> None:
        """Call this when the program waits.  What it has written and closed goes out."""
        for connection in self._unpushed:
            connection.push()
        self._unpushed.clear()
        self._pairs.collect()

    def _routed(self, route: Route, otherwise: Handler) -> Handler:
        for_tcp, for_udp, argument = route
        by_inode = self._pairs.by_inode

        def dispatch(tree: Tree, thread: Thread) -> int:
            number = as_int(thread.arguments[argument])
            descriptor = thread.process.descriptor(number)
            pair = by_inode.get(descriptor.inode) if descriptor.kind == Kind.SOCKET else None
            if pair is None:
                return otherwise(tree, thread)
            handler = for_tcp if isinstance(pair.endpoint, StreamEndpoint) else for_udp
            return self._carry_out(handler, SocketCall(tree, thread, pair, descriptor), number)

        return dispatch

    def _carry_out(self, handler: SocketHandler, call: SocketCall, number: int) -> int:
        """`number` is the program's descriptor."""
        thread, pair, descriptor = call.thread, call.pair, call.descriptor
        pair.user = self._wires
        self._pairs.collect()  # the call must not overtake the program's earlier closes
        endpoint = pair.endpoint
        try:
            answer = handler(call)
        except OSError as error:
            answer = thread.written or -(error.errno or errno.EIO)
        if answer != WAITS:
            thread.written = 0
        if thread.process.descriptors.get(number) is descriptor:  # or SIGPIPE has ended the process, or the pair is new
            pair.after_call(descriptor.fd)
        if isinstance(endpoint, StreamEndpoint) and (connection := endpoint.connection):
            connection.of_server = self._of_server
            if connection.is_instant:
                connection.push()
            else:
                self._unpushed[connection] = None
        self._pairs.stack.deliver_looped()
        return answer

    def _socket(self, tree: Tree, thread: Thread) -> int:
        family, flags, protocol = map(as_int, thread.arguments[:3])
        if family not in table.FAMILIES:
            return -errno.EAFNOSUPPORT
        if family == socket.AF_NETLINK and protocol in table.ABSENT_OF_NETLINK:
            return -errno.EPROTONOSUPPORT
        if table.FAMILIES[family].fate is table.Fate.KERNEL:
            return KERNEL
        kind = flags & table.TYPE_MASK
        if flags & ~(table.TYPE_MASK | table.SOCKET_FLAGS):
            return -errno.EINVAL
        if kind not in table.PROTOCOLS or protocol not in (0, table.PROTOCOLS[kind]):
            return -errno.EPROTONOSUPPORT
        make_endpoint = StreamEndpoint if kind == socket.SOCK_STREAM else DatagramEndpoint
        return self._open(tree, thread, make_endpoint(self._pairs.stack, family, table.PROTOCOLS[kind]), {}, flags)

    def _open(
        self,
        tree: Tree,
        thread: Thread,
        endpoint: InetEndpoint,
        options: dict[Option, bytes],
        flags: int,
        at: int | None = None,
    ) -> int:
        """Give the program a descriptor for the endpoint, and return its number."""
        try:
            pair = Pair(endpoint, self._pairs, self._wires, options)
            with pair.theirs as theirs:
                theirs.setblocking(not flags & socket.SOCK_NONBLOCK)
                close_on_exec = bool(flags & socket.SOCK_CLOEXEC)
                number = tree.give_descriptor(thread, theirs.fileno(), close_on_exec=close_on_exec, at=at)
        except OSError as error:  # such as too many open files
            endpoint.close()
            return -(error.errno or errno.EIO)
        pair.follow()  # an accepted connection may have data already
        return number

    def _accept(self, call: SocketCall) -> int:
        thread, listener = call.thread, call.pair.endpoint
        _, address_at, size_at, flags = thread.arguments[:4]
        flags = as_int(flags) if thread.number == Call.ACCEPT4 else 0
        if flags & ~table.SOCKET_FLAGS:
            return -errno.EINVAL
        try:
            endpoint, peer = listener.accept()
        except BlockingIOError:
            return call.wait(listener.readable, table.RECEIVE_TIMEOUT)
        assert isinstance(endpoint, StreamEndpoint)
        number = self._open(call.tree, thread, endpoint, call.pair.options.copy(), flags)
        write_address(thread.process.memory, address_at, size_at, peer)
        return number

    def _listen(self, call: SocketCall) -> int:
        if _needs_new_pair(call.pair):
            return self._with_new_pair(call)
        call.pair.endpoint.listen(as_int(call.thread.arguments[1]))
        return 0

    def _connect(self, call: SocketCall) -> int:
        """A blocking call waits until the socket is writable, and then connects again to learn the outcome."""
        endpoint, memory = call.pair.endpoint, call.thread.process.memory
        _, address_at, size = call.thread.arguments[:3]
        if is_unspecified(memory, address_at, size):
            endpoint.disconnect()
            return 0
        if _needs_new_pair(call.pair):
            return self._with_new_pair(call)
        try:
            endpoint.connect(read_target(memory, address_at, size, endpoint))
        except BlockingIOError as error:
            has_waited = call.thread.deadline is not None
            error_number = errno.EINPROGRESS if has_waited else error.errno or errno.EIO
            return call.wait(call.pair.is_writable, table.SEND_TIMEOUT, error=error_number)
        return 0

    def _with_new_pair(self, call: SocketCall) -> int:
        """Put a new pair in the place of the spent one, and let the thread try again."""
        tree, thread, pair = call.tree, call.thread, call.pair
        number = as_int(thread.arguments[0])
        if _has_other_references(thread.process.pid, number, pair.inode):
            raise refuse("a socket again after its connection has failed, while an epoll or a second descriptor has it")
        flags = int(procfs.descriptor_info(thread.process.pid, number)["flags"], 8)  # they equal those of `socket`
        pair.discard()
        pair.endpoint.disconnect()
        result = self._open(tree, thread, pair.endpoint, pair.options, flags, at=number)
        if result < 0:
            return result
        tree.scheduler.ready.append(thread)
        return WAITS


def _in_kernel(tree: Tree, thread: Thread) -> int:
    return KERNEL


def _cannot_splice(call: SocketCall) -> int:
    """Linux answers so for a descriptor that cannot do it.  Libraries then read and write."""
    return -errno.EINVAL


def _needs_new_pair(pair: Pair) -> bool:
    return pair.is_spent and pair.endpoint.peer is None


def _has_other_references(pid: int, number: int, inode: int) -> bool:
    """Whether the process has the socket in an epoll, or under another number."""
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        if entry.name == str(number):
            continue
        if entry.readlink().name == f"socket:[{inode}]":
            return True
        if f" ino:{inode:x} " in Path(f"/proc/{pid}/fdinfo", entry.name).read_text():
            return True
    return False


def _bind(call: SocketCall) -> int:
    _, address_at, size = call.thread.arguments[:3]
    endpoint = call.pair.endpoint
    endpoint.bind(read_address(call.thread.process.memory, address_at, size, endpoint.family))
    return 0


def _shutdown(call: SocketCall) -> int:
    how = as_int(call.thread.arguments[1])
    if how not in (socket.SHUT_RD, socket.SHUT_WR, socket.SHUT_RDWR):
        return -errno.EINVAL
    call.pair.endpoint.shutdown(how)
    call.pair.follow()
    return 0


def _tell_address(call: SocketCall) -> int:
    _, address_at, size_at = call.thread.arguments[:3]
    endpoint = call.pair.endpoint
    address = endpoint.getsockname() if call.thread.number == Call.GETSOCKNAME else endpoint.getpeername()
    write_address(call.thread.process.memory, address_at, size_at, address)
    return 0
