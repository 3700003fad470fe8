"""The harness without its search for the smallest schedule, which takes longer than the failed run itself.

A test that only needs a verdict asks for the fixture `without_shrinking` of conftest.py.  If the test needs a process
of its own, it runs `python -c MAIN` in place of `python -m harness`.
"""

SEARCH = "harness.shrink.smallest._shrink_in_simulator"
MAIN = f"""
import gc, sys
from unittest.mock import patch

del sys.path[0]  # as `python -m harness` does
gc.set_threshold(20_000)
from harness.__main__ import start

with patch({SEARCH!r}, return_value=None):
    exit_code = start()
gc.freeze()
sys.exit(exit_code)
"""
