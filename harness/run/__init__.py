"""Runs a plan on a backend, records the history, and judges it.

    execution.py   the entry `execute`: starts the backend, runs, judges and stores
    runner.py      the phases of a run, as one coroutine.  tasks.py runs coroutines on the backend's clock
    clients.py     sends the operations of the plan
    nemesis.py     starts and ends the faults.  reactive/ has the faults that follow what the nodes do
    timetable.py   the clock of both.  It waits for real nodes that are late with their restart
    recorder.py    writes the history, and store.py the folder of the run
    where.py       chooses the backend and the subject, also for a replay after the subject file has changed

After the heal, these modules act.  The checker that judges each is on the right:

    observer.py        waits until the nodes are equal, and does the final reads   `checkers.values.convergence`
    long_wait.py       reads again for a long time if a write is missing           `checkers.long_wait`
    recovery.py        sends new writes, which all nodes must show                 `checkers.service.recovery`
    repeated_load.py   sends each action of the load again, also in a failover     `checkers.service.repeated_load`
    worker_turns.py    leaves each worker alone with new work                      `checkers.service.workers`
    resends.py         submits the ids of jobs again                               `checkers.queue.jobs`
    decisions.py       asks the nodes what they have decided                       `checkers.values.decisions`

The new writes come after the final reads.  Before them, a write could replace a lost value, or start the gossip that a
bug had left out.

Some runs need more than their plan:

    control_run.py    repeats the load without faults, if a user's action is only refused, or late, after the heal
    failed_start.py   tries other seeds if a simulated node does not start.  If one starts, the failure is a bug of the
                      subject.  Otherwise it is bad input
    more_load.py      lets the load go on if chance may explain a missed budget for latency
    rehearsal.py      shows that peers accept what the hooks of a Byzantine node sign
    stop_at.py        stops a replay at one moment, for `replay --at`

The messages between the nodes are stored beside the history, in messages.json.  No checker reads them, so a sweep need
not record them.
"""
