"""Run it as `python tests/scoreboard`.  `python -m` would find the package `tests` that one of our dependencies has."""

import signal
import sys
from importlib import import_module
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
sys.path[:1] = [str(TESTS.parent), str(TESTS), str(TESTS / "tools")]
signal.signal(signal.SIGTERM, signal.default_int_handler)
sys.exit(import_module("scoreboard.command").main(sys.argv[1:]))
