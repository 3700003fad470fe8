"""Copies of this repository at a commit, and changes to their text."""

from __future__ import annotations

import compileall
import os
import shutil
import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

from harness.support.errors import BadInput
from harness.support.places import ROOT

PRODUCT = ("api", "checkers", "faults", "harness", "knhk_mesh", "knhk_*.py", "pyproject.toml")


def commit_of(revision: str) -> str:
    command = ["git", "rev-parse", "--verify", "--quiet", "--short=8", "--end-of-options", f"{revision}^{{commit}}"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if done.returncode:
        raise BadInput(revision, "", "is no commit of this repository")
    return done.stdout.strip()


def unpack(commit: str, folder: Path, paths: Sequence[str] = PRODUCT) -> Path:
    """The copy gets its bytecode at once, so that no try pays for it."""
    folder.mkdir()
    archive = subprocess.run(["git", "archive", commit, *paths], cwd=ROOT, capture_output=True, check=True)
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True)
    compileall.compile_dir(folder, quiet=2)
    return folder


def linked_copy(checkout: Path, folder: Path) -> Path:
    return shutil.copytree(checkout, folder, copy_function=os.link)


def replace_in(file: Path, changes: Iterable[Sequence[str]]) -> None:
    """Replace each old text by its new one.  Raises BadInput unless the old text occurs once."""
    text = file.read_text()
    for old, new in changes:
        if text.count(old) != 1:
            raise BadInput(file.name, "", f"does not have this text exactly once: {old!r}")
        text = text.replace(old, new)
    file.unlink()  # it may be a link, which other copies share
    file.write_text(text)
    for bytecode in file.parent.glob(f"__pycache__/{file.stem}.*"):
        bytecode.unlink()
