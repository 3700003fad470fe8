"""What becomes of each family, flag, option and ioctl of a socket.  The numbers are those of Linux on x86-64 and arm64.

    EMULATED     it works as on Linux
    no_effect    it is accepted and changes nothing, for the reason given.  An option's value can be read back
    absent       it fails as on a kernel that lacks it.  So does all that a table here does not have
    refused      it ends the run with one line

Unix and netlink sockets are the kernel's own, with all their flags and options.
"""

from __future__ import annotations

import errno
import socket
import struct
from enum import Enum, auto
from typing import NamedTuple

from harness.backends.simulator.lockstep.kernel.abi import INT, failure
from harness.backends.simulator.lockstep.kernel.stuck import refuse
from harness.backends.simulator.tcpip.inet import Option


class Fate(Enum):
    EMULATED = auto()
    KERNEL = auto()  # the kernel does it
    NO_EFFECT = auto()
    ABSENT = auto()
    REFUSED = auto()


class Decision(NamedTuple):
    fate: Fate
    reason: str = ""


def no_effect(reason: str) -> Decision:
    return Decision(Fate.NO_EFFECT, reason)


def absent(reason: str) -> Decision:
    return Decision(Fate.ABSENT, reason)


def refused(what: str) -> Decision:
    return Decision(Fate.REFUSED, what)


EMULATED, BY_THE_KERNEL = Decision(Fate.EMULATED), Decision(Fate.KERNEL)
ONLY_TIMING = no_effect("it changes only when bytes travel, and the seed decides that")
ONLY_SPEED = no_effect("it only saves CPU time, which is no virtual time")
NO_ROUTERS = no_effect("the simulated network has one path, no routers and no priorities")
NO_FRAGMENTS = no_effect("a datagram travels in one piece, whatever its size")
NO_URGENT_DATA = no_effect("no peer can send urgent data")
NO_ERROR_QUEUE = no_effect("the error queue stays empty, and only a connected socket learns of a closed port")
NO_MULTICAST6 = no_effect("IPv6 reaches only the node itself")
NO_TIMESTAMPS = absent("packets carry no times")

# Families, types and protocols.  Another family fails with EAFNOSUPPORT, another type or protocol with EPROTONOSUPPORT.

FAMILIES: dict[int, Decision] = {
    socket.AF_INET: EMULATED,
    socket.AF_INET6: EMULATED,
    socket.AF_UNIX: BY_THE_KERNEL,
    socket.AF_NETLINK: BY_THE_KERNEL,  # it lists the interfaces
}
PROTOCOLS: dict[int, int] = {socket.SOCK_STREAM: socket.IPPROTO_TCP, socket.SOCK_DGRAM: socket.IPPROTO_UDP}
ABSENT_OF_NETLINK = {
    4: absent("NETLINK_SOCK_DIAG would list no socket.  Without it, `ss` finds the simulated ones in /proc/net"),
    9: absent("NETLINK_AUDIT would write to the real machine's log, as for each `su`"),
}
TYPE_MASK = 0xF
SOCKET_FLAGS = int(socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC)
"""Of `socket` and `accept4`.  Both are emulated, and any other fails with EINVAL."""

# The flags of `send`, `recv` and their relatives.  Any other fails with EOPNOTSUPP.

