"""The CI jobs that `init` writes: one for each commit, and one for each night.

needs.py       what a job needs for this project, read from its subject file, its corpus and its repository
packages.py    what a job installs by pip: the harness, and the other packages of the user's environment
jobs.py        fills in `harness/templates/ci/`, and finds what a written job lacks

All that a job installs stands in a few variables at its top.  The project changes after `init`, for example when its
client gets a library.  So `init` can add words to these variables, also in a job that the user has edited, and
`check-subject` and `keep` say when that is due.

A job runs the tests as root.  Only root can cut the power of a real disk, and any subject may get a kept failure that
needs this.
"""
