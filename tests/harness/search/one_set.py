"""A small project whose set on one node loses each write if `shop.LOSES` is true, and what its sweeps have stored."""

import json
from pathlib import Path

ADAPTER = """
import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "src"))
import shop


class Sets:
    def __init__(self):
        self.elements = []

    def add(self, key, value):
        if not shop.LOSES:
            self.elements.append(value)

    def read(self, key):
        return list(self.elements)


async def start(node):
    return Sets()
"""
CAMPAIGN = """
name = "c"
shows = "No write is lost."
cluster = { nodes = 1, deadline_s = 2 }
load = { duration_s = 0.5 }
workloads = [{ type = "gset", objects = 1, rate = 20 }]
"""


def write_project(folder, shop="LOSES = False"):
    (folder / "src" / "shop").mkdir(parents=True, exist_ok=True)
    (folder / "src" / "shop" / "__init__.py").write_text(f"import os\n{shop}\n")
    (folder / "adapter.py").write_text(ADAPTER)
    (folder / "c.toml").write_text(CAMPAIGN)
    (folder / "pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')
    subject = 'name = "shop"\nadapter = "adapter.py"\ntypes = ["gset"]\ndurable = false\nnodes = 1\n'
    (folder / "subject.toml").write_text(subject)
    return folder


def traces_in(*stores):
    """Return the campaign, the seed and the trace hash of each counted run."""
    files = [file for store in stores if (file := Path(store, "counted.jsonl")).exists()]
    runs = [json.loads(line) for file in files for line in file.read_text().splitlines() if line]
    return sorted((run["campaign"], run["seed"], run["trace_hash"]) for run in runs)
