"""Implements `knhk pack`, which writes a failed run into a self-contained folder for a bug report.

The *sender* packs the folder.  The *recipient*, usually a maintainer of the system under test, replays it to reproduce
the failure and to verify a fix.  The folder must contain everything that the run needs, and none of the sender's
secrets.  `folder.write_folder` builds it in these steps:

1. `files` finds the files that the subject and the plan need, and `privacy` withholds the ignored ones.
2. `secret_search` finds the secrets in these files.  If others may remain, `decisions` asks the sender.
3. `copies` writes the files, with a placeholder such as SECRET_1 for each secret.
4. `trial` replays the folder in another process.  That shows whether the folder is complete, and produces the trace
   hash and the logs that the recipient will get.  If it does not reproduce the failure, the stored run is packed.
5. `readme` writes the bug report from the summary in `contents`.

These modules support those steps:

    ignored, gitignore   which files Git and Docker ignore
    build_context        which files a Dockerfile copies
    env_files            a compose project's env files, and which of their values may stay
    placeholders         the secrets that were found
    settings_in_files    the strings of a file, with their names
    archives             reading compressed files
    asked_version        runs a program with `--version`

`knhk replay` uses `other_builds` to report that a program has changed, and `tries` to check that build with other
seeds.  `harness.run.programs` records the builds of each run.
"""
