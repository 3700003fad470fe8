"""Plants the launcher's bug in the processes that run the nodes of an asyncio program, such as the public `Mesh`.

These are new interpreters, and not forks of the launcher.  Python imports this module at each start, because launch.py
puts its folder on PYTHONPATH.
"""

import os
import runpy
import sys
from pathlib import Path

NODE_PROCESSES = ("harness.backends.simulator.aio", "harness.subjects.adapter.node")

if any(module in sys.orig_argv for module in NODE_PROCESSES):
    folder = Path(__file__).resolve().parent.parent
    sys.path.append(str(folder))
    launcher = runpy.run_path(str(folder / "launch.py"))
    try:
        launcher["plant"](os.environ[launcher["BUG_VARIABLE"]])
    except Exception as error:  # Python would only print it, and run the nodes without the bug
        raise SystemExit(f"the bug cannot be planted: {error!r}") from None
