"""Tests the checkers: they must find every planted bug, and find nothing in the mesh without bugs.

A planted bug is a file in tests/planted_bugs.  Its docstring says what is wrong, and `plant()` changes the mesh in
memory.  SHOWS says how the bug is found, in one of two ways:

    property  tests/test_x.py::test_y     tests that must fail
    campaign  name.toml                   a campaign that must end invalid within the seeds

A campaign of `harness.embedded_mesh` runs with its own subject, the public `Mesh`.

If the first seed does not find the bug, SEED names the seed that found it last.  That seed runs first.  If it no longer
finds the bug, the other seeds run, and the output gives the new value.

checks.toml beside these files lists the checks that the mesh makes of what it receives.  Each gives two more bugs: the
check is removed, or it applies only the first time.

A bug is stale if it only makes the code raise an error.  So a node that crashes, or a test that fails by a TypeError or
the like, does not count as a find.  FINDS may name the anomaly that the campaign must show.  Then only this anomaly
counts, and nodes may crash: a Byzantine node can cause that.  The audit sees most bugs first, and would hide a checker
that has gone blind.  So its anomalies count only if FINDS names one.

`launch.py` beside the bugs plants one bug, and then runs the same command that a user would run.  So the product needs
no hook for tests.  Each bug runs in its own process, which fork_server.py forks.  Afterwards the mesh without bugs runs
the same tests and campaigns, and must pass them.  If all bugs were tried with their own campaigns, it also runs all
bundled campaigns.

On real nodes, only bugs with SHOWS_LOCAL are tested, in the campaign that SHOWS_LOCAL names.  There the launcher is the
subject, and the harness itself has no bug.  A bug that only costs time has no SHOWS, and is found only on real nodes.
"""

from __future__ import annotations

import ast
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from operator import attrgetter
from pathlib import Path

import msgspec

from harness.embedded_mesh.places import SUBJECT, backend_of, embedded_campaigns, is_embedded
from harness.fit.fit import RunTarget
from harness.plan.bundled import bundled, large
from harness.plan.campaign import Transport
from harness.plan.reading import decode, read_bytes
from harness.search.summary.results import SweepResult
from harness.search.sweep import sweep_campaign
from harness.subjects.subject import CONFIG, REFERENCE, Subject
from harness.support.errors import EXIT_INVALID, EXIT_VALID, BadInput
from harness.support.output import record, say, say_table
from harness.support.progress import progress
from knhk_dev.launcher import LAUNCHER, Launcher, last_line

BATCH = 6
"""So many campaigns share a process when they run without a bug, because each process imports the mesh anew."""
NOTHING = "nothing"
CHECKS = "checks.toml"
FORMS = {"removed": "A node without this check", "once": "A node that makes this check only the first time"}
PLANTED_IN_IMAGE = "/opt/knhk/app/tests/planted_bugs"
_PATHS = ("property", "campaign")
_AUDIT = "audit/"
_STALE = ("TypeError", "AttributeError", "NameError", "ImportError", "ModuleNotFoundError", "KeyError")


@dataclass(frozen=True)
class PlantedBug:
    """A bug of tests/planted_bugs, and what must find it: `path` is "property" or "campaign", and `where` says which.

    `path` is empty if the bug shows only on real nodes.  For the mesh without bugs, `name` is NOTHING.  `seed` is the
    seed of the campaign that found the bug last.
    """

    name: str
    wrong: str
    path: str
    where: str
    where_local: str | None = None
    seed: int = 0
    finds: str = ""
    """The anomaly that must show, such as "quorum/bad-certificate".  If empty, any counts unless a node has crashed."""


class _Check(msgspec.Struct):
    """What CHECKS says about finding the bugs of one check.  The launcher reads the other keys."""

    shows: str = ""
    finds: str = ""


@dataclass(frozen=True)
class Hunt:
    """The result for one planted bug: what caught it (None if nothing did), and after how many seeds.

    `trouble` is the reason if the bug could not be tested, or if what it showed does not count.  `seed` is the seed
    that caught the bug.
    """

    bug: PlantedBug
    caught_by: str | None
    seeds: int | None
    trouble: str | None = None
    seed: int | None = None