OUT_OF_BAND, PEEK, CONTROL_TRUNCATED, TRUNCATED, DONT_WAIT, WAIT_FOR_ALL = 0x1, 0x2, 0x8, 0x20, 0x40, 0x100
ERROR_QUEUE, NO_SIGNAL, MORE, WAIT_FOR_ONE = 0x2000, 0x4000, 0x8000, 0x10000
MESSAGE_FLAGS = {
    "MSG_OOB": (OUT_OF_BAND, EMULATED),  # a read finds nothing, and a write to TCP is refused
    "MSG_PEEK": (PEEK, EMULATED),
    "MSG_DONTROUTE": (0x4, NO_ROUTERS),
    "MSG_CTRUNC": (CONTROL_TRUNCATED, no_effect("it is a result, and Linux ignores it as an argument")),
    "MSG_TRUNC": (TRUNCATED, EMULATED),
    "MSG_DONTWAIT": (DONT_WAIT, EMULATED),
    "MSG_EOR": (0x80, ONLY_TIMING),
    "MSG_WAITALL": (WAIT_FOR_ALL, EMULATED),
    "MSG_CONFIRM": (0x800, NO_ROUTERS),
    "MSG_ERRQUEUE": (ERROR_QUEUE, EMULATED),  # the queue is always empty
    "MSG_NOSIGNAL": (NO_SIGNAL, EMULATED),
    "MSG_MORE": (MORE, ONLY_TIMING),  # on UDP it would join datagrams, and is refused
    "MSG_WAITFORONE": (WAIT_FOR_ONE, EMULATED),  # a time-out of `recvmmsg` acts as this flag
    "MSG_ZEROCOPY": (0x4000000, no_effect("Linux ignores it without SO_ZEROCOPY")),
    "MSG_FASTOPEN": (0x20000000, absent("as with net.ipv4.tcp_fastopen = 0")),
    "MSG_CMSG_CLOEXEC": (0x40000000, no_effect("TCP and UDP carry no descriptors")),
}
_ACCEPTED_FLAGS = sum(flag for flag, decision in MESSAGE_FLAGS.values() if decision.fate is not Fate.ABSENT)
RWF_NOWAIT, SPLICE_F_NONBLOCK = 0x8, 0x2
"""Both are emulated.  The other flags of `preadv2`, `pwritev2` and `splice` are hints, or concern only files."""


def check_message_flags(argument: int) -> int:
    flags = argument & 0xFFFFFFFF
    if flags & ~_ACCEPTED_FLAGS:
        raise failure(errno.EOPNOTSUPP)
    return flags


# Options.  Any other fails with ENOPROTOOPT.


class Form(Enum):
    FLAG = auto()  # any number but 0 reads back as 1
    NUMBER = auto()
    STRUCTURE = auto()  # at least as long as its default
    FACT = auto()  # it cannot be set


class OptionRow(NamedTuple):
    name: str
    form: Form
    decision: Decision
    default: int | bytes = 0

    @property
    def default_bytes(self) -> bytes:
        return INT.pack(self.default) if isinstance(self.default, int) else self.default


SOCKET, IP, TCP, UDP, IPV6 = 1, 0, 6, 17, 41
FLAG, NUMBER, STRUCTURE, FACT = Form
ERROR, LINGER, LOW_WATER, PROTOCOL = (SOCKET, 4), (SOCKET, 13), (SOCKET, 18), (SOCKET, 38)
RECEIVE_TIMEOUT, SEND_TIMEOUT = (SOCKET, 20), (SOCKET, 21)
TOS, TTL, PACKET_INFO, WANTS_TTL, WANTS_TOS = (IP, 1), (IP, 2), (IP, 8), (IP, 12), (IP, 13)
WANTS_PACKET_INFO6, PACKET_INFO6, WANTS_HOP_LIMIT, HOP_LIMIT = (IPV6, 49), (IPV6, 50), (IPV6, 51), (IPV6, 52)
WANTS_TRAFFIC_CLASS, TRAFFIC_CLASS = (IPV6, 66), (IPV6, 67)
TCP_INFO, USER_TIMEOUT, SEGMENT = (TCP, 11), (TCP, 18), (UDP, 103)
ONE_SOURCE = no_effect("a node has one address for its peers, and the source of a datagram follows from its target")

