"""The child process of a Dask worker that runs the jobs of one search: batches of seeds, and shrinks.

`dask_task` starts this process, and passes it the requests of the *client*, which is the machine where the user has
typed the command.  The two machines share no files.  Requests and answers are pickled:

1. The first request is the `Setup`.  The process checks that its harness is the client's, unpacks the project, and
   compares the installed programs that cannot be sent.  It answers with its `WorkerCapabilities`.
2. Each further request is one job.  The process translates the job's paths to this machine, and runs it with a
   temporary store.  It answers with a `Response`, whose paths are translated back to those of the client.

The answer to a request that fails is the exception.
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
from harness.search.distributed.dask_task import IDLE_TIMEOUT_S
from harness.search.distributed.project_files import Campaigns
from harness.search.distributed.project_transfer import ProjectCopy, SentProject
from harness.search.distributed.run_transfer import Request, Response, pack_response, unpack_runs
from harness.search.distributed.tested_code import Digests
from harness.search.distributed.trial_run import describe_platform
from harness.search.loops.machines import CampaignKey
from harness.subjects.compose import build_record
from harness.subjects.subject import Subject, read_subject
from harness.support.ending import end_as_interrupted, end_with_parent
from harness.support.errors import BadInput
from harness.support.places import ROOT


class Setup(NamedTuple):
    """All that a worker needs before its first job."""

    project: SentProject
    campaigns: Campaigns
    programs: dict[str, Digests]
    """For each backend, the digests of the programs that the client would run."""
    harness_root: str
    """The folder in which the client has the harness."""

    def encode(self) -> bytes:
        """Return the setup as a request.

        Another version of the harness may fail to unpickle it.  So it is pickled separately, after the harness's
        digests, which any version can read and compare.
        """
        return pickle.dumps((tested_code.harness_digests(), pickle.dumps(self)))


class WorkerCapabilities(NamedTuple):
    """What a worker can run, and how it differs from the client."""

    obstacles: dict[CampaignKey, str]
    """For each campaign, why this worker cannot run it, or "" if it can."""
    faults: dict[str, Support]
    """For each backend, the kinds of faults that this worker can inject."""
    machine: str = ""
    """An id that all workers on one machine share, even if they run in different containers."""
    differences: tuple[str, ...] = ()
    """Those `obstacles` that say that a program is missing here, or is not the client's."""
    platform: str = ""
    """The result of `trial_run.describe_platform`."""


