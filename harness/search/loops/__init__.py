"""The loops that hand seeds to workers, and collect the results.  `harness.search.search` chooses one of them.

loop.py         `Loop` gives a job to each idle worker; the other two loops extend it
listed_loop.py  `ListedLoop`, for `sweep --runs` in the simulator, handles the results in a fixed order
clusters.py     `ClusterLoop`, for parallel runs on real nodes, starts a run when a machine has room for it

workers.py      what runs the jobs: this process, worker processes, or a Dask cluster
machines.py     the machines that `ClusterLoop` places runs on
"""
