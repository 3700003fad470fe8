"""Says which code a search tests, as digests by name.  Results of two machines count together only if these are equal.

Cannot see: a program that a wrapper script starts, and a library that a native program loads.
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

PACKAGES = ("harness", "checkers", "faults", "knhk_mesh")
HARNESS, PYTHON = "the harness", "the version of Python"
OUTPUTS = (".log", ".out", ".txt", ".xml", ".jsonl", ".html", ".pyc")
"""A job writes such files while it runs, so they differ between shards."""
DIGEST_LENGTH = 16

Digests = dict[str, str]


def of_harness() -> Digests:
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*") if file.suffix in (".py", ".toml")]
    return {PYTHON: "{}.{}".format(*sys.version_info), HARNESS: sha256_of(*files)[:DIGEST_LENGTH]}


def of_programs(campaigns: Campaigns, backend: str) -> Digests:
    """Return the programs, Python packages and images that the nodes would run on `backend`."""
    for campaign, where in campaigns:
        if where.backend == backend:
            with suppress(BadInput):  # its run reports that
                return _of_programs(campaign, where)
    return {}


def _of_programs(campaign: Campaign, where: RunTarget) -> Digests:
    plan = plan_for(campaign, 0, where, source=campaign.name)
    with_previous = replace(plan, cluster=replace(plan.cluster, start_as="previous"))
    programs = programs_on(where.backend, with_previous, where.subject)
    programs = [program for program in programs if not _is_made_of_project_files(program, where)]
    digests = _of_requirements(program.name for program in programs)
    for program in programs:
        digest = configuration_id(f"sha256:{program.sha256}") if is_image(program) else program.sha256
        digests[program.name] = digests.get(program.name, "") + digest[-DIGEST_LENGTH:]  # two versions share a name
    return digests


def _is_made_of_project_files(program: ProgramEntry, where: RunTarget) -> bool:
    """Each machine builds its own images, and no two builds have the same id."""
    if is_image(program) and (project := where.subject.compose_project) is not None:
        return "build" in project.config["services"].get(program.name.removeprefix(IMAGE_PREFIX).strip(), {})
    return program.name.endswith("/") and Path(program.file).is_relative_to(where.subject.directory)


def _of_requirements(packages: Iterable[str]) -> Digests:
    """Return the version of each installed package that these packages need, also through others."""
    versions: Digests = {}
    waiting = [name for name in packages if re.fullmatch(r"[\w.-]+", name) and not name.startswith("knhk")]
    while waiting:
        with suppress(metadata.PackageNotFoundError):
            for requirement in metadata.requires(waiting.pop()) or ():
                name = re.split(r"[^\w.-]", requirement)[0].lower()
                if "extra" not in requirement.partition(";")[2] and f"the package {name}" not in versions:
                    with suppress(metadata.PackageNotFoundError):  # it is for another system
                        versions[f"the package {name}"] = metadata.version(name)
                        waiting.append(name)
    return versions


def of_sources(campaigns: Campaigns) -> Digests:
    """Return the project's files, by their paths from its top, which may lie elsewhere on another machine."""
    files = project_files(campaigns)
    if not files.folders:
        return {}
    top = Path(os.path.commonpath(files.folders))
    digests = {}
    for file in files.sources:
        if file.suffix not in OUTPUTS:
            with suppress(OSError):
                digests[file.relative_to(top).as_posix()] = sha256_of(file)[:DIGEST_LENGTH]
    return digests


def differing_names(ours: Mapping[str, str], theirs: Mapping[str, str]) -> list[str]:
    """Return the names that both have, with other digests."""
    return [name for name, digest in ours.items() if theirs.get(name, digest) != digest]
