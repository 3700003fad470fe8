"""Carries out the fault `crash-points`, which crashes nodes in the middle of their work on files.

    crasher.py   decides when nodes crash, which ones, and for how long
    points.py    decides at which calls on files they crash

A *point* is the moment just before or just after one kind of call on one file, such as "after creating
snapshots/snap.N".  Numbers in file names are ignored.  The same call shortly after a restart belongs to the node's
recovery, and counts as a separate point.  A run goes like this:

1. All nodes are restarted once, which reveals the points of a recovery and of an election.
2. Then crashes come in *bursts*.  Each burst begins when the cluster has served again, so the run has answers to judge.
3. Each burst draws a *target* from the points seen so far, and a node that reaches a target crashes.  Rare points are
   preferred.  So are *risky* points, at which a crash leaves a file without its content.  A risky point usually becomes
   a target as soon as it is first seen.
4. One crash at a risky point seldom does harm, because the node gets its data back from its peers.  So each node that
   reaches such a target crashes there, until all nodes have.
5. Rare points mostly follow a crash: in a recovery, in an election, or while a node catches up.  So if no node reaches
   a target, the node that reached it last is crashed at one of its next calls.

Runs share no memory.  Each draws its own targets, so a sweep over many seeds keeps returning to all points.
"""
