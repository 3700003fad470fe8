"""HTTP error: a call between nodes gets an error status or half a body, as from a proxy or an overloaded service.

The fault took effect if it has hit a call.  `faults.middlebox.http_errors` carries it out.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from random import Random
from typing import Self

from msgspec.structs import replace

from faults.capability import Capability, Need, SwarmDraw, Tolerance
from faults.kinds.in_middlebox import MiddleboxFault
from faults.kinds.kind import LinksSpec, require
from faults.middlebox.box import Policy
from faults.middlebox.http_choice import ERRORS, Calls, Error
from faults.middlebox.http_errors import HttpErrors
from faults.middlebox.protocols import TOKEN, route_of
from faults.words import on, phrase

CALLS_MAX = 1_000_000
DRAWN_CALLS: tuple[Calls, ...] = (1, 1, 2, 3, 6, 12, "all", "all")
DRAWN_SHARES = (0.3, 0.5, 1.0)
"""If all routes fail, a caller never gets beyond the first call of its work."""


def _in_swarms(draw: SwarmDraw) -> HttpErrorSpec:
    random = draw.random
    calls = random.choice(DRAWN_CALLS)
    count = 1 if calls == "all" else random.randint(1, len(ERRORS))
    errors = tuple(random.sample(list(ERRORS), count))
    return HttpErrorSpec(errors=errors, calls=calls, share=random.choice(DRAWN_SHARES), **draw.links(), **draw.timing())


HTTP_ERRORS = Tolerance("http-errors", "an HTTP call between nodes may get an error", runs=("opening-http-errors",))
HTTP_ERROR = Capability(
    "http-error",
    shown="HTTP error",
    role_word="http-error",
    needs=(Need.PEERS, Need.SOCKETS),
    also_allowed_by=("link",),
    claim=HTTP_ERRORS,
    in_swarms=_in_swarms,
)


class HttpError(MiddleboxFault, frozen=True, tag="http-error"):
    """The link (a, b) stands for the calls of node a to node b.  Without `route`, a `share` of the routes is hit.

    Each pair of a caller and a route gets the `errors` in turn, each for so many `calls` in a row.
    """

    errors: tuple[Error, ...]
    route: str = ""
    calls: Calls = 1
    share: float = 1.0
    seed: int = 0

    rows = (HTTP_ERROR,)

    def __post_init__(self) -> None:
        super().__post_init__()
        require(bool(self.errors), "errors: at least one")
        require(len(set(self.errors)) == len(self.errors), "errors: each at most once")
        if self.calls == "all":
            require(len(self.errors) == 1, 'errors: exactly one if calls is "all"')
        else:
            require(1 <= self.calls <= CALLS_MAX, f'calls: not "all", and not in 1 .. {CALLS_MAX}')
        require(0 < self.share <= 1, "share: more than 0, and at most 1")

    @classmethod
    def policy(cls) -> type[Policy]:
        return HttpErrors

    @property
    def is_one_step(self) -> bool:
        """Whether the fault says exactly who gets which error, and how often."""
        return bool(self.route) and len(self.links) == len(self.errors) == 1 and self.calls != "all"

    def milder(self) -> Iterator[Self]:
        if self.calls != "all" and self.calls > 1:
            for fewer in sorted({1, self.calls // 2, self.calls - 1}):
                yield replace(self, calls=fewer)

    def details(self) -> int:
        return CALLS_MAX if self.calls == "all" else self.calls

    def describe(self, where: str) -> str:
        if self.is_one_step:
            ((caller, server),) = self.links
            times = f"({self.calls} times)" if self.calls != 1 else ""
            return phrase(f"node {caller}", hit_words(self.errors[0], self.route, server), times)
        errors = "of each kind" if set(self.errors) == set(ERRORS) else f"({', '.join(self.errors)})"
        calls = "one call" if self.calls == 1 else f"{self.calls} calls"
        routes = self.route or ("each route" if self.share == 1 else "some routes")
        return phrase(f"HTTP errors {errors} for {calls} of {routes}", on(where))


class HttpErrorSpec(LinksSpec, frozen=True, tag="http-error"):
    """The fault is on all links, or on those that `shape`, `groups` or `links` selects.

    Without `errors` it has each error, or a drawn one if it hits all calls.
    """

    errors: tuple[Error, ...] | None = None
    route: str = ""
    calls: Calls = 1
    share: float = 1.0

    def draw(self, regions: Sequence[str], random: Random) -> tuple[HttpError, str]:
        links, where = self.draw_links_or_all(len(regions), random)
        errors = self.errors
        if errors is None:
            errors = (random.choice(list(ERRORS)),) if self.calls == "all" else tuple(ERRORS)
        seed = random.getrandbits(32)
        fault = HttpError(links, errors, route=self._folded_route(), calls=self.calls, share=self.share, seed=seed)
        return fault, fault.describe(where)

    def _folded_route(self) -> str:
        if not self.route:
            return ""
        is_route = re.fullmatch(rb"%b (/[!-~]*|\*)" % TOKEN, self.route.encode()) is not None
        require(is_route, 'route: a method and a path, such as "POST /orders/*/pay"')
        return route_of(*self.route.encode().split())


def hit_words(error: Error, route: str, server: int) -> str:
    """Return what happens to the caller, such as "gets 503 for POST /charge, after node 1 has acted"."""
    moment, status = ERRORS[error]
    if moment == "body":
        return f"gets a body that is cut off for {route}, after node {server} has acted"
    return f"gets {status} for {route}, {moment} node {server} has acted"
