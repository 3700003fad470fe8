"""Two removals at once on one proxy can block Toxiproxy for ever, so the client must never send them."""

import threading
from concurrent.futures import ThreadPoolExecutor

from faults.toxiproxy import ToxiproxyServer
from tests.waiting import PATIENCE_S


def test_a_removal_waits_only_for_one_on_the_same_proxy(monkeypatch):
    sent, has_begun, may_end = [], threading.Event(), threading.Event()

    def call(method, path):
        sent.append(path.removeprefix("/proxies/"))
        if path.endswith("cut"):
            has_begun.set()
            assert may_end.wait(PATIENCE_S)

    server = ToxiproxyServer()
    monkeypatch.setattr(server, "_call", call)
    monkeypatch.setattr(server, "_all_toxics", dict)
    with ThreadPoolExecutor(2) as threads:
        threads.submit(server.remove_toxic, "a", "cut")
        assert has_begun.wait(PATIENCE_S)
        threads.submit(server.remove_toxic, "a", "latency")
        server.remove_toxic("b", "latency")
        while_cutting = list(sent)
        may_end.set()
    assert while_cutting == ["a/toxics/cut", "b/toxics/latency"]
    assert sent == [*while_cutting, "a/toxics/latency"]
