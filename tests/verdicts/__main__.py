"""Run it as `python tests/verdicts`.  `python -m` would find the package `tests` that one of our dependencies has."""

import gc
import sys
from importlib import import_module
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
sys.path[:1] = [str(TESTS.parent), str(TESTS)]
import_module("verdicts")
# On the path, the folders tests/harness, tests/checkers and tests/faults would count as packages of each subject.
# `knhk_hidden` would then intercept each import of ours, which a user's project does not cause.
sys.path.remove(str(TESTS))
gc.set_threshold(20_000)  # as `knhk` does
sys.exit(import_module("verdicts.command").main(sys.argv[1:]))
