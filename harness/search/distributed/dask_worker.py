"""The process that runs the batches and shrinks of one search on a Dask worker.  `remote_task` starts it.

Its first request is the `Setup`.  It compares the harness, unpacks the project, compares the programs that cannot be
sent, and answers with its `WorkerCapabilities`.
Each further request is a call, which gets a temporary store.  The answer is a
`Response`, whose paths are already those of the client.
"""

from __future__ import annotations

import gc
import pickle
import socket
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.backends.local.leftovers import make_run_directory, remove_run_directory
from harness.backends.registry import BACKENDS
from harness.backends.support import Support
from harness.fit.fit import RunTarget
from harness.fit.runnable.obstacles import campaign_obstacles, fault_support
from harness.plan.campaign import Campaign
from harness.search.distributed import tested_code
from harness.search.distributed.dask_task import IDLE_S
from harness.search.distributed.project_files import Campaigns
from harness.search.distributed.project_transfer import ProjectCopy, SentProject
from harness.search.distributed.run_transfer import Request, Response, pack_response, unpack_runs
from harness.search.distributed.tested_code import Digests
from harness.search.distributed.trial_run import platform_here
from harness.search.loops.machines import CampaignKey
from harness.subjects.compose import build_record
from harness.subjects.subject import Subject, read_subject
from harness.support.ending import end_as_interrupted, end_with_parent
from harness.support.errors import BadInput
from harness.support.places import ROOT


class Setup(NamedTuple):
    project: SentProject
    campaigns: Campaigns
    programs: dict[str, Digests]
    """What the client would run on each backend."""
    harness_root: str

    def encoded(self) -> bytes:
        """Another version of the harness may be unable to load the set-up.  So its digests come first."""
        return pickle.dumps((tested_code.of_harness(), pickle.dumps(self)))


class WorkerCapabilities(NamedTuple):
    """What a worker can do: why it cannot run each campaign ("" if it can), and the kinds of faults by backend."""

    reasons: dict[CampaignKey, str]
    faults: dict[str, Support]
    machine: str = ""
    """Workers on one machine have the same, also in containers."""
    differences: tuple[str, ...] = ()
    """Those of the `reasons` that name a program which is not the client's."""
    platform: str = ""


class _Session:
    """One search on this worker, with its project below `top`."""

    def __init__(self, top: Path) -> None:
        self._top = top
        self._subject_at: Callable[[Path | None], Subject] = cache(self._read_subject)

    def join(self, request: bytes) -> WorkerCapabilities:
        """Raises BadInput if this machine has another harness."""
        harness, setup = pickle.loads(request)
        if other := tested_code.differing_names(harness, tested_code.of_harness()):
            raise BadInput("", "", f"{other[0]} differs from the client's; install the same one")
        self._setup: Setup = pickle.loads(setup)
        self._mirror = ProjectCopy(self._setup.project, self._top)
        self._mirror.enter()
        build_record.adopt(build_record.Record())
        return self._abilities(
            [(self._campaign(campaign), self._where(where)) for campaign, where in self._setup.campaigns]
        )

    def _abilities(self, campaigns: Campaigns) -> WorkerCapabilities:
        obstacles: dict[str, str] = {}
        faults, differences = {}, []
        for backend, where in {where.backend: where for _, where in campaigns}.items():
            obstacles[backend] = BACKENDS[backend].setup_obstacle(where.subject) or ""
            if obstacles[backend]:
                continue
            faults[backend] = fault_support(where)
            if difference := _difference(self._setup.programs[backend], tested_code.of_programs(campaigns, backend)):
                obstacles[backend] = difference
                differences.append(difference)
        reasons = {}
        for campaign, where in campaigns:
            reason = obstacles[where.backend] or "; ".join(campaign_obstacles(campaign, where, source=campaign.name))
            reasons[campaign.name, where.backend] = reason
        return WorkerCapabilities(reasons, faults, _name_of_machine(), tuple(differences), platform_here())

    def work(self, request: bytes) -> Response:
        asked: Request = pickle.loads(request)
        options = asked.call.keywords
        store = make_run_directory()
        try:
            here: dict[str, Any] = {
                "campaign": self._campaign(options["campaign"]),
                "where": self._where(options["where"]),
            }
            if options["store"] is not None:
                here["store"] = store
            if asked.run is not None:
                unpack_runs(asked.run.archive, store, dict(self._places_here()))
                here["result"] = replace(options["result"], kept=str(store / asked.run.folder))
            result = asked.call(**here)
            places = {f"{store}/": f"{options['store']}/", str(self._top): ""}
            return pack_response(result, store, places, keep_all=options.get("keep_all", False))
        finally:
            remove_run_directory(store)

    def _places_here(self) -> list[tuple[str, str]]:
        """A stored plan names the folders of a user's code that lie outside of the project."""
        return [(f'"{folder}', f'"{self._mirror.path(folder)}') for folder in self._setup.project.folders]

    def _campaign(self, campaign: Campaign) -> Campaign:
        return replace(campaign, python_path=tuple(str(self._mirror.path(folder)) for folder in campaign.python_path))

    def _where(self, where: RunTarget) -> RunTarget:
        """A subject names the interpreter and the harness's directory, so it is read again on this machine."""
        return replace(where, subject=self._subject_at(where.subject.file))

    def _read_subject(self, file: Path | None) -> Subject:
        if file is None:
            return read_subject(None)
        of_harness = Path(self._setup.harness_root, "harness")
        return read_subject(
            ROOT / "harness" / file.relative_to(of_harness)
            if file.is_relative_to(of_harness)
            else self._mirror.path(file)
        )

    def answer(self, work: Callable[[], object]) -> bytes:
        """Return the pickled result of `work`, or its error."""
        try:
            return pickle.dumps(work())
        except BadInput as error:
            return pickle.dumps(error)
        except Exception as error:  # the client may not know the class of the error
            traceback.print_exc()
            return pickle.dumps(RuntimeError(f"{type(error).__name__}: {error}".replace(str(self._top), "")))


def _difference(of_client: Digests, here: Digests) -> str:
    for name, digest in of_client.items():
        if name not in here:
            return f"{name} is missing there; install the client's"
        if here[name] != digest:
            what = f"{name}, or a module that it imports from outside the project," if name.endswith(".py") else name
            return f"{what} differs from the client's; install the same one"
    return ""


def _name_of_machine() -> str:
    with suppress(OSError):
        return Path("/proc/sys/kernel/random/boot_id").read_text()
    return socket.gethostname()


def main() -> None:
    """The arguments are the id of the Dask worker's process, and the descriptor of the connection to it."""
    parent, descriptor = map(int, sys.argv[1:])
    gc.set_threshold(20_000)  # as the command does; the default costs a tenth of a simulated run
    working = threading.Lock()
    end_as_interrupted()
    end_with_parent(working, parent)
    with suppress(KeyboardInterrupt, EOFError, ConnectionError), working, Connection(descriptor) as connection:
        top = make_run_directory().resolve()
        try:
            session = _Session(top)
            connection.send_bytes(session.answer(partial(session.join, connection.recv_bytes())))
            while connection.poll(IDLE_S):
                connection.send_bytes(session.answer(partial(session.work, connection.recv_bytes())))
        finally:
            remove_run_directory(top)
