"""Starts a node of the reference mesh that goes around the relay: nodes tell each other their own addresses.

    python bypassing.py CONFIG

Each node leaves its address in the run's directory, as a link that leads nowhere: it is there whole or not at all.
"""

import os
import sys
import time
import tomllib
from pathlib import Path

READY_S = 20.0

config = Path(sys.argv[1])
run, text = config.parent.parent, config.read_text()
told = tomllib.loads(text)
if not (run / told["agent"]).is_symlink():
    (run / told["agent"]).symlink_to(told["listen"])
until = time.monotonic() + READY_S
for peer in told["peers"]:
    while not (run / peer["agent"]).is_symlink() and time.monotonic() < until:
        time.sleep(0.01)
    text = text.replace(peer["address"], str((run / peer["agent"]).readlink()))
direct = config.with_name("direct.toml")
direct.write_text(text)
os.execv(sys.executable, [sys.executable, "-m", "knhk_mesh", "run", "--config", str(direct)])
