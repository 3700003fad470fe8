"""Carries out an ambush: faults that are timed by the nodes' messages.

A deep bug in a replication protocol is often exposed only between two messages, and needs several such moments in a
row.  Faults at random times seldom hit one.  So an ambush listens to all messages in the simulator.  It knows no
protocol and needs no `leader()` from the subject: it goes by who begins to send what to whom.

The plan has a script, which `faults.ambush_script` draws from the seed.  The nemesis creates an `Ambusher`, which gives
the script to one of three runners:

    terms.py             ends each leader's term at a drawn moment, and draws the next majority
    traps.py             for a subject without a leader: hits a node that has just sent or received something new
    view_changes.py      with Byzantine nodes: forces a change of the leader, and has them lie during it

The runners use these modules:

    leader_detector.py   infers the leader from the messages, for `terms`
    proposals.py         infers the proposals and phases of a Byzantine protocol, for `view_changes`
    requests.py          writes to each new leader, and reads what was acknowledged
    archive.py           keeps old messages, to deliver them again
    fault_clock.py       schedules each action, and starts those faults that the subject must tolerate

Each action is an ordinary fault or operation, at a nanosecond of its own.  So `harness.shrink.frozen` can replace the
ambush by these actions at fixed times, and the run stays the same.

A wrong guess of the leader never causes a false alarm, because the subject must survive each fault on any node.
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
    """The actor of the fault `ambush`: starts the runner that fits the script, and stops it."""

    def __init__(self, ambush: Ambush, nemesis: ReactiveNemesis, run: RunParts) -> None:
        self._clock = FaultClock(ambush, nemesis, run)
        self._runner: ViewChangeRunner | TermRunner | TrapRunner
        if ambush.liars:  # the Byzantine nodes
            self._runner = ViewChangeRunner(ambush.view_changes, ambush.liars, self._clock)
        elif ambush.terms:
            self._runner = TermRunner(ambush.terms, self._clock)
        else:
            self._runner = TrapRunner(ambush.traps, self._clock)

    async def start(self, nemesis: ReactiveNemesis) -> Proof:
        self._runner.start()
        return {}

    async def stop(self, nemesis: ReactiveNemesis) -> Proof:
        """Cancel all scheduled actions.  Return, under the key "scenes", how many entries of the script were played."""
        self._clock.is_stopped = True
        if isinstance(self._runner, TrapRunner) and not self._runner.played:
            return {"scenes": 0, "skipped": NO_MESSAGES}
        return {"scenes": self._runner.played}
