"""Carries out an ambush: faults that follow the nodes' messages.

The window of a deep bug in a replication protocol lasts for one message, and the bug needs several such windows in a
row.  Faults by the clock seldom hit one.  An ambush listens to all messages, and knows no protocol.  It needs no
`leader()`, because it goes by who begins to send what to whom.

    lookout.py       says what is news, and who rises to be the leader
    terms.py         ends each leader's term at a drawn moment, and draws the next majority
    traps.py         for a subject without a leader: strikes a node that has just sent or received something new
    view_changes.py  with Byzantine nodes: forces a view change, and lets them lie at one step of it
    rounds.py        tells `view_changes` which messages are proposals, and which are their later steps
    requests.py      writes at each new leader, and reads what was acknowledged
    archive.py       draws old messages
    fault_clock.py   times each fault and starts it, as far as the subject must tolerate it

`faults.ambush_script` has the scenes that the seed draws.  Each act is an ordinary fault or operation, at a nanosecond
of its own.  So `harness.shrink.frozen` can replace the ambush by fixed steps, and the run stays the same.

A wrong guess of the leader never changes a verdict, because the subject must survive each fault on any node.
"""

from __future__ import annotations

from faults.fault import Proof
from faults.kinds.ambush import Ambush
from harness.run.reactive.actor import ReactiveNemesis, RunParts
from harness.run.reactive.ambush.fault_clock import FaultClock
from harness.run.reactive.ambush.terms import TermRunner
from harness.run.reactive.ambush.traps import TrapRunner
from harness.run.reactive.ambush.view_changes import ViewChangeRunner

NO_MESSAGES = "no ambush: the nodes that it may strike have exchanged no new message with a peer"


class Ambusher:
    def __init__(self, ambush: Ambush, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._clock = FaultClock(ambush, nemesis, run)
        self._runner: ViewChangeRunner | TermRunner | TrapRunner
        if ambush.liars:
            self._runner = ViewChangeRunner(ambush.view_changes, ambush.liars, self._clock)
        elif ambush.terms:
            self._runner = TermRunner(ambush.terms, self._clock)
        else:
            self._runner = TrapRunner(ambush.traps, self._clock)

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        self._runner.begin()
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        self._clock.is_over = True
        if isinstance(self._runner, TrapRunner) and not self._runner.played:
            return {"scenes": 0, "skipped": NO_MESSAGES}
        return {"scenes": self._runner.played}
