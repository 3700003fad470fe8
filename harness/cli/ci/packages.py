"""What a CI job installs by pip, so that it has the same packages as the environment in which `init` runs.

The imports of an adapter would not tell enough: a worker may be a command, and a library may load a driver by its name.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterable, Mapping
from email.parser import HeaderParser
from importlib import metadata
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote, urlsplit
from urllib.request import url2pathname

from harness.support.places import ROOT

HARNESS_PACKAGE = "knhk-harness"
OF_EACH_ENVIRONMENT = ("pip", "setuptools", "wheel", "uv")
WHEEL_FOLDER = "knhk-wheel"


class Origin(NamedTuple):
    """Where pip has installed a package from.  Both fields are empty for a package from an index."""

    url: str = ""
    """Without credentials.  It is empty if a job could not use it."""
    path: Path | None = None


class HarnessSource(NamedTuple):
    """`requirement` is what pip installs; "" if the user must say it.  `wheel_of` is set if that is a missing wheel."""

    requirement: str = ""
    wheel_of: Path | None = None


def harness_source(root: Path) -> HarnessSource:
    """Return where a job gets the harness.  If only this machine has it, the repository at `root` needs a wheel."""
    try:
        harness = metadata.distribution(HARNESS_PACKAGE)
    except metadata.PackageNotFoundError:
        return HarnessSource()
    origin = origin_of(harness)
    if origin.path is None:
        return HarnessSource(origin.url)
    if origin.path.is_relative_to(root):
        return HarnessSource(_from_root(origin.path, root))
    wheel = f"{WHEEL_FOLDER}/knhk_harness-{harness.version}-py3-none-any.whl"
    return HarnessSource(wheel, wheel_of=None if (root / wheel).exists() else origin.path)


def origin_of(package: metadata.Distribution) -> Origin:
    try:
        recorded = json.loads(package.read_text("direct_url.json") or "{}")
        url = urlsplit(recorded["url"])
        if url.scheme == "file":
            return Origin(path=Path(url2pathname(url.path)).resolve())
        # A query may hold a token, and the URL may not work without it.
        if url.scheme != "https" or url.query or url.hostname in (None, "localhost", "127.0.0.1", "::1"):
            return Origin()
        source = f"https://{url.netloc.rpartition('@')[2]}{url.path}"
        if vcs := recorded.get("vcs_info"):
            source = f"{vcs['vcs']}+{source}@{vcs['commit_id']}"
        if folder := recorded.get("subdirectory"):
            source += f"#subdirectory={quote(folder)}"
    except (KeyError, TypeError, ValueError):
        return Origin()
    return Origin(url=source)


def has_own_environment() -> bool:
    """Whether Python runs in a virtual environment.  The packages of a system's Python say nothing about a project."""
    return sys.prefix != sys.base_prefix


def further_packages(root: Path) -> dict[str, str]:
    """Return the packages that the user has installed beside the harness, each with its argument for pip.

    A package that another one brings along is left out.  `root` is the repository, where a job runs pip.
    """
    if not has_own_environment():
        return {}
    installed = _installed()
    is_of_checkout = Path(sys.prefix).is_relative_to(ROOT)  # `make` has installed the harness's extras there
    needs = {name: _requirements(package, with_extras=False) for name, package in installed.items()}
    if is_of_checkout and HARNESS_PACKAGE in installed:
        needs[HARNESS_PACKAGE] = _requirements(installed[HARNESS_PACKAGE], with_extras=True)
    needed_by_others = {name for names in needs.values() for name in names}
    covered = _with_requirements([HARNESS_PACKAGE, *OF_EACH_ENVIRONMENT], needs)
    chosen = {}
    # A package that others need is usually covered when its turn comes, unless it is part of a cycle.
    for name in sorted(installed, key=lambda name: (name in needed_by_others, name)):
        if name not in covered:
            chosen[name] = _argument_for_pip(name, installed[name], root)
            covered |= _with_requirements([name], needs)
    return chosen


class _Package(NamedTuple):
    version: str
    requirements: list[str]
    distribution: metadata.Distribution


def _installed() -> dict[str, _Package]:
    """Only the head of each package's metadata is parsed, because the description below it can be long."""
    packages = {}
    for distribution in filter(_is_in_environment, metadata.distributions()):
        text = distribution.read_text("METADATA") or distribution.read_text("PKG-INFO") or ""
        head = HeaderParser().parsestr(text.partition("\n\n")[0])
        if name := head["Name"]:
            packages[_normalized(name)] = _Package(head["Version"], head.get_all("Requires-Dist", []), distribution)
    return packages


def _is_in_environment(package: metadata.Distribution) -> bool:
    return Path(str(package.locate_file(""))).is_relative_to(sys.prefix)


def _normalized(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def _requirements(package: _Package, *, with_extras: bool) -> set[str]:
    lines = (line for line in package.requirements if with_extras or "extra" not in line.partition(";")[2])
    return {_normalized(re.split(r"[^\w.-]", line)[0]) for line in lines}


def _with_requirements(names: Iterable[str], needs: Mapping[str, set[str]]) -> set[str]:
    found, waiting = set(), list(names)
    while waiting:
        name = waiting.pop()
        if name not in found:
            found.add(name)
            waiting += needs.get(name, ())
    return found


def _argument_for_pip(name: str, package: _Package, root: Path) -> str:
    origin = origin_of(package.distribution)
    if origin.path is not None and origin.path.is_relative_to(root):
        return _from_root(origin.path, root)
    return origin.url or f"{name}=={package.version}"


def _from_root(path: Path, root: Path) -> str:
    """Without "./", pip would take the name of a folder for that of a package in the index."""
    return "./" if path == root else f"./{path.relative_to(root).as_posix()}"