def read_bugs(directory: Path) -> list[PlantedBug]:
    """Return every planted bug in `directory`, sorted by name.

    Raises BadInput if the directory has none, or if a file does not say how its bug shows.
    """
    if not (directory / LAUNCHER).is_file():
        raise BadInput(str(directory), "", f"holds no planted bugs ({LAUNCHER} is not there)")
    paths = [path for path in sorted(directory.glob("*.py")) if path.name not in (LAUNCHER, "__init__.py")]
    bugs = [_read_bug(path) for path in paths if not path.name.startswith("_")]
    return sorted([*bugs, *_bugs_of_checks(directory / CHECKS)], key=attrgetter("name"))


def _bugs_of_checks(path: Path) -> Iterator[PlantedBug]:
    """Yield two bugs for each check that has a campaign.  Raises BadInput."""
    if not path.is_file():
        return
    checks = decode(read_bytes(path), dict[str, _Check], msgspec.toml.decode, source=path.name, kind="TOML")
    for name, check in checks.items():
        if not check.shows:
            continue
        for form, wrong in FORMS.items():
            yield PlantedBug(f"{name}_{form}", wrong, "campaign", f"{check.shows}.toml", finds=check.finds)


def _read_bug(path: Path) -> PlantedBug:
    tree = ast.parse(path.read_text(encoding="utf-8"))
    shows, shows_local = (_constant(tree, name) for name in ("SHOWS", "SHOWS_LOCAL"))
    kind, _, where = shows.partition(" ") if isinstance(shows, str) else ("", "", "")
    wrong = ast.get_docstring(tree)
    real_alone = shows is None and isinstance(shows_local, str)
    if not wrong or not (real_alone or (kind in _PATHS and where)):
        raise BadInput(
            path.name,
            "SHOWS",
            f'is "<{" | ".join(_PATHS)}> <where>", below a docstring that says what is wrong',
        )
    seed = _constant(tree, "SEED") or 0
    if not isinstance(seed, int) or seed < 0:
        raise BadInput(path.name, "SEED", "is a whole number, at least 0")
    return PlantedBug(
        name=path.stem,
        wrong=wrong.splitlines()[0].rstrip("."),
        path=kind,
        where=where.strip(),
        where_local=shows_local if isinstance(shows_local, str) else None,
        seed=seed,
        finds=str(_constant(tree, "FINDS") or ""),
    )


def _constant(tree: ast.Module, name: str) -> object:
    for node in tree.body:
        if isinstance(node, ast.Assign) and any(isinstance(t, ast.Name) and t.id == name for t in node.targets):
            return ast.literal_eval(node.value)
    return None


def chosen_bugs(directory: Path, names: Sequence[str]) -> list[PlantedBug]:
    """Return the bugs in `names`, or all if there are no names.  Raises BadInput for an unknown name."""
    bugs = read_bugs(directory)
    known = {bug.name for bug in bugs}
    for name in names:
        if name not in known:
            raise BadInput(str(directory), "", f'no planted bug "{name}"; one of {", ".join(sorted(known))}')
    return [bug for bug in bugs if not names or bug.name in names]


def run_mutants(
    directory: Path, *, names: Sequence[str], seeds: int, false_alarm_seeds: int, jobs: int, campaign: Path | None
) -> int:
    """Plant the bugs in `names`, or all, each in its own process.  Print what catches them.  Then test without bugs.

    Bugs that show only on real nodes are left out.  With `campaign`, this campaign replaces those that the bugs name,
    and bugs that only tests catch are left out, too.  Return 0 if every bug was caught and there was no false alarm.
    """
    chosen = chosen_bugs(directory, names)
    wanted = [bug for bug in chosen if bug.path]
    if campaign is not None:
        wanted = [_in_other_campaign(bug, campaign) for bug in wanted if bug.path == "campaign"]
    if not wanted:
        raise BadInput(str(directory), "", "these bugs show only on real nodes: add --backend local")
    launcher = Launcher(directory)
    hunts = list(launcher.each(partial(_hunt, launcher, seeds), wanted, jobs, "planted bugs"))
    _print_table(hunts)
    if campaign is None:
        _print_new_seeds(hunts, directory)
    others = [bug.name for bug in chosen if not bug.path]
    if others:
        say(f"not hunted, because they show only on real nodes (--backend local): {', '.join(others)}")
    alarms: list[str] = []
    if false_alarm_seeds:
        alarms += _false_alarms(launcher, wanted, false_alarm_seeds, jobs, everything=not names and campaign is None)
    return _conclude(hunts, alarms, false_alarm_seeds)


