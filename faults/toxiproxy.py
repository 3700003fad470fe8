"""One client for the real Toxiproxy server and for our relay.

It wraps `toxiproxy-python` and adds what the library lacks.  The library keeps host and port in a class, so a process
can use only one server.  It has no timeouts.  It does not check replies: a 500 becomes `KeyError: 'name'`, and a toxic
that was not added goes unnoticed.  Therefore

- each server gets its own subclass of the library's consumer;

- every request has a timeout, and every error status becomes a ToxiproxyError with the server's message;

- every change is read back, and a difference is an error.

The client is synchronous.  asyncio callers run it in threads.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, TypedDict, TypeVar
from urllib.parse import quote

import msgspec
import requests
from prometheus_client.parser import text_string_to_metric_families
from toxiproxy.api import APIConsumer
from toxiproxy.exceptions import InvalidToxic, NotFound, ProxyExists

from faults.toxics import Toxic

VERSION = "2.12.0"
TIMEOUT_S = 10.0
HOLD_BACK = ("latency", "bandwidth", "slicer", "slow_close")
"""The types of toxics that keep data, or a close, for later."""
PACKAGE = Path(__file__).resolve().parent


def install_command(package: Path = PACKAGE) -> str:
    """The command that installs the Toxiproxy server where `find_server` looks for it."""
    if (package.parent / "pyproject.toml").is_file():
        return "faults/install-toxiproxy"
    return f"{package}/install-toxiproxy {Path(sys.executable).parent}/toxiproxy-server"


HOW_TO_GET = f"no toxiproxy-server {VERSION}: {install_command()} builds it"


class Proxy(TypedDict):
    """A proxy as the API shows it.  Other fields of the reply are ignored."""

    name: str
    listen: str
    upstream: str
    enabled: bool
    toxics: list[Toxic]


class _Populated(TypedDict):
    proxies: list[Proxy] | None


class _Version(TypedDict):
    version: str


Sample = tuple[str, tuple[tuple[str, str], ...]]
"""The name of a metric and its labels, sorted."""

T = TypeVar("T")

_STATUS = {InvalidToxic: 400, NotFound: 404, ProxyExists: 409}


class ToxiproxyError(Exception):
    """A failed call.  `status` is the HTTP status, or 0 if there was no reply or an unexpected one."""

    def __init__(self, message: str, *, status: int = 0) -> None:
        super().__init__(message if not status else f"{status}: {message}")
        self.message = message
        self.status = status


class NoReplyInTime(ToxiproxyError):
    """The server may still be working on the call."""


class ToxiproxyServer:
    """The client of the server at `host:port`.  `token` is needed if the relay requires one.

    Every method raises ToxiproxyError if the call fails.
    """

    def __init__(
        self, host: str = "127.0.0.1", port: int = 8474, *, token: str | None = None, timeout_s: float = TIMEOUT_S
    ) -> None:
        self.host = host
        self.port = port
        self._removing: dict[str, threading.Lock] = {}  # by proxy
        self._consumer: Any = type("Consumer", (APIConsumer,), {"host": host, "port": port})
        self._options: dict[str, Any] = {
            "timeout": timeout_s,
            "headers": {} if token is None else {"Authorization": f"Bearer {token}"},
            "proxies": {"http": ""},  # ignores proxies that the environment sets
        }

    def _call(self, method: str, path: str, body: Any = None) -> requests.Response:
        """The reply to a request.  Raises ToxiproxyError for an error status.  `method` is get, post or delete."""
        options = self._options if body is None else {**self._options, "json": body}
        try:
            reply: requests.Response = getattr(self._consumer, method)(path, **options)
        except (InvalidToxic, NotFound, ProxyExists) as error:
            raise ToxiproxyError(_words(error.args[0]), status=_STATUS[type(error)]) from None
        except requests.Timeout:
            raise NoReplyInTime(f"{self.host}:{self.port}: no reply in time") from None
        except requests.RequestException as error:
            raise ToxiproxyError(f"{self.host}:{self.port}: {_reason(error)}") from None
        if not reply.ok:
            raise ToxiproxyError(_words(reply.content) or reply.reason, status=reply.status_code)
        return reply

    def _object(self, kind: type[T], method: str, path: str, body: Any = None) -> T:
        """The reply's body, decoded as `kind`.  Raises ToxiproxyError for an error status or another kind of body."""
        reply = self._call(method, path, body)
        try:
            return msgspec.json.decode(reply.content, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise ToxiproxyError(f"{path}: not the reply expected: {error}: {reply.text[:80]!r}") from None

    def create(self, name: str, listen: str, upstream: str) -> Proxy:
        """Create a proxy that listens.  The returned proxy has the real port in `listen`."""
        # The library's `create` first asks for all proxies.  With n(n-1) links that takes n(n-1) times as long.
        made = self._object(Proxy, "post", "/proxies", {"name": name, "listen": listen, "upstream": upstream})
        _expect(made["name"] == name and made["enabled"], f"proxy {name} does not listen: {made}")
        return made

    def populate(self, proxies: Sequence[Mapping[str, str]]) -> list[Proxy]:
        """Create many proxies in one call, each with `name`, `listen` and `upstream`.

        A proxy that exists already with these addresses is kept.
        """
        made = self._object(_Populated, "post", "/populate", list(proxies))["proxies"] or []
        names = [proxy["name"] for proxy in proxies]
        _expect([proxy["name"] for proxy in made] == names, f"asked for proxies {names}, got {made}")
        return made

    def proxy(self, name: str) -> Proxy:
        return self._object(Proxy, "get", _path(name))

    def proxies(self) -> dict[str, Proxy]:
        return self._object(dict[str, Proxy], "get", "/proxies")

    def set_enabled(self, name: str, enabled: bool) -> Proxy:
        """Enable a proxy, or close its sockets."""
        seen = self._object(Proxy, "post", _path(name), {"enabled": enabled})
        _expect(seen["enabled"] is enabled, f"proxy {name} is not as asked: {seen}")
        return seen

    def set_upstream(self, name: str, upstream: str) -> None:
        """Let a proxy forward to another address.  Its connections close, and its toxics stay."""
        seen = self._object(Proxy, "post", _path(name), {"upstream": upstream})
        _expect(seen["upstream"] == upstream and seen["enabled"], f"proxy {name} is not as asked: {seen}")

    def destroy(self, name: str) -> None:
        self._call("delete", _path(name))
        _expect(name not in self.proxies(), f"proxy {name} is still there")

    def toxics(self, proxy: str) -> dict[str, Toxic]:
        return {toxic.name: toxic for toxic in self._object(list[Toxic], "get", _path(proxy, "toxics"))}

    def add_toxic(
        self,
        proxy: str,
        name: str,
        type: str,
        stream: str = "downstream",
        attributes: Mapping[str, float] | None = None,
        toxicity: float = 1.0,
    ) -> Toxic:
        """Put a toxic in force, and read it back to check it."""
        wanted = Toxic(name=name, type=type, stream=stream, toxicity=toxicity, attributes=dict(attributes or {}))
        self._call("post", _path(proxy, "toxics"), msgspec.to_builtins(wanted))
        return _as_asked(self.toxics(proxy), proxy, wanted)

    def add_toxics(self, wanted: Sequence[tuple[str, Toxic]]) -> None:
        """Put toxics in force, each on the named proxy.  All are read back in one request."""
        for proxy, toxic in wanted:
            self._call("post", _path(proxy, "toxics"), msgspec.to_builtins(toxic))
        there = self._all_toxics()
        for proxy, toxic in wanted:
            _as_asked(there.get(proxy, {}), proxy, toxic)

    def set_toxicity(self, proxy: str, name: str, toxicity: float) -> None:
        """Set the share of the connections on which a toxic acts."""
        seen = self._object(Toxic, "post", _path(proxy, "toxics", name), {"toxicity": toxicity})
        _expect(abs(seen.toxicity - toxicity) < 1e-6, f"toxic {name} of {proxy} is not as asked: {seen}")

    def remove_toxic(self, proxy: str, name: str) -> None:
        """Remove a toxic, and check that it is gone."""
        self.remove_toxics([(proxy, name)])

    def remove_toxics(self, names: Sequence[tuple[str, str]]) -> None:
        """Remove toxics, each named with its proxy, and check that they are gone.

        Removing a `timeout` closes the proxy's connections.  If Toxiproxy already has the next removal waiting, it
        can start that on a half-closed connection, and never answer again.  So a proxy gets one removal at a time.
        """
        for proxy, name in names:
            self._delete(proxy, name)
        self._expect_gone(names)

    def remove_from_chains(self, names: Sequence[tuple[str, str]]) -> None:
        """Like `remove_toxics`, for toxics of the real Toxiproxy that overlap.  Make no other change meanwhile.

        The toxics of one direction form a chain, in the order in which they were added.  Toxiproxy cannot remove one
        while a later one holds something back:

        - It first pushes the removed toxic's data through the later ones.  After five seconds it drops that data from
          the middle of the stream, which TCP would never do.
        - On a connection whose sender has closed, it leaves the toxic in the chain.  From then on it changes the wrong
          toxics there, so a delayed close never arrives, and the server panics when the next toxic is added.

        So those later toxics are switched off for a moment.  What they have held back arrives at once.
        """
        chains = self._all_toxics()
        for proxy, name in names:
            chain = chains.get(proxy, {})
            in_the_way = _holding_back_after(name, chain)
            # In these orders, each toxic is changed while nothing behind it holds anything back.
            for toxic in reversed(in_the_way):
                self.set_toxicity(proxy, toxic.name, 0.0)
            self._delete(proxy, name)
            del chain[name]
            for toxic in in_the_way:
                self.set_toxicity(proxy, toxic.name, toxic.toxicity)
        self._expect_gone(names)

    def _delete(self, proxy: str, name: str) -> None:
        with self._removing.setdefault(proxy, threading.Lock()):
            self._call("delete", _path(proxy, "toxics", name))

    def _expect_gone(self, names: Sequence[tuple[str, str]]) -> None:
        there = self._all_toxics()
        for proxy, name in names:
            _expect(name not in there.get(proxy, {}), f"toxic {name} of {proxy} is still there")

    def _all_toxics(self) -> dict[str, dict[str, Toxic]]:
        return {name: {one.name: one for one in proxy["toxics"]} for name, proxy in self.proxies().items()}

    def reset(self) -> None:
        """Enable all proxies and remove all toxics."""
        self._call("post", "/reset")
        for name, proxy in self.proxies().items():
            _expect(proxy["enabled"] and not proxy["toxics"], f"proxy {name} is not reset: {proxy}")

    def version(self) -> str:
        return self._object(_Version, "get", "/version")["version"]

    def metrics(self) -> dict[Sample, float]:
        """All samples of the server's metrics.  Empty if the server has no metrics."""
        try:
            text = self._call("get", "/metrics").text
        except ToxiproxyError as error:
            if error.status == 404:
                return {}
            raise
        try:
            return {
                (sample.name, tuple(sorted(sample.labels.items()))): sample.value
                for family in text_string_to_metric_families(text)
                for sample in family.samples
            }
        except (ValueError, KeyError, IndexError) as error:
            raise ToxiproxyError(f"/metrics: not Prometheus text: {error}") from None


def _holding_back_after(name: str, toxics: Mapping[str, Toxic]) -> list[Toxic]:
    """Those of a proxy's toxics that follow the named one in its direction, and hold something back."""
    if name not in toxics:
        return []
    named, *later = list(toxics.values())[list(toxics).index(name) :]
    return [toxic for toxic in later if toxic.direction == named.direction and toxic.type in HOLD_BACK]


def _as_asked(there: Mapping[str, Toxic], proxy: str, wanted: Toxic) -> Toxic:
    """The toxic that was added.  Raises ToxiproxyError if it is missing or differs from `wanted`."""
    name = wanted.name
    if name not in there:
        raise ToxiproxyError(f"toxic {name} of {proxy} is not there after it was added")
    _expect(_is_same(there[name], wanted), f"toxic {name} of {proxy} is not as asked: {there[name]}")
    return there[name]


def _is_same(seen: Toxic, wanted: Toxic) -> bool:
    same = (seen.type, seen.stream) == (wanted.type, wanted.stream)
    attributes = all(seen.attributes.get(key) == value for key, value in wanted.attributes.items())
    return same and attributes and abs(seen.toxicity - wanted.toxicity) < 1e-6  # the server keeps a 32-bit float


def _path(proxy: str, *more: str) -> str:
    return "/proxies/" + "/".join(quote(part, safe="") for part in (proxy, *more))


def _words(content: bytes) -> str:
    """The error message in a reply's body, or the beginning of the body."""
    text = content.decode(errors="replace").strip()
    try:
        return str(json.loads(text)["error"])
    except (ValueError, KeyError, TypeError):
        return text[:200]


def _reason(error: requests.RequestException) -> str:
    return "cannot connect" if isinstance(error, requests.ConnectionError) else type(error).__name__


def _expect(holds: bool, otherwise: str) -> None:
    if not holds:
        raise ToxiproxyError(otherwise)


def find_server() -> Path | None:
    """The path of the real Toxiproxy server, next to this Python or on PATH.  None if neither reports VERSION."""
    on_path = shutil.which("toxiproxy-server")
    places = [Path(sys.executable).parent / "toxiproxy-server", *([Path(on_path)] if on_path else [])]
    return next((place for place in places if _reports_version(place)), None)


def _reports_version(binary: Path) -> bool:
    try:
        done = subprocess.run([binary, "-version"], capture_output=True, text=True, timeout=10, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return False
    return done.stdout.split()[-1:] == [VERSION]
