"""The checkers, which judge a run and read only its recorded history.  `laws` tests data types without a run.

This package imports nothing of the harness or the mesh.

    history.py      the format of a history.  evidence/ indexes it once for all checkers
    checker.py      what a checker consists of.  verdict.py has its result, and traits.py what the shrinker asks of it
    compose.py      lists all checkers, runs them, and joins their results
    effects.py      what each kind of fault does to nodes and links.  The harness reads this table too
    long_wait.py    tells a lost write from a late one.  It asks the checker that found the loss again
    ties.py         the order of calls with equal times
    names.py        puts the names of nodes into sentences, which are written with numbers
    surrogates.py   makes text with half a surrogate pair storable.  The recorder applies it to each event

Each folder answers one question:

    values/         Do reads show the right values, and is no write lost?  values/echo.py is a short example
    linear/         Is the history linearizable?
    transactions/   Are transactions isolated?
    queue/          Does each message or job come out?
    service/        Do the nodes run, answer in time, and recover?
    exposure/       Did the faults have an effect?
    quorum/, partition/, byzantine/, cost/   Does a mesh keep its promises about votes, cuts, forgeries and resources?

types/ says what the operations of each CRDT type mean, and jepsen/ reads and writes the histories of Jepsen.
"""