def _in_other_campaign(bug: PlantedBug, campaign: Path) -> PlantedBug:
    """Another campaign may show the bug by another anomaly.  A bug whose harm is a crash must still not be stale."""
    finds = bug.finds if bug.finds.startswith(("crashes/", _AUDIT)) else ""
    return replace(bug, where=str(campaign.resolve()), seed=0, finds=finds)


def _conclude(hunts: Sequence[Hunt], alarms: Sequence[str], false_alarm_seeds: int) -> int:
    escaped = [hunt for hunt in hunts if hunt.caught_by is None]
    say(f"{len(hunts) - len(escaped)} of {len(hunts)} planted bugs caught")
    for alarm in alarms:
        say(f"false alarm on the unchanged mesh: {alarm}")
    if not false_alarm_seeds:
        say("the unchanged mesh was not run, so false alarms were not looked for")
    elif not alarms:
        say(f"no false alarm on the unchanged mesh ({false_alarm_seeds} seeds a campaign)")
    record({"caught": len(hunts) - len(escaped), "bugs": hunts, "false_alarms": alarms})
    return EXIT_INVALID if escaped or alarms else EXIT_VALID


def run_real_mutants(
    directory: Path,
    *,
    backend: str,
    names: Sequence[str],
    seeds: int,
    false_alarm_seeds: int,
    transport: Transport | None = None,
    campaign: Path | None = None,
) -> int:
    """Run the mesh on real nodes with each planted bug that can show there, and then without bugs.  Print the results.

    Return 0 if every bug was caught, and the mesh without bugs gave no false alarm.
    """
    bugs = [
        replace(bug, path="campaign", where=bug.where_local) for bug in chosen_bugs(directory, names) if bug.where_local
    ]
    if not bugs:
        raise BadInput(str(directory), "", "none of these bugs says SHOWS_LOCAL")
    if campaign is not None:
        bugs = [_in_other_campaign(bug, campaign) for bug in bugs]
    hunts = [
        _hunt_real(directory, bug, backend, seeds, transport)
        for bug in progress(bugs, total=len(bugs), what="planted bugs")
    ]
    _print_table(hunts)
    alarms = []
    where = sorted({bug.where for bug in bugs}) if false_alarm_seeds else []
    for file in progress(where, total=len(where), what="unchanged mesh"):
        nothing = PlantedBug(NOTHING, "", "campaign", file)
        hunt = _hunt_real(directory, nothing, backend, false_alarm_seeds, transport)
        if hunt.caught_by or hunt.trouble:
            alarms.append(f"{file}: {hunt.caught_by or hunt.trouble}")
    return _conclude(hunts, alarms, false_alarm_seeds)


def _hunt_real(directory: Path, bug: PlantedBug, backend: str, seeds: int, transport: Transport | None) -> Hunt:
    where = campaign_of(directory, bug.where)
    if is_embedded(where):
        return _hunt_embedded_on_processes(directory, bug, backend, seeds)
    subject = planted(bug.name, directory, backend)
    result = sweep_campaign(where, seeds=range(seeds), where=RunTarget(backend, subject, transport), until_caught=True)
    return _judge_sweep(result, bug)


def _hunt_embedded_on_processes(directory: Path, bug: PlantedBug, backend: str, seeds: int) -> Hunt:
    """The launcher starts the harness here, because the nodes of an asyncio program have no command to replace."""
    result = sweep_planted(Launcher(directory), bug, seeds, "--backend", backend)
    if isinstance(result, str):
        return Hunt(bug, caught_by=None, seeds=None, trouble=result)
    return _judge_sweep(result, bug)


def planted(bug: str, directory: Path, backend: str) -> Subject:
    """Return a subject for real nodes: the reference mesh with the planted bug `bug`.

    For the backend docker, this function builds an image that contains the planted bugs.
    """
    image = ""
    launcher = [sys.executable, str((directory / LAUNCHER).resolve())]
    if backend == "docker":
        image = build_on_node_image(directory, PLANTED_IN_IMAGE, name="knhk-planted-bugs")
        launcher = ["python3", f"{PLANTED_IN_IMAGE}/{LAUNCHER}"]
    return msgspec.structs.replace(
        REFERENCE,
        name=bug,
        command=(*launcher, bug, "node", "run", "--config", CONFIG),
        offers=(*REFERENCE.offers, "failpoints"),
        image=image,
    )


