"""What a simulated program does on macOS.  Each function raises if the simulator answers wrongly."""

import errno
import select
import selectors
import socket
import threading
import time
import urllib.request


def a_selector_waits_in_virtual_time():
    ours, theirs = socket.socketpair()
    with selectors.KqueueSelector() as selector:
        key = selector.register(ours, selectors.EVENT_READ)
        began = time.monotonic()
        assert selector.select(0.2) == []
        threading.Timer(0.1, theirs.send, [b"abc"]).start()
        assert selector.select() == [(key, selectors.EVENT_READ)]
        assert 0.29 < time.monotonic() - began < 0.35
        key = selector.modify(ours, selectors.EVENT_WRITE)
        assert selector.select() == [(key, selectors.EVENT_WRITE)]


def flags_decide_how_often_input_is_reported():
    for flag, expected in {
        0: [[3], [3], [4]],
        select.KQ_EV_CLEAR: [[3], [], [4]],
        select.KQ_EV_ONESHOT: [[3], [], []],
        select.KQ_EV_DISABLE: [[], [], []],
    }.items():
        ours, theirs = socket.socketpair()
        queue = select.kqueue()
        queue.control([select.kevent(ours, flags=select.KQ_EV_ADD | flag)], 0)
        unread = []
        for data in (b"abc", None, b"d"):
            if data:
                theirs.send(data)
            unread.append([event.data for event in queue.control(None, 5, 0)])
        assert unread == expected, (flag, unread)


def a_closed_socket_is_reported_to_its_peer_and_forgotten():
    ours, theirs = socket.socketpair()
    queue = select.kqueue()
    queue.control([select.kevent(ours, udata=7), select.kevent(theirs)], 0)
    deletion = select.kevent(theirs, flags=select.KQ_EV_DELETE)
    theirs.close()
    [event] = queue.control(None, 5)
    assert (event.ident, event.udata) == (ours.fileno(), 7)
    assert event.flags & select.KQ_EV_EOF
    assert [event.data for event in queue.control([deletion], 5)] == [errno.ENOENT]


def the_proxies_of_the_system_are_not_asked():
    assert urllib.request.getproxies() == {}
    assert not urllib.request.proxy_bypass("n1")


def keepalive_has_its_name_on_macos():
    assert socket.socket().getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPALIVE) == 7200


def play_all():
    a_selector_waits_in_virtual_time()
    flags_decide_how_often_input_is_reported()
    a_closed_socket_is_reported_to_its_peer_and_forgotten()
    the_proxies_of_the_system_are_not_asked()
    keepalive_has_its_name_on_macos()
