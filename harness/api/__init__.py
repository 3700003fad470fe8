"""The Python API.  The package `knhk` re-exports it.

    cluster.py          a cluster that a test drives step by step.  script.py adds each step to a plan
    results.py          rebuilds what a method of the user's `Client` has returned or raised.  The plan has such a call
                        by `harness.plan.method_calls`, and `harness.subjects.adapter.method_calls` carries it out
    campaigns.py        builds, runs, replays and shrinks campaigns
    histories.py        checks the histories of other tools
    limits.py           interrupts the thread of a check at its limits, so that no checker must read a clock
    laws.py             gives the search of `checkers.laws` a clock, and shows its progress
    pytest_plugin.py    runs campaigns as pytest items.  pytest_cluster.py has the fixture `knhk_cluster`
    pytest_runner.py    runs a test in the runner container, for a user who is not root

`api/knhk_pytest.py` has the hooks that pytest calls.  It imports these modules, and none of them imports it.
"""
