"""Faults as data: how they are drawn and scheduled, and what they do to links and nodes.

    kinds/             one module for each kind of fault.  fault.py has their interface, also for a user's fault
    capability.py      the row that says what a fault is called, what it needs, and which claim it tests
    schedule.py        makes the planned faults (planned.py) from the tables of a campaign
    grudges.py         the shapes of partitions
    roles.py           aims faults at the roles of a cluster
    swarm.py           draws many short faults.  swarm_resets.py adds those of connections
    partial/           lists the faults of one link, one direction or one dependency, alone and in pairs
    ambush_script.py   draws the script of an ambush

These modules decide what a fault does to traffic.  They do no I/O, so simulated and real networks share them:

    link.py            whether, when and how a frame arrives
    resets.py          which TCP segment a reset hits
    client_toxics.py   what a toxic does to a client's segment.  switch/loopback_toxics.py and
                       `harness.backends.simulator.tcpip.client_segments` carry that out
    middlebox/         HTTP errors and dead connections
    lies/              what a Byzantine node of any protocol sends

These put faults in force on real networks:

    toxiproxy.py       the client of Toxiproxy and of relay_udp/.  toxics.py turns link faults into their toxics
    switch/            the packet switch between unmodified servers

byzantine/ has the strategies of the reference mesh's Byzantine nodes.
"""
