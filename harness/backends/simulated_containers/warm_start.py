"""Lets most runs of a project begin with the files of an earlier start, because a database is slow to make its own.

The cache has one file for each project.  Its name is a digest of all that the first start depends on.  The content is
made in virtual time from a fixed seed, so a run is the same whether it finds that file or has to make it.

Not each project survives a second start: a migration may fail on its own tables.  So the files are tried once, and an
empty file in the cache says that all runs start cold.  If the start with the files still fails in some run, as for the
client, that run begins again without them.

A project with more than 1 GiB of files, or with a bind of more than 50,000 files, always starts cold.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from hashlib import sha256
from itertools import islice
from pathlib import Path

from harness.backends.containers.compose import binds
from harness.backends.simulated_containers.first_start import FirstStart, TrialOfWarmStart, WarmStart, keep_files
from harness.backends.simulated_containers.mounts import user_files
from harness.backends.simulated_containers.project import ProjectMesh
from harness.backends.simulator.forked.channel import HarnessEnd
from harness.backends.simulator.lockstep.proxy import LockstepBackend
from harness.backends.simulator.lockstep.servers.wall_start import WallStart
from harness.plan.campaign import Network
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Machines, Plan, PlannedCluster
from harness.plan.scheduling import Scheduling
from harness.subjects.compose.project import ComposeProject, project_of
from harness.subjects.images.cache import Image, cache_directory
from harness.subjects.images.directory import cache_errors, exclusive
from harness.subjects.subject import Subject
from harness.support.activity import doing
from harness.support.errors import LOG_FOLLOWS, CannotFollow, NotReady, RunBroken
from harness.support.output import say
from harness.support.places import ROOT

STARTS, LOCK = "starts", "making.lock"
KEPT_MAX = 16
"""The cache keeps the files of so many projects, or versions of one."""

_found: dict[tuple[int, Path], tuple[ComposeProject, Path | None]] = {}


class WarmBackend(LockstepBackend):
    def __init__(self, plan: Plan, subject: Subject, images: Mapping[str, Image], file: Path) -> None:
        super().__init__(plan, subject, partial(WarmStart, file, images), folders=[cache_directory()])
        self._images, self._file = images, file

    def _new_run(self, imports: Sequence[str]) -> HarnessEnd:
        """A second call follows a failed start."""
        channel = super()._new_run(imports)
        self._make_mesh = partial(ProjectMesh, self._images)
        return channel

    def second_run(self) -> LockstepBackend:
        return WarmBackend(self.plan, self.subject, self._images, self._file)


def kept_start(plan: Plan, subject: Subject, images: Mapping[str, Image]) -> Path | None:
    """Return the file with the first start, or None if the project must start cold.  Raises HostError and RunBroken."""
    project, folder = project_of(subject), cache_directory() / STARTS
    key = (id(project), folder)  # the entry keeps the project, so no other one gets its id
    if key not in _found or not all(file.exists() for file in _found[key][1:] if file):
        _found[key] = project, _find_or_make(plan, subject, images, folder)
    return _found[key][1]


def _find_or_make(plan: Plan, subject: Subject, images: Mapping[str, Image], folder: Path) -> Path | None:
    digest = _digest_of(subject, images)
    if digest is None:
        return None
    file = folder / f"{digest}.files"
    with cache_errors():
        folder.mkdir(exist_ok=True)
        with exclusive(folder / LOCK):
            if not file.exists():
                _make(file, _fixed_plan(plan), subject, images)
            if not file.exists():
                return None
            file.touch()
            for old in sorted(folder.glob("*.files"), key=lambda kept: kept.stat().st_mtime)[:-KEPT_MAX]:
                old.unlink()
        return file if file.stat().st_size else None


def _make(file: Path, plan: Plan, subject: Subject, images: Mapping[str, Image]) -> None:
    new, folders = file.with_name("new"), [cache_directory()]
    say(f"starting {subject.name} once, to keep its files for later runs", file=sys.stderr)
    try:
        with doing(f"the first start of {subject.name}"):
            first = LockstepBackend(plan, subject, partial(FirstStart, new, images), folders=folders)
            first.carry_out(keep_files, imports=[], take=lambda event: 0, answer=lambda *_: None)
            LockstepBackend(plan, subject, partial(TrialOfWarmStart, new, images), folders=folders).try_start()
        new.rename(file)
    except (NotReady, RunBroken) as error:  # if it matters, the run itself reports it
        when = "with those files" if new.exists() else "in that start"
        problem = str(error).removesuffix(LOG_FOLLOWS)
        say(f"each run starts without such files, because {when}, {problem}", file=sys.stderr)
        if isinstance(error, NotReady | CannotFollow):  # any other trouble may be this machine's, and pass
            file.touch()
    finally:
        new.unlink(missing_ok=True)


def _fixed_plan(plan: Plan) -> Plan:
    """Of `plan`, the start reads only the roles, which the project decides."""
    nodes = plan.cluster.nodes
    cluster = PlannedCluster(
        nodes=nodes,
        faulty=0,
        fanout=1,
        strategy="random",
        gossip_interval_ns=SECOND,
        frame_bytes_max=65536,
        disk_sync_ns_max=MILLISECOND,
        regions=("",) * nodes,
        network=Network(),
    )
    return Plan(
        campaign="first-start",
        shows="",
        seed=0,
        cluster=cluster,
        load_ns=SECOND,
        operation_timeout_ns=SECOND,
        core=plan.core,
        objects=plan.objects,
        operations=(),
        faults=(),
        deadline=plan.deadline,
        checks=(),
        expect=plan.expect,
        machines=Machines(late_loops=True),
        scheduling=Scheduling(),
        roles=plan.roles,
    )


def _digest_of(subject: Subject, images: Mapping[str, Image]) -> str | None:
    """Return None if the project binds too many files to see whether one has changed."""
    project = project_of(subject)
    members = [member.name for member in (*project.nodes, *project.jobs)]
    ids = [image.id for image in images.values()]
    start_ns = WallStart(subject, images.values(), user_files(project)).start_ns
    facts = [ids, start_ns, project.config, members, len(project.nodes), bool(project.commands)]
    digest = sha256(json.dumps([*facts, subject.start_s, _own_code()], sort_keys=True, default=repr).encode())
    for source in sorted(set(user_files(project))):
        with suppress(OSError):  # the run makes a missing folder, or reports the file
            entries = list(islice(binds.entries_of(source.resolve()), binds.COPY_FILES_MAX + 1))
            if len(entries) > binds.COPY_FILES_MAX:
                return None
            for path, status in entries:
                # The time of a directory changes with each stored run in it.
                stamp = () if path.is_dir() else (status.st_size, status.st_mtime_ns)
                digest.update(repr((path, status.st_mode, stamp)).encode(errors="replace"))
    return digest.hexdigest()


@cache
def _own_code() -> str:
    """Another version of the simulator would make other files."""
    digest = sha256()
    for file in sorted((ROOT / "harness" / "backends").rglob("*.py")):
        digest.update(file.read_bytes())
    return digest.hexdigest()
