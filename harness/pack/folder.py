"""Writes the folder of one failure, whole or not at all."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from checkers.history import Header, read_header
from harness.backends.containers.compose.program import build_for
from harness.backends.registry import has_virtual_time
from harness.explain.render import failing_anomalies
from harness.explain.schedule import targets
from harness.pack.asked_version import with_version
from harness.pack.contents import Contents
from harness.pack.copies import Copies
from harness.pack.files import Needs
from harness.pack.last_search import doubts_in, remove_secrets
from harness.pack.names import hidden_value
from harness.pack.other_builds import other_builds
from harness.pack.readme import readme
from harness.pack.trial import RUN, Trial, try_folder
from harness.plan.campaign import Expect
from harness.plan.plan import Plan, encode_plan
from harness.plan.stored_plan import read_plan
from harness.report.run_page import HERE, run_page
from harness.report.stored import read_run
from harness.run.programs.commands import start_commands
from harness.run.programs.record import installed_package, programs_on, secrets_in
from harness.run.records.packed import PACK, PAGE, README, Packed
from harness.run.records.store import HISTORY, LOG, MESSAGES, NODES, PLAN, VERDICT, read_verdict
from harness.run.records.versions import versions
from harness.run.target import read_replay
from harness.shrink.smallest import SMALLEST, UNFINISHED, stored_smallest
from harness.subjects.compose.builds import builders
from harness.support.errors import BadInput, require
from harness.support.output import say
from harness.support.packed_files import digests_of

TRIES_S = 60.0
"""For counting how many other seeds show the failure."""
RUN_BYTES_MAX = 512 << 20
"""For the history and the logs together."""


def write_folder(run: Path, folder: Path, included: Sequence[Path] = ()) -> Contents:
    """Pack the smallest schedule of `run`, or else the run itself.  `included` may be ignored.  Raises BadInput."""
    require(not os.path.lexists(folder), str(folder), "", "exists, and pack overwrites nothing; name a new folder")
    smallest = stored_smallest(run)
    packer = _Packer(smallest.path if smallest and smallest.path else run, included)
    try:
        with _draft_of(folder) as draft, TemporaryDirectory(prefix="knhk-pack-") as scratch:
            return packer.write(draft, Path(scratch), folder.name)
    except OSError as error:
        raise BadInput(str(folder), "", f"cannot be written: {error}") from None


@contextmanager
def _draft_of(folder: Path) -> Iterator[Path]:
    """Yield a directory that gets the name `folder` when the block has ended well."""
    require(folder.absolute().parent.is_dir(), str(folder), "", f"there is no directory {folder.parent}")
    draft = folder.resolve().with_name(f".knhk-pack-{os.urandom(4).hex()}")
    draft.mkdir()
    try:
        yield draft
        folder.mkdir()  # a rename alone would replace an empty directory that has come meanwhile
        draft.rename(folder)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


class _Packer:
    def __init__(self, run: Path, included: Sequence[Path]) -> None:
        self._run, self._included = run, included
        plan, self._where, _ = read_replay(run, backend=None, subject=None)
        subject = self._where.subject
        verdict = read_verdict(run)
        anomalies = targets(failing_anomalies(verdict), verdict)
        require(bool(anomalies), str(run), "", "this run has found no anomaly, so there is no failure to pack")
        require((run / HISTORY).is_file(), str(run), "", f"has no {HISTORY}; replay it, and pack the new run")
        self._anomalies = [name for name in anomalies if name.partition("/")[2] not in plan.expect.allowed]
        if not self._anomalies:  # the sender expects this bug, but for its maintainer the replay must be red
            self._anomalies = anomalies
            plan = replace(plan, expect=Expect())
        self._stored_programs = read_header(run / HISTORY).programs
        self._build_problem = self._build()
        self._programs = programs_on(self._where.backend, plan, subject)
        self._secrets = secrets_in(subject, start_commands(subject, plan.cluster.nodes))
        self._secrets.find_in_table({"plan": msgspec.to_builtins([*plan.faults, *plan.checks])}, PLAN)
        self._plan = plan

    def _build(self) -> str:
        """Build the images for the trial from the sources that will be packed.  Return the error, or ""."""
        if has_virtual_time(self._where.backend):
            try:
                build_for(self._where.subject, archives=True)
            except BadInput as error:
                return str(error)
        return ""

    def write(self, folder: Path, scratch: Path, name: str) -> Contents:
        needs = Needs(self._plan, self._where.subject, self._programs, self._run, self._included)
        plan_text = encode_plan(self._plan).decode()
        copies = self._copies = Copies(needs, self._where.subject, self._secrets, _files_of(self._run), plan_text)
        copies.write_subject(folder)
        self._python_path = tuple(map(copies.name_of, needs.python_path))
        self._copy_run(self._run, folder)
        _write_json(folder / PACK, Packed())

        variables = {name: hidden_value(self._secrets, name, value) for name, value in copies.variables.items()}
        project_name = self._name_of_project()
        trial = Trial(self._build_problem)
        if has_virtual_time(self._where.backend) and not trial.problem:
            say("replaying the copy", file=sys.stderr)
            trial = try_folder(folder, self._anomalies, scratch, variables | project_name, TRIES_S)
        if trial.trace_hash is not None:
            for file in _files_of(folder):
                file.unlink()
            copies.find_in_logs(_files_of(scratch / RUN))
            self._copy_run(scratch / RUN, folder)
        is_shrunk = self._run.resolve().name == SMALLEST and not (self._run / UNFINISHED).exists()
        packed = Packed(
            harness=versions()["knhk-harness"],
            is_shrunk=is_shrunk,
            trace_hash=trial.trace_hash,
            tries=trial.tries,
            failed_tries=trial.failed_tries,
        )

        removed = remove_secrets(folder, sorted(filter(Path.is_file, folder.rglob("*"))), self._secrets)
        if (project := self._where.subject.compose_project) is not None and builders(project):
            files = [file for file in copies.packed if file not in removed]
            packed = replace(packed, files=digests_of(folder, files))
        _write_json(folder / PACK, packed)
        withheld = {path: why for path, why in needs.privacy.withheld.items() if copies.is_missing(path)}
        named = {copies.shown_name_of(path): why.reason for path, why in withheld.items() if why.is_named}
        shown = {name: value if value != copies.variables[name] else None for name, value in variables.items()}
        installed = (program.file for program in self._programs if program.on_path)
        named_programs = filter(copies.is_named, installed)
        contents = Contents(
            name=name,
            packed=packed,
            anomalies=self._anomalies,
            subject=self._where.subject,
            files=[file for file in copies.packed if file not in removed],
            left_out=copies.left_out | named | removed,
            secrets=[secret for value, secret in self._secrets.found.items() if value in self._secrets.replaced],
            variables={**shown, **project_name},
            packages=list(filter(None, map(installed_package, sorted(needs.packages)))),
            outside=sorted(map(copies.cleaned, {*map(str, needs.outside), *named_programs})),
            with_senders_paths=copies.with_senders_paths,
            rebuilt=[copies.cleaned(build.line()) for build in other_builds(self._stored_programs, self._programs)],
            problem=copies.cleaned(trial.problem, folder),
            stand_ins=sorted(map(copies.name_of, copies.stand_ins)),
            masked=sorted(copies.masked),
            withheld=withheld,
        )
        with chdir(folder):  # so that the commands in the page and in the report begin here
            stored = read_run(HERE)
            Path(PAGE).write_text(run_page(stored), encoding="utf-8")
            Path(README).write_text(readme(stored, contents), encoding="utf-8")
        remove_secrets(folder, [folder / PAGE, folder / README], self._secrets)
        return contents._replace(doubts=tuple(doubts_in(folder, self._secrets)))

    def _copy_run(self, run: Path, folder: Path) -> None:
        names = [file.relative_to(run) for file in _files_of(run)]
        plan = replace(read_plan(run / PLAN), expect=self._plan.expect, python_path=self._python_path)
        plan = msgspec.json.decode(self._copies.cleaned_json(encode_plan(plan)), type=Plan)
        (folder / PLAN).write_bytes(encode_plan(plan))
        for name in names:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            with (folder / name).open("wb") as copy:
                copy.writelines(self._cleaned_lines(run / name, plan, folder))

    def _cleaned_lines(self, file: Path, plan: Plan, folder: Path) -> Iterator[bytes]:
        with file.open("rb") as stream:
            if file.suffix == ".json":
                yield self._copies.cleaned_json(stream.read(), folder)
            elif file.name == HISTORY:
                stream.readline()
                yield self._copies.cleaned_json(msgspec.json.encode(self._header(file, plan)) + b"\n", folder)
                yield from (self._copies.cleaned_json(line, folder) for line in stream if line.endswith(b"}\n"))
            else:
                yield from (self._copies.cleaned(line.decode(errors="replace"), folder).encode() for line in stream)

    def _name_of_project(self) -> dict[str, str]:
        """Compose names a project after its directory, and an image that it builds after the project.

        The copy lies in another directory, but an exact replay needs the same images.
        """
        project = self._where.subject.compose_project
        if project is None or not has_virtual_time(self._where.backend):
            return {}
        return {"COMPOSE_PROJECT_NAME": project.name}

    def _header(self, history: Path, plan: Plan) -> Header:
        header = read_header(history)
        subject = header.subject
        if subject is not None and self._where.subject.file is not None:
            file = self._copies.name_of(self._where.subject.file)
            subject = replace(subject, file=file, in_project=file)
        programs = list(map(with_version, header.programs or self._programs))  # an older run has recorded none
        return replace(header, subject=subject, programs=programs, plan=msgspec.to_builtins(plan))


def _files_of(run: Path) -> list[Path]:
    """The data directories of real nodes stay behind: they are large, and may have anything.  Raises BadInput."""
    named = [run / name for name in (HISTORY, VERDICT, MESSAGES, LOG)]
    files = [file for file in (*named, *sorted(run.glob(f"{NODES}/*/*.log"))) if file.is_file()]
    too_large = f"its history and logs have more than {RUN_BYTES_MAX >> 20} MiB; shrink it first"
    require(sum(file.stat().st_size for file in files) <= RUN_BYTES_MAX, str(run), "", too_large)
    return files


def _write_json(file: Path, value: object) -> None:
    file.write_bytes(msgspec.json.format(msgspec.json.encode(value), indent=1) + b"\n")
