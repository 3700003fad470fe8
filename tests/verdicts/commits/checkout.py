"""A repository with one project.  Commands run in a fork of this process, which saves only the imports."""

from __future__ import annotations

import os
import signal
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.cli.parser import main
from verdicts.commits.bugs import CAMPAIGNS

SERVICE = Path(__file__).with_name("service.py")
COMMAND_S = 600
CAMPAIGN = """\
name = "{name}"
shows = "No add is lost."
cluster.nodes = 1
load.duration_s = 0.9
workloads = [{{ type = "gset", objects = 1, rate = 40 }}]
faults = [{fault}]
"""


class Done(NamedTuple):
    exit_code: int
    output: str


@dataclass
class Checkout:
    """The fields are what commits change.  `write` brings the files up to date."""

    repository: Path
    folder: str = "."
    name: str = "sets"
    file: str = "subject.toml"
    class_name: str = "Sets"
    task_name: str = "warm_up"
    roles: list[str] = field(default_factory=lambda: ["store", "metrics"])
    comment_lines: int = 0
    delay_s: float = 0.0

    @property
    def root(self) -> Path:
        return self.repository / self.folder

    def write(self, bugs: set[str]) -> None:
        source = SERVICE.read_text().replace("BUGS = ()", f"BUGS = {sorted(bugs)}")
        source = source.replace("DELAY_S = 0.0", f"DELAY_S = {self.delay_s}")
        source = source.replace("Sets", self.class_name).replace("warm_up", self.task_name)
        source = source.replace(
            "return " + self.class_name, 'return Idle() if node.role != "store" else ' + self.class_name
        )
        files = {
            "adapter.py": "#\n" * self.comment_lines + source + "\n\nclass Idle:\n    pass\n",
            "pyproject.toml": f'[tool.knhk]\nsubject = "{self.file}"\n',
            self.file: self._subject_file(),
        }
        for name, fault in CAMPAIGNS.items():
            table = f'{{ {fault}, role = "store", start_s = 0.3 }}' if fault else ""
            files[f"campaigns/{name}.toml"] = CAMPAIGN.format(name=name, fault=table)
        (self.root / "campaigns").mkdir(parents=True, exist_ok=True)
        for old_subject in self.root.glob("*.toml"):
            old_subject.unlink()
        for name, text in files.items():
            (self.root / name).write_text(text)

    def _subject_file(self) -> str:
        lines = [f'name = "{self.name}"', 'adapter = "adapter.py"', 'types = ["gset"]', "majority = false"]
        for role in self.roles:
            table = "{}" if role == "store" else "{ load = false, final_reads = false, faults = [] }"
            lines.append(f"roles.{role} = {table}")
        return "\n".join(lines) + "\n"

    def move_to(self, folder: str) -> None:
        moved = list(self.root.iterdir())
        self.folder = folder
        with tempfile.TemporaryDirectory(dir=self.repository.parent) as aside:
            for path in moved:
                path.rename(Path(aside, path.name))
            self.root.mkdir(parents=True, exist_ok=True)
            for path in Path(aside).iterdir():
                path.rename(self.root / path.name)

    def run(self, command: list[str], *, within: Path) -> Done:
        """`command` begins with "knhk" or "pytest"."""
        with tempfile.TemporaryFile("w+") as output:
            sys.stdout.flush()
            if not (child := os.fork()):
                try:
                    os._exit(_as_command(command, within, output.fileno()))
                finally:
                    os._exit(70)
            _, status = os.waitpid(child, 0)
            output.seek(0)
            return Done(os.waitstatus_to_exitcode(status), output.read())


def _as_command(command: list[str], within: Path, output: int) -> int:
    os.chdir(within)
    for descriptor in (1, 2):
        os.dup2(output, descriptor)
    sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__
    sys.dont_write_bytecode = True  # two commits may come within one second
    os.environ.pop("PYTEST_ADDOPTS", None)
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    signal.alarm(COMMAND_S)
    program, *arguments = command
    if program == "knhk":
        exit_code = main(arguments)
    else:
        exit_code = int(pytest.main(["-p", "knhk_pytest", "-p", "no:cacheprovider", "-q", *arguments]))
    sys.stdout.flush()
    sys.stderr.flush()
    return exit_code
