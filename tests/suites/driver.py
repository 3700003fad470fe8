"""Runs tests of CPython or Go, each in a process of its own.  It is the same on Linux and under the supervisor.

    driver.py list MODULE...   prints the names of the tests of these modules of CPython
    driver.py run JOB          JOB is a JSON file with `tests`, `results`, and for Go `binary` and `directory`

`results` gets a test's name before the test begins, and its outcome afterwards.  So the last line tells which test has
ended the whole run.  The tests may need another Python than the harness's, so this file imports nothing of ours.
"""

import json
import os
import select
import signal
import sys
import tempfile
import traceback
import unittest
from contextlib import suppress
from importlib import import_module
from pathlib import Path

PATIENCE_S = 60
PASSED, FAILED, SKIPPED = 0, 1, 77


def names_in(suite):
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from names_in(test)
        else:
            yield test.id()


def run_python_test(name):
    result = unittest.TextTestRunner().run(unittest.defaultTestLoader.loadTestsFromName(name))
    if not result.wasSuccessful():
        return FAILED
    return SKIPPED if result.skipped else PASSED


def become_test(job, name, output):
    code = FAILED
    try:
        os.setpgid(0, 0)
        os.dup2(output, 1)
        os.dup2(output, 2)
        if "binary" in job:
            os.chdir(job["directory"])
            os.execv(job["binary"], [job["binary"], "-test.short", "-test.v", f"-test.run=^{name.split('.')[1]}$"])
        code = run_python_test(name)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def run(job, name):
    """Return the test's outcome, and what it has printed."""
    with tempfile.TemporaryFile() as output:
        pid = os.fork()
        if pid == 0:
            become_test(job, name, output.fileno())
        pidfd = os.pidfd_open(pid)
        has_ended = select.select([pidfd], [], [], PATIENCE_S)[0]
        os.close(pidfd)
        with suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        output.seek(0)
        text = output.read().decode(errors="replace")
    if not has_ended:
        return "hangs", text
    if code == SKIPPED or (code == PASSED and "\n--- SKIP" in text):
        return "is skipped", text
    return "passes" if code == PASSED else "fails", text


def main(action, *words):
    if action == "list":
        print(*names_in(unittest.defaultTestLoader.loadTestsFromNames(words)), sep="\n")
        return
    job = json.loads(Path(words[0]).read_text())
    for module in job.get("modules", ()):
        import_module(module)
    with Path(job["results"]).open("a", buffering=1) as results:
        for name in job["tests"]:
            print(json.dumps([name, None, ""]), file=results)
            print(json.dumps([name, *run(job, name)]), file=results)


if __name__ == "__main__":
    main(*sys.argv[1:])