def build_on_node_image(directory: Path, place: str, *, name: str) -> str:
    """Build the image `name` from the node's image, with the files of `directory` at `place`.  Return `name`.

    Raises HostError.
    """
    from harness.backends.docker.engine import NODE_IMAGE, connect, engine_errors

    client = connect()
    try:
        with tempfile.TemporaryDirectory() as context, engine_errors(f"image {name}"):
            shutil.copytree(directory, Path(context) / "files", ignore=shutil.ignore_patterns("__pycache__"))
            (Path(context) / "Dockerfile").write_text(f"FROM {NODE_IMAGE}\nCOPY files {place}\n")
            client.images.build(path=context, tag=name, rm=True, forcerm=True)
    finally:
        client.close()
    return name


def _hunt(launcher: Launcher, seeds: int, bug: PlantedBug) -> Hunt:
    if bug.path == "property":
        return _hunt_property(launcher, bug)
    if 0 < bug.seed < seeds:
        again = _hunt_campaign(launcher, bug, seeds=1, first=bug.seed)
        if again.caught_by:
            return again
    return _hunt_campaign(launcher, bug, seeds=seeds, first=0)


def _hunt_campaign(launcher: Launcher, bug: PlantedBug, *, seeds: int, first: int) -> Hunt:
    skipped = 0
    while skipped < seeds:
        result = sweep_planted(launcher, bug, seeds - skipped, first=first + skipped)
        if isinstance(result, str):
            return Hunt(bug, caught_by=None, seeds=None, trouble=result)
        seed = _seed_of_audit_alone(result, bug)
        if seed is None:
            return _judge_sweep(msgspec.structs.replace(result, seeds=skipped + result.seeds), bug)
        skipped = seed + 1 - first
    return Hunt(bug, caught_by=None, seeds=seeds, trouble="only the audit finds it")


def _seed_of_audit_alone(result: SweepResult, bug: PlantedBug) -> int | None:
    """The seed at which the sweep has ended because of the audit alone, although the bug is for another checker."""
    caught = [run for run in result.unexpected if run.validity == "invalid"]
    if bug.finds.startswith(_AUDIT) or not caught:
        return None
    return caught[0].seed if all(anomaly.startswith(_AUDIT) for anomaly in caught[0].anomalies) else None


def _hunt_property(launcher: Launcher, bug: PlantedBug) -> Hunt:
    done = launcher.run(
        bug.name,
        ["pytest", *bug.where.split(), "-q", "-rf", "--no-header", "-p", "no:cacheprovider"],
    )
    summary = [line.removeprefix("FAILED ") for line in done.stdout.splitlines() if line.startswith("FAILED ")]
    failed = [test for test, _, why in (line.partition(" - ") for line in summary) if not why.startswith(_STALE)]
    if done.returncode == 1 and failed:
        return Hunt(bug, caught_by="property " + failed[0].partition("::")[2], seeds=None)
    if done.returncode == 1 and summary:
        return Hunt(bug, caught_by=None, seeds=None, trouble=f"it has gone stale: {summary[0]}")
    trouble = None if done.returncode == 0 else last_line(done)
    return Hunt(bug, caught_by=None, seeds=None, trouble=trouble)


def sweep_planted(launcher: Launcher, bug: PlantedBug, seeds: int, *options: str, first: int = 0) -> SweepResult | str:
    """Sweep the bug's campaign until it is caught.  Return the result, or why there is none."""
    campaign = campaign_of(launcher.directory, bug.where)
    sweep = ["sweep", str(campaign), "--seeds", f"{first}-{first + seeds - 1}", "--until-caught"]
    return launcher.decoded(bug.name, [*sweep, *_where_to_run(campaign), *options], SweepResult)


def _where_to_run(campaign: Path) -> tuple[str, ...]:
    """Return the options of a sweep that give the campaign its subject and its backend."""
    return ("--subject", str(SUBJECT), "--backend", backend_of(campaign)) if is_embedded(campaign) else ()


def _judge_sweep(result: SweepResult, bug: PlantedBug) -> Hunt:
    if result.lacking:
        return Hunt(bug, caught_by=None, seeds=None, trouble=f"cannot: {', '.join(result.lacking)}")
    caught = [one for one in result.unexpected if one.validity == "invalid"]
    if not caught:
        trouble = "unknown" if result.unexpected else None
        return Hunt(bug, caught_by=None, seeds=result.seeds, trouble=trouble)
    if bug.finds and bug.finds not in caught[0].anomalies:
        trouble = f"it shows {', '.join(caught[0].anomalies)} in place of {bug.finds}"
        return Hunt(bug, caught_by=None, seeds=result.seeds, trouble=trouble)
    if not bug.finds and any(one.startswith("crashes/") for one in caught[0].anomalies):
        crash = next((line.strip() for line in caught[0].lines if "node-crashed:" in line), "a node crashed")
        return Hunt(bug, caught_by=None, seeds=result.seeds, trouble=f"it has gone stale: {crash}")
    return Hunt(bug, caught_by=", ".join(caught[0].anomalies), seeds=result.seeds, seed=caught[0].seed)


