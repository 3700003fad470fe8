"""Every command in the README runs in a new shell, in the order of the README, and prints what the README shows.

"..." in the README stands for any text.  Commands in LONG take minutes.  Here they only show their help or
their recipe, and `.ci/run all` runs them whole.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TEXT = (ROOT / "README.md").read_text(encoding="utf-8")
COMMAND = re.compile(
    r"^(?P<make>make .*?) *#.*$"  # a line of a block
    r"|^\$ (?P<shown>(?:.*\\\n)*.*)\n(?P<printed>(?:(?!\$ |```).*\n)*)"  # with what it prints
    r"|`(?P<inline>(?:make|\./knhk|\.venv/bin/python) [^`]*)`",
    re.MULTILINE,
)
COMMANDS = {
    match["make"] or match["shown"] or match["inline"]: match["printed"] or "" for match in COMMAND.finditer(TEXT)
}
LONG = dict.fromkeys(("make campaign", "make test", "make test-all"), "ARGS=--help")
LONG |= dict.fromkeys(
    ("make images", "make acceptance", "make containers", "make simulated", "make nightly"), "--dry-run"
)
FINDS = {"outage.toml": "lost-write"}
"""What the commands find that end with an error."""
CHANGING = re.compile(r"\d{8}T\d{6}\.\d{6}Z")
"""The time in a run's directory."""


@pytest.fixture(scope="module")
def checkout(tmp_path_factory):
    """A checkout with an empty store."""
    directory = tmp_path_factory.mktemp("checkout")
    for entry in ROOT.iterdir():
        if entry.name != "store":
            (directory / entry.name).symlink_to(entry)
    return directory


def write_example(directory):
    """Write the files that the README shows, and the server without its fsync."""
    for text, name in re.findall(r"^```\w+\n(# (\S+)\n.*?)^```", TEXT, re.S | re.M):
        (directory / name).write_text(text)
    server = (ROOT / "harness/templates/my_server.py").read_text()
    (directory / "my_server.py").write_text(server.replace("os.fsync(self.journal.fileno())", "pass"))
    return directory


def test_the_readme_begins_with_the_two_commands():
    assert list(COMMANDS)[:2] == ["make campaign", "make test"]


@pytest.mark.parametrize(("command", "shown"), COMMANDS.items(), ids=[" ".join(one.split())[:60] for one in COMMANDS])
def test_a_command_prints_what_the_readme_shows(command, shown, checkout, tmp_path):
    whole = f"{command} {LONG.get(command, '')}"
    shell = {name: value for name, value in os.environ.items() if "MAKE" not in name and name != "ARGS"}
    shell["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{shell['PATH']}"
    folder = write_example(tmp_path) if command.startswith("knhk ") else checkout
    done = subprocess.run(["bash", "-c", whole], cwd=folder, env=shell, capture_output=True, text=True, timeout=300)
    printed = CHANGING.sub("...", done.stdout + done.stderr)
    found = [says for part, says in FINDS.items() if part in command]
    assert done.returncode == len(found) and all(says in printed for says in found), printed
    for line in CHANGING.sub("...", shown).splitlines():
        pattern = ".*".join(re.escape(part) for part in line.strip().split("..."))
        assert re.search(pattern, printed), f"{line!r} is not in\n{printed}"


def test_each_finding_is_on_the_page_of_findings():
    named = re.findall(r"^\| ([^|]+ \d[\d.]+) \|", TEXT.partition("## Findings")[2].partition("\n## ")[0], re.M)
    page = re.sub(r"\]\(.*?\)", "", (ROOT / "docs" / "findings.md").read_text(encoding="utf-8"))
    assert named and [name for name in named if name not in page] == []


@pytest.mark.parametrize("command", LONG)
def test_the_long_ones_are_stages_of_ci(command):
    assert re.search(rf"^[^#]*{command}[ ;]", (ROOT / ".ci" / "commands").read_text(), re.MULTILINE)