OPTIONS: dict[Option, OptionRow] = {
    (SOCKET, 1): OptionRow("SO_DEBUG", FLAG, no_effect("it only makes the kernel log")),
    (SOCKET, 2): OptionRow("SO_REUSEADDR", FLAG, EMULATED),
    (SOCKET, 3): OptionRow("SO_TYPE", FACT, EMULATED),
    ERROR: OptionRow("SO_ERROR", FACT, EMULATED),
    (SOCKET, 5): OptionRow("SO_DONTROUTE", FLAG, NO_ROUTERS),
    (SOCKET, 6): OptionRow("SO_BROADCAST", FLAG, EMULATED),
    (SOCKET, 7): OptionRow("SO_SNDBUF", NUMBER, EMULATED),
    (SOCKET, 8): OptionRow("SO_RCVBUF", NUMBER, EMULATED),
    (SOCKET, 9): OptionRow("SO_KEEPALIVE", FLAG, EMULATED),
    (SOCKET, 10): OptionRow("SO_OOBINLINE", FLAG, NO_URGENT_DATA),
    (SOCKET, 11): OptionRow("SO_NO_CHECK", FLAG, ONLY_SPEED),
    (SOCKET, 12): OptionRow("SO_PRIORITY", NUMBER, NO_ROUTERS),
    LINGER: OptionRow("SO_LINGER", STRUCTURE, EMULATED, bytes(8)),  # but `close` never waits
    (SOCKET, 15): OptionRow("SO_REUSEPORT", FLAG, EMULATED),
    (SOCKET, 17): OptionRow("SO_PEERCRED", FACT, EMULATED, struct.pack("<iii", 0, -1, -1)),
    LOW_WATER: OptionRow("SO_RCVLOWAT", NUMBER, EMULATED, 1),
    (SOCKET, 19): OptionRow("SO_SNDLOWAT", FACT, EMULATED, 1),
    RECEIVE_TIMEOUT: OptionRow("SO_RCVTIMEO", STRUCTURE, EMULATED, bytes(16)),
    SEND_TIMEOUT: OptionRow("SO_SNDTIMEO", STRUCTURE, EMULATED, bytes(16)),
    (SOCKET, 25): OptionRow("SO_BINDTODEVICE", STRUCTURE, absent("the simulated network is no device")),
    (SOCKET, 26): OptionRow("SO_ATTACH_FILTER", STRUCTURE, absent("simulated packets have no real headers")),
    (SOCKET, 29): OptionRow("SO_TIMESTAMP", FLAG, NO_TIMESTAMPS),
    (SOCKET, 30): OptionRow("SO_ACCEPTCONN", FACT, EMULATED),
    (SOCKET, 35): OptionRow("SO_TIMESTAMPNS", FLAG, NO_TIMESTAMPS),
    (SOCKET, 36): OptionRow("SO_MARK", NUMBER, NO_ROUTERS),
    (SOCKET, 37): OptionRow("SO_TIMESTAMPING", NUMBER, NO_TIMESTAMPS),
    PROTOCOL: OptionRow("SO_PROTOCOL", FACT, EMULATED),
    (SOCKET, 39): OptionRow("SO_DOMAIN", FACT, EMULATED),
    (SOCKET, 46): OptionRow("SO_BUSY_POLL", NUMBER, ONLY_SPEED),
    (SOCKET, 47): OptionRow("SO_MAX_PACING_RATE", NUMBER, ONLY_TIMING, -1),
    (SOCKET, 49): OptionRow("SO_INCOMING_CPU", NUMBER, ONLY_SPEED, -1),
    (SOCKET, 56): OptionRow("SO_INCOMING_NAPI_ID", FACT, EMULATED),
    (SOCKET, 60): OptionRow("SO_ZEROCOPY", FLAG, absent("its notices would need the error queue")),
    (TCP, 1): OptionRow("TCP_NODELAY", FLAG, ONLY_TIMING),
    (TCP, 2): OptionRow("TCP_MAXSEG", NUMBER, ONLY_TIMING, 1448),
    (TCP, 3): OptionRow("TCP_CORK", FLAG, ONLY_TIMING),
    (TCP, 4): OptionRow("TCP_KEEPIDLE", NUMBER, EMULATED),
    (TCP, 5): OptionRow("TCP_KEEPINTVL", NUMBER, EMULATED),
    (TCP, 6): OptionRow("TCP_KEEPCNT", NUMBER, EMULATED),
    (TCP, 7): OptionRow("TCP_SYNCNT", NUMBER, absent("a handshake always has 127 s, or TCP_USER_TIMEOUT")),
    (TCP, 8): OptionRow("TCP_LINGER2", NUMBER, absent("a closed connection always keeps its port for 60 s")),
    (TCP, 9): OptionRow("TCP_DEFER_ACCEPT", NUMBER, ONLY_SPEED),
    (TCP, 10): OptionRow("TCP_WINDOW_CLAMP", NUMBER, ONLY_TIMING),
    TCP_INFO: OptionRow("TCP_INFO", FACT, EMULATED),  # its state; all figures are 0
    (TCP, 12): OptionRow("TCP_QUICKACK", FLAG, ONLY_TIMING, 1),
    (TCP, 13): OptionRow("TCP_CONGESTION", STRUCTURE, ONLY_TIMING, b"cubic".ljust(16, b"\0")),
    (TCP, 14): OptionRow("TCP_MD5SIG", STRUCTURE, absent("simulated segments are not signed")),
    (TCP, 16): OptionRow("TCP_THIN_LINEAR_TIMEOUTS", FLAG, ONLY_TIMING),
    USER_TIMEOUT: OptionRow("TCP_USER_TIMEOUT", NUMBER, EMULATED),
    (TCP, 23): OptionRow("TCP_FASTOPEN", NUMBER, no_effect("no client can use it")),
    (TCP, 25): OptionRow("TCP_NOTSENT_LOWAT", NUMBER, ONLY_TIMING),
    (TCP, 30): OptionRow("TCP_FASTOPEN_CONNECT", FLAG, absent("as with net.ipv4.tcp_fastopen = 0")),
    (TCP, 31): OptionRow("TCP_ULP", STRUCTURE, absent("libraries then do TLS themselves")),
    (UDP, 1): OptionRow("UDP_CORK", FLAG, absent("each write is one datagram")),
    SEGMENT: OptionRow("UDP_SEGMENT", NUMBER, EMULATED),
    (UDP, 104): OptionRow("UDP_GRO", FLAG, ONLY_SPEED),
    TOS: OptionRow("IP_TOS", NUMBER, NO_ROUTERS),
    TTL: OptionRow("IP_TTL", NUMBER, NO_ROUTERS, 64),
    (IP, 4): OptionRow("IP_OPTIONS", STRUCTURE, NO_ROUTERS, b""),
    PACKET_INFO: OptionRow("IP_PKTINFO", FLAG, EMULATED),  # but a multicast shows the node's address as its target
    (IP, 10): OptionRow("IP_MTU_DISCOVER", NUMBER, NO_FRAGMENTS, 1),
    (IP, 11): OptionRow("IP_RECVERR", FLAG, NO_ERROR_QUEUE),
    WANTS_TTL: OptionRow("IP_RECVTTL", FLAG, EMULATED),  # it is always 64, as is the hop limit of IPv6
    WANTS_TOS: OptionRow("IP_RECVTOS", FLAG, EMULATED),  # it is always 0, as is the traffic class of IPv6
    (IP, 14): OptionRow("IP_MTU", FACT, EMULATED, 1500),
    (IP, 15): OptionRow("IP_FREEBIND", FLAG, no_effect("a node has its address from the start, and never another")),
    (IP, 24): OptionRow("IP_BIND_ADDRESS_NO_PORT", FLAG, no_effect("the socket only gets its port earlier")),
    (IP, 32): OptionRow("IP_MULTICAST_IF", STRUCTURE, EMULATED, bytes(4)),
    (IP, 33): OptionRow("IP_MULTICAST_TTL", NUMBER, EMULATED),
    (IP, 34): OptionRow("IP_MULTICAST_LOOP", FLAG, EMULATED),
    (IP, 35): OptionRow("IP_ADD_MEMBERSHIP", STRUCTURE, EMULATED, bytes(8)),
    (IP, 36): OptionRow("IP_DROP_MEMBERSHIP", STRUCTURE, EMULATED, bytes(8)),
    (IP, 39): OptionRow("IP_ADD_SOURCE_MEMBERSHIP", STRUCTURE, absent("a group cannot leave out senders")),
    (IP, 42): OptionRow("MCAST_JOIN_GROUP", STRUCTURE, EMULATED, bytes(20)),
    (IP, 45): OptionRow("MCAST_LEAVE_GROUP", STRUCTURE, EMULATED, bytes(20)),
    (IP, 49): OptionRow("IP_MULTICAST_ALL", FACT, EMULATED, 1),  # to set it is absent, as before Linux 2.6.31
    (IPV6, 16): OptionRow("IPV6_UNICAST_HOPS", NUMBER, NO_ROUTERS, 64),
    (IPV6, 17): OptionRow("IPV6_MULTICAST_IF", NUMBER, NO_MULTICAST6),
    (IPV6, 18): OptionRow("IPV6_MULTICAST_HOPS", NUMBER, NO_MULTICAST6, 1),
    (IPV6, 19): OptionRow("IPV6_MULTICAST_LOOP", FLAG, NO_MULTICAST6, 1),
    (IPV6, 20): OptionRow("IPV6_JOIN_GROUP", STRUCTURE, absent("IPv6 reaches only the node itself")),
    (IPV6, 23): OptionRow("IPV6_MTU_DISCOVER", NUMBER, NO_FRAGMENTS, 1),
    (IPV6, 25): OptionRow("IPV6_RECVERR", FLAG, NO_ERROR_QUEUE),
    (IPV6, 26): OptionRow("IPV6_V6ONLY", FLAG, EMULATED),
    (IPV6, 33): OptionRow("IPV6_FLOWINFO_SEND", FLAG, NO_ROUTERS),
    WANTS_PACKET_INFO6: OptionRow("IPV6_RECVPKTINFO", FLAG, EMULATED),
    WANTS_HOP_LIMIT: OptionRow("IPV6_RECVHOPLIMIT", FLAG, EMULATED),
    (IPV6, 62): OptionRow("IPV6_DONTFRAG", FLAG, NO_FRAGMENTS),
    WANTS_TRAFFIC_CLASS: OptionRow("IPV6_RECVTCLASS", FLAG, EMULATED),
    TRAFFIC_CLASS: OptionRow("IPV6_TCLASS", NUMBER, NO_ROUTERS),
}

