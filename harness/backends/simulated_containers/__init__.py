"""Compose projects and images in virtual time.  A container is a simulated server with a root of its own.

No engine runs anything.  `harness.subjects.images` unpacks each image once, and the simulator starts its programs.
The rules for the start, for health checks, restarts and test commands are those of `containers.compose`.

kind.py         which plans can run, and on which mesh
project.py      the mesh of a project: addresses, names, volumes, and the machines of jobs
shared.py       the parts of that mesh that its machines use
start.py        the steps from the first container's start until the load
host.py         the machine of one container, and the requests to it
service.py      one life of such a container: its hooks, restart policy and health check, and further commands in it
running.py      a container between one start and its end
definition.py   what a service and its image say about the command, the user and the variables
files.py        the mounts of a container.  mounts.py reads them from a service
warm_start.py   the cache with the files of an earlier start.  first_start.py makes them, and kept_files.py packs them
of_adapter.py   an adapter's server in its `image`

A container has no mount namespace and no user namespace of its own.  Its programs use `chroot`, so the supervisor can
open each of their files.  Users are pretended even if the harness runs as root, because a run must be the same for each
user.  See `simulator/lockstep/kernel/container.py`.

The simulator makes the files of a warm start from a fixed seed.  So the cache only saves time, and one flag of the plan
says how a run starts.  `harness.fit.cluster.images` sets that flag.
"""
