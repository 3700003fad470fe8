"""Lets several machines share one search, either as the workers of a Dask cluster, or as separate shards.

With `--dask ADDRESS`, the command is the *client*: it runs the search's loop, and sends the runs to Dask's workers.

    dask_client       the client's side: lets workers join, sends them jobs, and notices when they fail
    dask_machines     what the client knows about each worker, and about each machine
    dask_task         the task in Dask's worker process; it keeps one child process warm for each thread
    dask_worker       that child process, which unpacks the project and runs the jobs
    project_transfer  sends the project's files and environment variables to a worker
    run_transfer      sends stored runs in both directions
    trial_run         compares one simulated run of each worker with the client's

With `--shard N/M`, each machine runs its own command, and `knhk join` combines their stores.

    search_record     what a search leaves in its store for that

In both cases, results of several machines count together only if all have tested the same code.

    project_files     lists the files of the project
    tested_code       digests of the harness, the project and the installed programs
"""
