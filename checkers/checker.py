"""The description of a checker.  Each checker's module has one, and `checkers.compose` lists them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Annotated, Any, NamedTuple

import msgspec
from msgspec import Meta

from checkers.evidence.evidence import Evidence
from checkers.traits import Traits
from checkers.types import type_named
from checkers.verdict import CheckResult

Share = Annotated[float, Meta(ge=0, le=1)]
Count = Annotated[int, Meta(ge=0, le=10**12)]
Budget = Annotated[float, Meta(ge=0, le=1e15)]


class Options(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The options of a checker, with types, defaults and ranges.  A checker with options extends this class."""


class ObjectOptions(Options, frozen=True, kw_only=True):
    """`objects` names the objects to judge.  The default is all objects of the types that the checker knows."""

    objects: list[str] | None = None

    def chosen(self, names: Iterable[str]) -> list[str]:
        """Those of `names` that are to be judged."""
        return [name for name in names if self.objects is None or name in self.objects]


class ReadOptions(ObjectOptions, frozen=True, kw_only=True):
    """With `stale_reads`, a read before the final one may lack what its node has acknowledged or shown.

    With `fresh_reads`, each read must show what any node has acknowledged or shown before the read began.
    """

    stale_reads: bool = False
    fresh_reads: bool = False


class Run(NamedTuple):
    """The facts about a campaign that decide which checkers judge it without being named."""

    types: frozenset[str]
    roster: bool
    byzantine: bool
    stable: bool
    """Whether clients ask for certificates."""
    observe: frozenset[str]
    """The optional events that the nodes report."""
    converges: bool = True
    """Whether the nodes must become equal."""
    discovery: bool = False
    bundled: bool = False
    """Whether the harness can send a write of some workload by itself.  It cannot for test commands."""
    any_byzantine: bool = False
    """Like `byzantine`, but also if only twins or links make a node Byzantine, and no roster demands proofs."""

    def judged_by(self, checker: str) -> bool:
        """Whether the run has an object of a type that `checker` was made for, such as a set for `set_full`."""
        return any(checker in type_named(one).judged_by for one in self.types)


class Checker(NamedTuple):
    """One checker.  `check` judges the evidence of a run with `options`.

    `anomalies` names all anomalies that it can find.  Those in `rest_on_cuts` are no evidence if a cut did not hold.
    `usual` says whether the checker also judges a campaign that does not name it, and `usual_options` gives its options
    then.  `offers` is what a subject must offer for it.  `not_simulated` says why the checker cannot judge the
    simulator, if so, and `only_simulated` why it cannot judge real nodes.  A history with one of the nodes' events
    in `on_events` gets the checker, whatever its header lists.  A checker that `needs_all_data` cannot tell which
    anomalies a restart explains, if the subject is not durable.  Only those from before the first restart then count.
    `traits` say what kind of property it judges, and how its anomalies can be shrunk.
    """

    name: str
    check: Callable[[Evidence, Any], CheckResult]
    anomalies: tuple[str, ...] = ()
    options: type[Options] = Options
    usual: Callable[[Run], bool] = lambda run: True
    usual_options: Callable[[Run], dict[str, Any]] = lambda run: {}
    rest_on_cuts: tuple[str, ...] = ()
    offers: str = ""
    not_simulated: str = ""
    only_simulated: str = ""
    on_events: tuple[str, ...] = ()
    needs_all_data: bool = False
    traits: Traits = Traits()

    def why_not(self, *, simulated: bool) -> str:
        """Why the checker cannot judge a run on such a backend; empty if it can."""
        return self.not_simulated if simulated else self.only_simulated
