"""Toxiproxy's API as an adapter's client, because only a process in the node's namespace can reach it.

Toxiproxy answers nothing while it changes a proxy's toxics.  If a change hangs, as when the receiver does not read, the
proxy is replaced.  That closes its connections.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

from faults.toxics import Toxic
from faults.toxiproxy import NoReplyInTime, Proxy, ToxiproxyServer
from harness.subjects.adapter.adapter import Host

API = ("127.0.0.1", 61000)
"""The proxies have the next ports.  The kernel gives out none of them."""
CHANGE_SECONDS = 3.0


class Client(ToxiproxyServer):
    """Make one change at a time.  Each is read back from all proxies, so a change that hangs would hold up another."""

    def __init__(self, node: Host, address: tuple[str, int] = API) -> None:
        super().__init__(*address)
        self._impatient = ToxiproxyServer(*address, timeout_s=CHANGE_SECONDS)

    def add(self, proxy: str, name: str, type: str, stream: str, attributes: Mapping[str, float]) -> None:
        before = self.proxy(proxy)
        toxic = Toxic(name=name, type=type, stream=stream, attributes=dict(attributes))
        change = partial(self._impatient.add_toxic, proxy, name, type, stream, attributes)
        self._change_or_replace(change, before, [*before["toxics"], toxic])

    def discard(self, proxy: str, name: str) -> None:
        before = self.proxy(proxy)
        others = [toxic for toxic in before["toxics"] if toxic.name != name]
        if others != before["toxics"]:
            self._change_or_replace(partial(self._impatient.remove_from_chains, [(proxy, name)]), before, others)

    def _change_or_replace(self, change: Callable[[], object], proxy: Proxy, wanted: list[Toxic]) -> None:
        try:
            change()
        except NoReplyInTime:
            self.destroy(proxy["name"])
            self.create(proxy["name"], proxy["listen"], proxy["upstream"])
            self.add_toxics([(proxy["name"], toxic) for toxic in wanted])
