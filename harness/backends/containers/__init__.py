"""Runs unmodified containers: the services of a compose project, and an adapter's image.

    machines.py   the machines.  An image and a compose project differ only in who makes the containers
    image.py      makes the containers of an adapter's image, and compose/ those of a project
    holders.py    the sleeping containers that hold the networks
    sidecar.py    the faults that must reach the processes inside a container
    runner/       repeats the command in a container, for a user who is not root

A sleeping holder has each container's network.  Otherwise a restart would make a new network, and so end a partition.
That is why the order of the start, health checks, restart policies and names are ours, and not those of Compose.

Containers are driven by the engine's API alone, because a harness in the runner container cannot see their processes.
What must touch a process runs in a sidecar, and the engine itself mounts the loop devices.
"""