def campaign_of(directory: Path, name: str) -> Path:
    """Return the campaign that a bug names: one beside the bugs, a bundled one, or one of the public `Mesh`."""
    own = directory / "campaigns" / name
    if own.is_file():
        return own
    if path := (bundled() | large() | embedded_campaigns()).get(Path(name).stem):
        return path
    raise BadInput(str(directory), "SHOWS", f"no campaign {name}")


def _false_alarms(
    launcher: Launcher, bugs: Sequence[PlantedBug], seeds: int, jobs: int, *, everything: bool
) -> Iterator[str]:
    """Yield each failure of the mesh without bugs, in the tests and campaigns of `bugs`.

    With `everything`, all short bundled campaigns are included.
    """
    properties = sorted({bug.where for bug in bugs if bug.path == "property"})
    where = {campaign_of(launcher.directory, bug.where) for bug in bugs if bug.path == "campaign"}
    if everything:
        where |= set(bundled().values())
    paths = sorted(path for path in where if not is_embedded(path))
    checks = [
        partial(_failing_campaigns, launcher, paths[at : at + BATCH], seeds, jobs if len(paths) <= BATCH else 1)
        for at in range(0, len(paths), BATCH)
    ]
    checks += [partial(_failing_campaigns, launcher, [path], seeds, 1) for path in sorted(filter(is_embedded, where))]
    checks += [partial(_failing_tests, launcher, tests) for tests in properties]
    for alarms in launcher.each(lambda check: list(check()), checks, jobs, "unchanged mesh"):
        yield from alarms


def _failing_tests(launcher: Launcher, tests: str) -> Iterator[str]:
    hunt = _hunt_property(launcher, PlantedBug(NOTHING, "", "property", tests))
    if hunt.caught_by or hunt.trouble:
        yield f"{tests}: {hunt.caught_by or hunt.trouble}"


def _failing_campaigns(launcher: Launcher, paths: Sequence[Path], seeds: int, jobs: int) -> Iterator[str]:
    """Sweep the campaigns in one process.  If that ends early, another one takes the campaigns that are left."""
    sweep = ["harness", "sweep", *map(str, paths), "--seeds", f"0-{seeds - 1}", "--jobs", str(jobs), "--json"]
    done = launcher.run(NOTHING, [*sweep, *_where_to_run(paths[0])])
    lines = done.stdout.splitlines()
    for at, path in enumerate(paths):
        try:
            result = msgspec.json.decode("".join(lines[at : at + 1]), type=SweepResult)
        except msgspec.DecodeError:
            yield f"{path.name}: {last_line(done)}"
            yield from _failing_campaigns(launcher, paths[at + 1 :], seeds, jobs) if paths[at + 1 :] else ()
            return
        for one in result.unexpected:
            yield f"{path.name} seed {one.seed}: {one.validity}, {', '.join(one.anomalies)}"


def _print_table(hunts: Sequence[Hunt]) -> None:
    rows = []
    for hunt in hunts:
        caught = hunt.caught_by or f"NOT CAUGHT{f' ({hunt.trouble})' if hunt.trouble else ''}"
        where = Path(hunt.bug.where).name if hunt.bug.path == "campaign" else hunt.bug.where
        seeds = "-" if hunt.seeds is None else hunt.seeds
        rows.append((f"{hunt.bug.name}: {hunt.bug.wrong}", caught, f"{hunt.bug.path} {where}", seeds))
    say_table(("bug", "caught by", "in", "seeds"), rows, numbers_from=3)


def _print_new_seeds(hunts: Sequence[Hunt], directory: Path) -> None:
    for hunt in hunts:
        if hunt.seed is None or hunt.seed == hunt.bug.seed:
            continue
        if (directory / f"{hunt.bug.name}.py").is_file():
            say(f"to find it at once, write SEED = {hunt.seed} in {hunt.bug.name}.py")
        else:
            say(f"{hunt.bug.name} needs seed {hunt.seed}, but a sweep's opening has seed 0: improve {hunt.bug.where}")
