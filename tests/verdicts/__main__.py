"""Run it as `python tests/verdicts`.  `python -m` would find the package `tests` that one of our dependencies has."""

import gc
import sys
from importlib import import_module
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
sys.path[:1] = [str(TESTS.parent), str(TESTS)]
gc.set_threshold(20_000)  # as `knhk` does
sys.exit(import_module("verdicts.command").main(sys.argv[1:]))