# The control data of a datagram that is sent.  Any other fails with EINVAL.  TCP ignores control data, as on Linux.

SENT_CONTROLS = {
    SEGMENT: EMULATED,
    PACKET_INFO: ONE_SOURCE,
    PACKET_INFO6: ONE_SOURCE,
    TOS: NO_ROUTERS,
    TTL: NO_ROUTERS,
    TRAFFIC_CLASS: NO_ROUTERS,
    HOP_LIMIT: NO_ROUTERS,
}

# Ioctls.  Any other fails with ENOTTY.

OUTPUT_QUEUE, INPUT_QUEUE, ASYNC, AT_MARK, UNSENT = 0x5411, 0x541B, 0x5452, 0x8905, 0x894B
IOCTLS = {
    OUTPUT_QUEUE: ("SIOCOUTQ", EMULATED),
    INPUT_QUEUE: ("FIONREAD", EMULATED),
    0x5421: ("FIONBIO", BY_THE_KERNEL),
    0x5450: ("FIONCLEX", BY_THE_KERNEL),
    0x5451: ("FIOCLEX", BY_THE_KERNEL),
    ASYNC: ("FIOASYNC", refused("SIGIO for a TCP or UDP socket (FIOASYNC)")),
    AT_MARK: ("SIOCATMARK", EMULATED),
    0x8906: ("SIOCGSTAMP", NO_TIMESTAMPS),
    UNSENT: ("SIOCOUTQNSD", EMULATED),
    # These tell of the interfaces in the machine's network namespace.
    0x8910: ("SIOCGIFNAME", BY_THE_KERNEL),
    0x8912: ("SIOCGIFCONF", BY_THE_KERNEL),
    0x8913: ("SIOCGIFFLAGS", BY_THE_KERNEL),
    0x8915: ("SIOCGIFADDR", EMULATED),
    0x8917: ("SIOCGIFDSTADDR", EMULATED),
    0x8919: ("SIOCGIFBRDADDR", EMULATED),
    0x891B: ("SIOCGIFNETMASK", EMULATED),
    0x891D: ("SIOCGIFMETRIC", BY_THE_KERNEL),
    0x8921: ("SIOCGIFMTU", BY_THE_KERNEL),
    0x8927: ("SIOCGIFHWADDR", BY_THE_KERNEL),
    0x8933: ("SIOCGIFINDEX", BY_THE_KERNEL),
    0x8942: ("SIOCGIFTXQLEN", BY_THE_KERNEL),
}


def enforce(decision: Decision | None, error: int) -> Fate:
    """Raise OSError with `error` for what is absent, and Stuck for what is refused."""
    if decision is None or decision.fate is Fate.ABSENT:
        raise failure(error)
    if decision.fate is Fate.REFUSED:
        raise refuse(decision.reason)
    return decision.fate
