"""The steps of a run after the *heal*, the moment when the harness ends all faults.

`Runner.phases` calls them in this order.  They only send requests and record the answers.  The checker on the right
judges the history later.

    resends.py         submits job ids a second time                         `checkers.queue.jobs`
    observer.py        waits until the nodes agree, and does the final reads `checkers.values.convergence`
    final_command.py   runs the last of a user's test commands
    long_wait.py       keeps reading for a long time if a write is missing   `checkers.long_wait`
    last_entries.py    polls the last entry of each log                      `checkers.values.log`
    recovery.py        sends new writes, which all nodes must show           `checkers.service.recovery`
    repeated_load.py   sends each action of the load once more               `checkers.service.repeated_load`
    worker_turns.py    tests each background worker on its own               `checkers.service.workers`
    health.py          waits until the nodes report that they are healthy    `checkers.partition`

The new writes must follow the final reads.  An earlier write could replace a lost value, or trigger the gossip that a
bug had left out.

These modules help the steps:

    missing_writes.py     tells whether nodes that agree still lack an acknowledged write
    drain.py              empties a queue
    new_requests.py       builds the reads and writes that test whether a node serves
    spare_operations.py   hands out the operations that the plan has reserved for the repeated load
"""
