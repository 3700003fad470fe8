"""The files that each release wrote, and how a test runs the programs among them."""

import subprocess
import sys
import tarfile
from pathlib import Path

from tests.without_shrinking import MAIN

HERE = Path(__file__).parent
FIRST, SECOND, THIRD = "678abb5", "5ee419d", "3c86468"
"""The folders of the two releases of 0.1.0, and of 0.2.0.  Each folder is named after its release's commit."""
V0_3, V0_4, V0_5, V0_6, V0_7, V0_8 = "249b50c", "ee9ba8b9", "1f8d9a95", "9135ed99", "b4aebda4", "723eabaf"


def unpack(release: str, directory: Path) -> None:
    with tarfile.open(HERE / release / "files.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(directory)


def program(folder: Path, *command: str) -> tuple[int, str]:
    """Run `python -m`.  Each program has its own process, because the programs have modules with the same names."""
    return _python(folder, "-m", *command)


def harness_without_shrinking(folder: Path, *command: str) -> tuple[int, str]:
    return _python(folder, "-c", MAIN, *command)


def _python(folder: Path, *arguments: str) -> tuple[int, str]:
    done = subprocess.run([sys.executable, *arguments], cwd=folder, capture_output=True, text=True, timeout=300)
    return done.returncode, done.stdout + done.stderr