class _Session:
    """One search in this process.  The copy of its project lies in the temporary folder `top`."""

    def __init__(self, top: Path) -> None:
        self._top = top
        self._cached_subject: Callable[[Path | None], Subject] = cache(self._read_subject)

    def join(self, payload: bytes) -> WorkerCapabilities:
        """Handle the encoded `Setup`.  Raises BadInput if this machine has another harness."""
        client_harness, pickled_setup = pickle.loads(payload)
        if differing := tested_code.differing_names(client_harness, tested_code.harness_digests()):
            raise BadInput("", "", f"{differing[0]} differs from the client's; install the same one")
        self._setup: Setup = pickle.loads(pickled_setup)
        self._project = ProjectCopy(self._setup.project, self._top)
        self._project.enter()
        build_record.adopt(build_record.Record())  # no image is built yet for this search
        campaigns = [
            (self._local_campaign(campaign), self._local_target(where)) for campaign, where in self._setup.campaigns
        ]
        return self._capabilities(campaigns)

    def _capabilities(self, campaigns: Campaigns) -> WorkerCapabilities:
        backend_obstacles: dict[str, str] = {}
        faults, differences = {}, []
        targets_by_backend = {where.backend: where for _, where in campaigns}
        for backend, where in targets_by_backend.items():
            backend_obstacles[backend] = BACKENDS[backend].setup_obstacle(where.subject) or ""
            if backend_obstacles[backend]:
                continue
            faults[backend] = fault_support(where)
            local_programs = tested_code.program_digests(campaigns, backend)
            if difference := _first_difference(self._setup.programs[backend], local_programs):
                backend_obstacles[backend] = difference
                differences.append(difference)
        obstacles = {}
        for campaign, where in campaigns:
            obstacle = backend_obstacles[where.backend]
            obstacle = obstacle or "; ".join(campaign_obstacles(campaign, where, source=campaign.name))
            obstacles[campaign.name, where.backend] = obstacle
        return WorkerCapabilities(obstacles, faults, _machine_id(), tuple(differences), describe_platform())

    def run_job(self, payload: bytes) -> Response:
        """Run the job in a pickled `Request`, and return its result with the runs that the client must store."""
        request: Request = pickle.loads(payload)
        arguments = request.call.keywords
        store = make_run_directory()
        try:
            local_arguments: dict[str, Any] = {
                "campaign": self._local_campaign(arguments["campaign"]),
                "where": self._local_target(arguments["where"]),
            }
            if arguments["store"] is not None:
                local_arguments["store"] = store
            if request.run is not None:
                unpack_runs(request.run.archive, store, self._paths_to_worker())
                local_arguments["result"] = replace(arguments["result"], kept=str(store / request.run.folder))
            result = request.call(**local_arguments)
            paths_to_client = {f"{store}/": f"{arguments['store']}/", str(self._top): ""}
            return pack_response(result, store, paths_to_client, keep_all=arguments.get("keep_all", False))
        finally:
            remove_run_directory(store)

    def _paths_to_worker(self) -> dict[str, str]:
        """Return the replacements that move the client's paths in a stored plan into the copy of the project.

        A plan has the absolute path of each folder of the user's code that lies outside of the project's root.  The
        quotation mark limits the replacement to the start of a JSON string.
        """
        return {f'"{folder}': f'"{self._project.path(folder)}' for folder in self._setup.project.folders}

    def _local_campaign(self, campaign: Campaign) -> Campaign:
        """Return the campaign with the import paths of this machine."""
        return replace(campaign, python_path=tuple(str(self._project.path(folder)) for folder in campaign.python_path))

    def _local_target(self, where: RunTarget) -> RunTarget:
        """Return the target with its subject read again here, because it names the interpreter and the harness."""
        return replace(where, subject=self._cached_subject(where.subject.file))

    def _read_subject(self, client_file: Path | None) -> Subject:
        """Read this machine's copy of a subject file.  One that comes with the harness is in the local harness."""
        if client_file is None:
            return read_subject(None)
        client_harness = Path(self._setup.harness_root, "harness")
        if client_file.is_relative_to(client_harness):
            return read_subject(ROOT / "harness" / client_file.relative_to(client_harness))
        return read_subject(self._project.path(client_file))

    def answer(self, handler: Callable[[], object]) -> bytes:
        """Call `handler`, and return its result or its exception, pickled."""
        try:
            return pickle.dumps(handler())
        except BadInput as error:
            return pickle.dumps(error)
        except Exception as error:  # send only its text, because the client may not know its class
            traceback.print_exc()
            return pickle.dumps(RuntimeError(f"{type(error).__name__}: {error}".replace(str(self._top), "")))


def _first_difference(client: Digests, local: Digests) -> str:
    """Return a message about the first of the client's programs that is missing or different here, or ""."""
    for name, digest in client.items():
        if name not in local:
            return f"{name} is missing there; install the client's"
        if local[name] != digest:
            what = f"{name}, or a module that it imports from outside the project," if name.endswith(".py") else name
            return f"{what} differs from the client's; install the same one"
    return ""


def _machine_id() -> str:
    """Return the kernel's boot id, which all containers of a machine share, or else the host name."""
    with suppress(OSError):
        return Path("/proc/sys/kernel/random/boot_id").read_text()
    return socket.gethostname()


def main() -> None:
    """Serve requests until none comes in time.  The arguments are the Dask worker's pid, and the pipe's descriptor."""
    parent_pid, descriptor = map(int, sys.argv[1:])
    gc.set_threshold(20_000)  # as the command does; the default costs a tenth of a simulated run
    working = threading.Lock()  # while this is held, the death of the parent leaves time to clean up
    end_as_interrupted()
    end_with_parent(working, parent_pid)
    with suppress(KeyboardInterrupt, EOFError, ConnectionError), working, Connection(descriptor) as connection:
        top = make_run_directory().resolve()
        try:
            session = _Session(top)
            connection.send_bytes(session.answer(partial(session.join, connection.recv_bytes())))
            while connection.poll(IDLE_TIMEOUT_S):
                connection.send_bytes(session.answer(partial(session.run_job, connection.recv_bytes())))
        finally:
            remove_run_directory(top)
