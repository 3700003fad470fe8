import json
import subprocess
import sys
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.pack import tries

CAMPAIGN = """
name = "restart"
shows = "No id comes <b>twice</b>."
cluster = { nodes = 1, deadline_s = 1 }
load = { duration_s = 0.5 }
workloads = [{ type = "unique-ids", rate = 20 }]
faults = [{ fault = "kill", nodes = [0], start_s = 0.25, duration_s = 0.05 }]
"""
ADAPTER = """
from ids.counting import Ids


async def start(node):
    return Ids()
"""
COUNTING = """
from itertools import count


class Ids:
    def __init__(self):
        self.ids = count()

    def generate(self):
        return next(self.ids)
"""
SUBJECT = 'name = "ids"\nadapter = "adapter.py"\ntypes = ["unique-ids"]\n'


class Project:
    """A user's project, which is the current directory.  Its asyncio program begins to count anew after a restart."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.write("pyproject.toml", '[tool.knhk]\nsubject = "test/subject.toml"\n')
        self.write("test/subject.toml", SUBJECT)
        self.write("test/adapter.py", ADAPTER)
        self.write("test/restart.toml", CAMPAIGN)
        self.write("ids/__init__.py", "")
        self.write("ids/counting.py", COUNTING)

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def edit(self, name: str, old: str, new: str) -> None:
        text = (self.root / name).read_text()
        assert old in text
        self.write(name, text.replace(old, new))

    def fail(self, *options: str) -> Path:
        assert main(["run", "test/restart.toml", *options]) == 1
        return Path("store/restart/latest")

    def replay_elsewhere(self, folder: Path) -> tuple[int, dict, str]:
        """Move the folder, and replay it in a new process, which cannot find the project."""
        reader = self.root.parent / "the reader's" / "home"
        reader.mkdir(parents=True)
        folder.rename(reader / "bug")
        self.root.rename(self.root.with_name("gone"))
        command = [sys.executable, "-m", "harness", "replay", "home/bug", "--json"]
        done = subprocess.run(command, cwd=reader.parent, capture_output=True, text=True, check=False)
        assert done.stdout, done.stderr
        return done.returncode, json.loads(done.stdout), done.stderr


@pytest.fixture
def project(tmp_path, monkeypatch, without_shrinking):
    made = Project(tmp_path / "project")
    monkeypatch.chdir(made.root)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr("harness.pack.folder.TRIES_BUDGET_S", 0.0)
    monkeypatch.setattr(tries, "TRIES", 3)
    return made
