"""Runs one plan on a backend, records what happens as a history, and has the checkers judge it.

Start with execution.py, and then read `Runner.phases` in runner.py.

    execution.py   `execute`, the entry point: creates the backend, runs the plan, checks the history, stores the run
    runner.py      the phases of a run as one coroutine: load, heal, recovery and final reads
    forked.py      runs the runner in this process, or in the simulator's child process
    tasks.py       coroutines and futures on the backend's clock, without asyncio
    timetable.py   the plan's clock, which stops while a real node is late with its restart
    target.py      chooses the backend and the subject, for a new run or for a replay
    stop_at.py     stops a simulated run at a given time, for `knhk replay --at`

The `__init__.py` of each folder is its map:

    load/          the clients, which send the plan's operations
    faults/        the nemesis, which starts and ends the planned faults
    reactive/      faults that react to what the nodes do
    after_heal/    the steps after all faults have ended: convergence, final reads and new writes
    records/       the history and the other files of a run
    extra_runs/    further runs that confirm or explain a result
    programs/      which builds of the subject's programs a run has used
"""
