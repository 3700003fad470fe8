"""Computes digests of the code that a search tests, so that two machines can check that they test the same code.

Their results count together only if they do.  A Dask worker compares these digests with the client's when it joins,
and `knhk join` compares those that the shards of a search have recorded.  The digests come in three groups:

    harness_digests  the harness and the version of Python
    program_digests  the installed programs, Python packages and images that the nodes run
    source_digests   the files of the user's project

Each digest has a name that fits into a message, as in "etcd differs from the client's".

The digests miss a program that a wrapper script starts, and a library that a native program loads.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from msgspec.structs import replace

from checkers.history import ProgramEntry
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import Campaign
from harness.run.programs.builds import sha256_of
from harness.run.programs.images import IMAGE_PREFIX, is_image
from harness.run.programs.record import programs_on
from harness.search.distributed.project_files import Campaigns, project_files
from harness.subjects.images.cache import configuration_id
from harness.support.errors import BadInput
from harness.support.places import ROOT

HARNESS_PACKAGES = ("harness", "checkers", "faults", "knhk_mesh")
HARNESS, PYTHON = "the harness", "the version of Python"
"""The names of the two entries of `harness_digests`.  Search records store them."""
OUTPUT_SUFFIXES = (".log", ".out", ".txt", ".xml", ".jsonl", ".html", ".pyc")
"""Files with these suffixes get no digest.  A CI job writes them while it runs, so they differ between shards."""
DIGEST_LENGTH = 16
"""The number of hexadecimal digits to keep of a SHA-256 hash."""

Digests = dict[str, str]
"""Maps the name of a file, program or package to its hash or its version."""


def harness_digests() -> Digests:
    """Return the version of Python, and one digest of the harness's source files and campaigns."""
    files = [
        file for package in HARNESS_PACKAGES for file in (ROOT / package).rglob("*") if file.suffix in (".py", ".toml")
    ]
    python_version = f"{sys.version_info.major}.{sys.version_info.minor}"
    return {PYTHON: python_version, HARNESS: sha256_of(*files)[:DIGEST_LENGTH]}


def program_digests(campaigns: Campaigns, backend: str) -> Digests:
    """Return the digests of the programs, Python packages and images that the nodes would run on `backend`.

    They are taken from the first campaign on that backend that can be planned.
    """
    for campaign, where in campaigns:
        if where.backend == backend:
            with suppress(BadInput):  # a run of that campaign reports the error
                return _program_digests_of(campaign, where)
    return {}


def _program_digests_of(campaign: Campaign, where: RunTarget) -> Digests:
    plan = plan_for(campaign, 0, where, source=campaign.name)
    # Plan an upgrade, so that the programs of the subject's previous version are listed, too.
    upgrade_plan = replace(plan, cluster=replace(plan.cluster, start_as="previous"))
    programs = programs_on(where.backend, upgrade_plan, where.subject)
    programs = [program for program in programs if not _is_made_of_project_files(program, where)]
    digests = _dependency_versions(program.name for program in programs)
    for program in programs:
        digest = configuration_id(f"sha256:{program.sha256}") if is_image(program) else program.sha256
        # Append, because the previous and the current version of a program may share a name.
        digests[program.name] = digests.get(program.name, "") + digest[-DIGEST_LENGTH:]
    return digests


def _is_made_of_project_files(program: ProgramEntry, where: RunTarget) -> bool:
    """Return whether a program is a folder of the project, or an image that compose builds from the project.

    The project's files stand for those.  An image cannot be compared: each machine builds its own, with another id.
    """
    if is_image(program) and (project := where.subject.compose_project) is not None:
        service = program.name.removeprefix(IMAGE_PREFIX).strip()
        return "build" in project.config["services"].get(service, {})
    return program.name.endswith("/") and Path(program.file).is_relative_to(where.subject.directory)


def _dependency_versions(program_names: Iterable[str]) -> Digests:
    """Return the version of each installed Python package on which one of these programs depends, even indirectly.

    Names that are no Python packages are ignored, and so are optional dependencies.
    """
    versions: Digests = {}
    pending = [name for name in program_names if re.fullmatch(r"[\w.-]+", name) and not name.startswith("knhk")]
    while pending:
        with suppress(metadata.PackageNotFoundError):
            for requirement in metadata.requires(pending.pop()) or ():
                package = re.split(r"[^\w.-]", requirement)[0].lower()
                is_optional = "extra" in requirement.partition(";")[2]
                name = f"the package {package}"
                if is_optional or name in versions:
                    continue
                with suppress(metadata.PackageNotFoundError):  # it is required only on another platform
                    versions[name] = metadata.version(package)
                    pending.append(package)
    return versions


def source_digests(campaigns: Campaigns) -> Digests:
    """Return the digests of the project's files, by relative path, because each machine may keep it elsewhere."""
    files = project_files(campaigns)
    if not files.folders:
        return {}
    top = Path(os.path.commonpath(files.folders))
    digests = {}
    for file in files.sources:
        if file.suffix not in OUTPUT_SUFFIXES:
            with suppress(OSError):
                digests[file.relative_to(top).as_posix()] = sha256_of(file)[:DIGEST_LENGTH]
    return digests


def differing_names(ours: Mapping[str, str], theirs: Mapping[str, str]) -> list[str]:
    """Return the names that both mappings have, but with different values."""
    return [name for name, digest in ours.items() if name in theirs and theirs[name] != digest]
