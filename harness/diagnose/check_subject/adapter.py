"""`check-subject` for an adapter or a class: tells a mistake in the user's own code from a wrong system.

A run without faults shows whether each action works.  Then the probes of `data` and `absence` look for the ordinary
mistakes that would make the verdicts of campaigns worthless.  A failure that no probe explains is the system's, unless
one client on one node sees it, too.  A crash is always the system's, and so is a failed step of the same run.

A Maelstrom program has no adapter that could be wrong.  So it gets the runs, and of the probes only that of its pace.

Asyncio programs and classes get the same probes as servers, except the one that checks which nodes the clients dial.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property, partial
from itertools import product
from pathlib import Path
from typing import Any, cast

from msgspec.structs import replace

from checkers.evidence.operations import Operation
from checkers.exposure.certificate_dates import REFUSED, certificate_notes, refuses_dates
from checkers.service.crashes import DEADLOCK, STORM, TASK_FAILED
from checkers.values import decisions
from checkers.verdict import CheckResult
from checkers.words import clip, counted
from faults.kinds.operator import Operator
from faults.roles import names_of
from harness.api.cluster import CheckFailed, Cluster
from harness.backends.namespaces.control import CLIENT_LOG
from harness.backends.registry import has_virtual_time
from harness.diagnose.check_subject import absence, data, duplicates, hooks, pace, words
from harness.diagnose.check_subject.slow_checks import slow_check_notes
from harness.diagnose.check_subject.steps import Note, record_step, say_step, tell
from harness.diagnose.check_subject.trial import Trial, is_lock, read_action
from harness.explain.probes import CHECK_SUBJECT, PROBES, store_of_probes
from harness.explain.summary import SEE_VERBOSE, summary_lines
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import campaign_from
from harness.plan.custom import workload_named
from harness.plan.plan import Plan, PlannedOperation
from harness.run.execution import Result, execute, until_decided
from harness.run.extra_runs.rehearsal import with_rehearsal
from harness.run.load.clients import ANSWERED_FALSE
from harness.run.records.log import read_log
from harness.run.records.store import HISTORY, RunDirectory
from harness.run.records.store import NODES as NODES_FOLDER
from harness.shrink.smallest import knhk
from harness.subjects.adapter.adapter import no_method
from harness.subjects.adapter.dials import Dialled, dials_in
from harness.subjects.compose.project import ComposeProject
from harness.subjects.compose.services import role_lines, service_lines
from harness.subjects.hooks import advice_on_hooks, why_no_lies
from harness.subjects.subject import Subject
from harness.support.errors import (
    EXIT_BAD_INPUT,
    EXIT_INVALID,
    EXIT_UNKNOWN,
    EXIT_VALID,
    BadCertificate,
    BadInput,
    RunBroken,
    Unsupported,
)
from harness.support.named import search_in
from harness.support.output import record, say

NAME = CHECK_SUBJECT
NODES, LOAD_S, TIMEOUT_MS = 3, 3.0, 5000
QUESTIONS = ("leader", "members")
MISTAKES = ("NameError", "UnboundLocalError", "AttributeError", "TypeError", "ImportError", "ModuleNotFoundError")
"""Without faults, these exceptions come from the client's own code."""
RESTART = {"fault": "kill", "start_s": 1.0, "duration_s": 0.2}
ACTION_S = 0.5
"""The time between two tries of an operator's action."""
CONTAINER_RESTART_S = 7.0
"""The run with a restart gets so much more load in containers.  A busy engine takes seconds to start one."""
CLOSING_S = 5.0
"""The longest deadline at the end of a run with probes, whose verdict does not count."""
CRASHES = ("node-crashed", TASK_FAILED, DEADLOCK, STORM)

Conclusion = tuple[int, str]
Probes = dict[str, Callable[[Trial], Iterator[str]]]


def check_adapter(where: RunTarget, store: Path, *, nodes: int = NODES, then: Callable[[], int] | None = None) -> int:
    """Print each step.  Return 0, or 64 for a wrong adapter, 1 for a wrong system, and 2 if this is not known.

    If all steps pass, `then` continues the check, and gives its result.
    """
    check = _Check(where, store, nodes)
    try:
        code, conclusion = check.conclude()
    except BadCertificate as error:
        tell("start and calls", [error.problem])
        code, conclusion = EXIT_BAD_INPUT, REFUSED
    except BadInput as error:
        tell("start and calls", [error.problem, *getattr(error, "__notes__", ())])
        other_cause = "its program is missing" if where.subject.kind.needs_command else "a service does not start"
        code, conclusion = EXIT_BAD_INPUT, f"{check.own} is wrong, or {other_cause}"
        if refuses_dates(error.problem):
            conclusion = f"{REFUSED}; renew it"
        elif where.subject.kind.judged_by_protocol:
            conclusion = f"{check.own} does not start as its protocol says"
    except RunBroken as error:
        code, conclusion = EXIT_UNKNOWN, f"unknown: {error}"
    if code == EXIT_VALID and then is not None:
        return then()
    logs = {"logs": str(check.logs)} if code != EXIT_VALID and check.logs else {}
    say(f"{words.title(where.subject)}: {conclusion}")
    if code != EXIT_VALID and check.logs:
        say(f"the logs are in {check.logs}")
        # A failed step has already explained a wrong adapter, and the verdict of its run may well be valid.
        if code != EXIT_BAD_INPUT and (check.logs / HISTORY).is_file():
            say(f"explain the run: {knhk('show', check.logs)}")
    validity = {EXIT_VALID: "valid", EXIT_INVALID: "invalid"}.get(code, "unknown")
    record({"subject": where.subject.name, "validity": validity, "conclusion": conclusion, **logs})
    return code


class _Check:
    """`logs` is the directory of the run that shows the failure."""

    def __init__(self, where: RunTarget, store: Path, nodes: int) -> None:
        self._where, self._subject, self._store, self._nodes = where, where.subject, store, nodes
        self.own = "the test template" if where.subject.test_commands else where.subject.kind.code
        self.logs: Path | None = None
        self._probed: Result | None = None

    def conclude(self) -> Conclusion:
        if project := self._subject.compose_project:
            self._tell_services(project)
        calm = self._run()
        tell("start", [], words.started(self._subject, self._nodes, self._where.backend))
        if calm.plan.commands is not None:
            return self._conclude_commands(calm)
        if not self._actions_work(calm):
            if notes := certificate_notes(calm.evidence):
                return EXIT_BAD_INPUT, notes[0]
            return self._crash_in(calm) or (EXIT_BAD_INPUT, f"{self.own} is wrong")
        losses = self._lost_files(calm)
        if not all(isinstance(loss, Note) for loss in losses):  # before the probes, whose restarts would crash nodes
            _tell_probe(data.PLACE, losses)
            return EXIT_BAD_INPUT, f"{self.own} is wrong: the data lies outside node.data"
        if not self._probes_pass(calm):
            return self._crash_in(calm) or self._crash_in(self._probed) or (EXIT_BAD_INPUT, f"{self.own} is wrong")
        self.logs = calm.path
        if not _passes("no faults", calm):
            return self._find_cause(calm)
        return self._conclude_hooks(calm) or self._conclude_operator() or self._conclude_restart(losses)

    def _conclude_hooks(self, calm: Result) -> Conclusion | None:
        if advice := advice_on_hooks(self._subject):
            tell("hooks", [Note(advice)], "none, so Byzantine nodes are only twins")
        if why_no_lies(self._subject) is not None:
            return None
        if not has_virtual_time(self._where.backend):
            tell("hooks", [Note("not tried: nodes lie only in the simulator; use --backend sim")])
            return None
        run = self._execute(with_rehearsal(calm.plan))
        self.logs = run.path
        if tell("hooks", hooks.findings(run, calm), hooks.QUESTION):
            return None
        return EXIT_BAD_INPUT, f"the hooks of {self.own} are wrong"

    def _tell_services(self, project: ComposeProject) -> None:
        roles, notes = self._subject.roles, [*project.notes, *slow_check_notes(project)]
        record_step("services", [Note(line) for line in (*role_lines(project, roles), *notes)])
        say_step("services", [Note(line) for line in (*service_lines(project, roles), *notes)])

    def _conclude_operator(self) -> Conclusion | None:
        """Try each of the operator's actions on each node, because some work only on the leader."""
        actions = self._subject.operator_actions
        if not actions:
            return None
        layout = self._subject.layout
        if layout and not layout[0].allows("operator"):
            tell("operator", [Note(f'the role {layout[0].name} does not have "operator" in faults')])
            return None
        tries = list(product(actions, layout[0].nodes if layout else range(self._nodes)))
        common = {"fault": "operator", "required": False, "duration_s": ACTION_S}
        faults = [
            {**common, "action": action, "nodes": [node], "start_s": (number + 1) * ACTION_S}
            for number, (action, node) in enumerate(tries)
        ]
        run = self._run(faults=faults, more_s=len(tries) * ACTION_S)
        self.logs = run.path
        working = [_action_works(action, run) for action in actions]
        if not all(working):
            return self._crash_in(run) or (EXIT_BAD_INPUT, f"{self.own} is wrong")
        if not _passes("operator's actions", run):
            return EXIT_INVALID, "the system fails after an operator's action, unless that action changes the data"
        return None

    def _conclude_commands(self, calm: Result) -> Conclusion:
        """Test commands judge by themselves, so there is nothing to probe."""
        self.logs = calm.path
        for name, runs in Counter(op.action for op in calm.evidence.operations if op.ok and op.result is None).items():
            tell("command", [], f"{name} passed {counted(runs, 'time')}")
        if _passes("no faults", calm):
            return self._conclude_restart([])
        if calm.verdict.validity == "unknown":
            return EXIT_UNKNOWN, "the test commands prove nothing yet"
        return self._crash_in(calm) or (
            EXIT_INVALID,
            f"the system fails even without faults, unless {self.own} is wrong",
        )

    def _conclude_restart(self, losses: list[str]) -> Conclusion:
        if (restarted := self._restarted) is not None:
            self.logs = restarted.path
            if not _passes("kill and restart", restarted, losses):
                conclusion = "the system fails after a restart"
                if self._subject.kind.needs_command and not self._subject.kind.judged_by_protocol:
                    conclusion += f", unless {self.own} starts it wrongly the second time"
                return EXIT_INVALID, conclusion
        return EXIT_VALID, f"{self.own} works"

    @cached_property
    def _restarted(self) -> Result | None:
        """The run in which one node of each role is killed and restarted.  None if no role allows that."""
        restarts = [
            {**RESTART, "role": role.name, "nodes": [0]} for role in self._subject.layout if role.allows("kill")
        ]
        if not self._subject.roles:
            restarts = [{**RESTART, "nodes": [self._nodes - 1]}]
        if not restarts or not self._subject.may_get("kill-keep"):
            return None
        more_s = CONTAINER_RESTART_S if self._where.backend == "docker" else 0.0
        run = self._run(faults=restarts, more_s=more_s)
        if run.verdict.validity == "unknown" and (outage_s := pace.outage_beyond_load(run.evidence)):
            tell("restart", [Note(f"the system served again {outage_s:.1f} s after a kill, so it gets a longer run")])
            run = self._run(faults=restarts, more_s=more_s + 2 * outage_s)
        return run

    def _lost_files(self, calm: Result) -> list[str]:
        """Only a container loses files at a restart."""
        if not self._subject.image or not calm.as_expected or self._restarted is None:
            return []
        return list(data.lost_at_restart(self._subject, self._restarted.evidence))

    def _crash_in(self, run: Result | None) -> Conclusion | None:
        """A class is its own program, so its crashes are mistakes like any other."""
        if run is None or not self._subject.kind.has_adapter:
            return None
        anomalies = (anomaly for result in run.verdict.results for anomaly in result.anomalies)
        if (crash := next((anomaly for anomaly in anomalies if anomaly.name in CRASHES), None)) is None:
            return None
        self.logs = run.path or self.logs
        when = "in a probe" if run is self._probed else "even without faults"
        conclusion = f"the system fails {when}: {crash.name}: {clip(' '.join(crash.message.split()), 300)}"
        advice = crash.data.get("advice")
        return EXIT_INVALID, f"{conclusion}; {advice}" if advice else conclusion

    def _actions_work(self, calm: Result) -> bool:
        by_action = defaultdict(list)
        for op in calm.evidence.operations:
            if self._subject.kind.has_adapter or op.object or op.action in QUESTIONS:
                by_action[op.action].append(op)
        working = []
        for action, ops in sorted(by_action.items()):
            seen = f"{sum(op.ok for op in ops)} of {len(ops)} calls ok"
            label = words.action_label(self._subject, action)
            working.append(tell(action, self._mistakes(ops, calm), seen, label=label))
        for action in calm.plan.absent_actions:
            tell(action, [_not_tested(action, no_method(action))])
        if not self._subject.kind.has_adapter and (crashes := [event.data for event in calm.evidence.told("crashed")]):
            return tell("calls", [" ".join(map(str, crashes[0].values()))])
        working += [_decisions_work(found) for found in calm.verdict.results if found.checker == decisions.NAME]
        traffic = [event.data["bytes"] for event in calm.evidence.told("traffic")]
        if (
            self._subject.kind.has_adapter and self._subject.networked and self._nodes > 1
        ):  # a class may need no messages, as one that makes ids
            remedy = f"give each node its peers, and let it listen on node.ip; {_without_peers(self._subject)}"
            if not self._subject.kind.needs_command:
                remedy = "does the client use the right service? If none needs another, say networked = false"
            alone = [f"no node sent a packet to another: {remedy}"]
            working.append(_tell_probe("packets", alone if traffic and not any(traffic) else []))
        return all(working)

    def _mistakes(self, ops: list[Operation], run: Result) -> Iterator[str]:
        """Yield what is wrong with the calls of one action."""
        errors = Counter(str(op.complete.error) for op in ops if not op.ok)
        results, action = [op.result for op in ops if op.ok], ops[0].action
        if ANSWERED_FALSE in errors:
            yield f"{ANSWERED_FALSE}: answer with Refuse if the request was not carried out"
        elif not results:
            error, refused = errors.most_common(1)[0][0], all(op.outcome == "fail" for op in ops)
            if action == "cas" and (error == no_method(action) or (refused and not self._subject.kind.has_adapter)):
                yield _not_tested(action, error)
            else:
                yield f"never succeeded: {error}{self._remedy(action, error, refused=refused)}"
            return
        yield from [error for error in errors if error.startswith(MISTAKES)][:1]
        if not ops[0].object and action in QUESTIONS:
            names = [node.agent for node in run.history.header.nodes]
            told = {name for result in results for name in (result if isinstance(result, list) else [result])} - {None}
            if not told or not told.issubset(names):
                yield f"returned {sorted(told) or None!r:.99}, but the nodes are {', '.join(names)}, or their addresses"

    def _remedy(self, action: str, error: str, *, refused: bool) -> str:
        """Return the end of the message about an action that never succeeded."""
        if action == "cas" and refused:
            return "; a register without cas has no such method"
        if self._subject.kind.has_adapter and not error.startswith(MISTAKES):
            return "; if the system was still starting, give the client a ready() that raises until this can work"
        return ""

    def _probes(self, calm: Result) -> Probes:
        """The probes before the first fault come first.  A failed run is only explained, without further faults."""
        subject, probes = self._subject, Probes()
        workloads = subject.workloads.values()
        readable = any(is_lock(workload) or read_action(workload) for workload in workloads)
        if subject.kind.judged_by_protocol:
            return self._pace_probe(readable=readable) if calm.as_expected else probes
        if any(workload.example[0] and workload.a_read for workload in workloads):
            probes["read after write"] = data.read_back
        has_cas = "cas" not in calm.plan.absent_actions
        if any(is_lock(workload) or ("cas" in workload.refusable and has_cas) for workload in workloads):
            probes["refusals"] = data.refusals
        if readable and self._nodes > 1 and not calm.as_expected:
            probes["one cluster"] = data.replication
        if "members" in subject.offers:
            probes["live members"] = absence.members
        if calm.as_expected:
            probes.update(self._later_probes(calm, readable=readable))
        return probes

    def _later_probes(self, calm: Result, *, readable: bool) -> Probes:
        subject, probes = self._subject, Probes()
        dials = _dials_of(calm)
        if len(subject.roles) < 2 and (name := absence.only_target(dials)):
            probes["dialled nodes"] = partial(absence.one_target, dials=dials, name=name)
        if "leader" in subject.offers:
            probes["new leader"] = absence.leader
        else:
            probes.update(self._pace_probe(readable=readable))
        if duplicates.applies_to(subject):
            probes[duplicates.PROBE] = duplicates.hidden_duplicates
        if readable and subject.kind.needs_command:  # a compose project has only the volumes of this run
            probes[data.PLACE] = partial(data.outside_data, calm=calm.evidence)
        return probes

    def _pace_probe(self, *, readable: bool) -> Probes:
        spreads_writes = self._nodes > 1 and self._subject.networked and not self._subject.needs_majority
        return {"pace": pace.spread} if readable and spreads_writes else {}

    def _probes_pass(self, calm: Result) -> bool:
        """The probes break the subject's claims on purpose.  So their runs lie apart: see `harness.explain.probes`."""
        if (probes := self._probes(calm)) and not self._try(calm, probes)[0]:
            return False
        if self._subject.kind.judged_by_protocol:  # its services answer even while all links are down
            return True
        if not calm.as_expected or not data.unservable(self._subject, self._nodes):
            return True
        _, trial = self._try(calm, {}, data.load_unserved)
        assert trial.cluster.result is not None
        return _tell_probe("errors show", data.hidden_errors(trial, trial.cluster.result.evidence))

    def _try(self, calm: Result, probes: Probes, last: Callable[[Trial], None] | None = None) -> tuple[bool, Trial]:
        """Run the probes on one cluster, until one fails."""
        where, store = self._where, store_of_probes(self._store)
        timeout_ms = max(TIMEOUT_MS, 1000 * self._subject.timeout_s)
        self.logs = store / PROBES
        options: dict[str, Any] = {"subject": self._subject.file, "backend": where.backend, "store": store}
        # Each probe has its own wait.  After the last one, the nodes may never serve again: a wipe undoes their set-up.
        options["deadline_s"] = min(self._subject.deadline_s, CLOSING_S)
        cluster = Cluster(self._nodes, name=PROBES, operation_timeout_ms=timeout_ms, **options)
        self.logs = cluster.path
        trial = Trial(cluster, _writer(calm), [node.agent for node in calm.history.header.nodes])
        what, passed = "", True
        with cluster:
            try:
                for what, probe in probes.items():
                    if not (passed := _tell_probe(what, probe(trial))):
                        break
                if last is not None:
                    what = "errors show"
                    last(trial)
            except (CheckFailed, Unsupported) as error:
                tell(what, [Note(f"not tried to the end: {clip(' '.join(str(error).split()), 300)}")])
            cluster.close()
        self._probed = cluster.result
        return passed, trial

    def _find_cause(self, calm: Result) -> Conclusion:
        if crash := self._crash_in(calm):
            return crash
        if self._subject.kind.judged_by_protocol:
            return EXIT_INVALID, f"{self.own} fails even without faults"
        if not self._subject.types:
            return (
                EXIT_INVALID,
                f"the system fails even without faults, unless {self.own} joins or lists the nodes wrongly",
            )
        if not _passes("one client", alone := self._run(only=_writer(calm))):
            cause = "even one client on one node does not read what it has written"
            return self._crash_in(alone) or (EXIT_BAD_INPUT, f"{self.own} is wrong, most likely: {cause}")
        self.logs = calm.path
        return EXIT_INVALID, f"{self.own} works for one client; with several, the system fails even without faults"

    def _run(self, *, only: int | None = None, more_s: float = 0.0, **tables: Any) -> Result:
        """Raises BadInput, and RunBroken if this machine cannot run the subject."""
        where, subject = self._where, self._subject
        search_in(subject.python_path)
        clients = {"clients": max(self._nodes, NODES)} if only is None else {"clients": 1, "nodes": [only]}
        workloads = [
            {"type": name, "rate": 30, "reads": 0.4, "removes": 0.2 * removes, **clients}
            for name in subject.types or ["gset"]
            for removes in [workload_named(name).removes_with(subject.offers)]
        ]
        tables |= {"name": NAME, "shows": "The adapter works.", "workloads": workloads, "core": clients.get("nodes")}
        tables |= {
            "cluster": {"nodes": self._nodes},
            "load": {"duration_s": LOAD_S + more_s, "operation_timeout_ms": TIMEOUT_MS},
        }
        tables |= {"fit": {"enabled": True, "keep_types": subject.types}}
        if "members" in subject.offers and subject.types and not subject.kind.has_adapter:
            tables["checks"] = [{"name": "membership"}]
        plan = plan_for(campaign_from(tables, source=NAME), 0, where, source=NAME)
        plan = replace(plan, quiet=None)  # a trial ends as soon as the nodes are equal
        if "leader" in subject.offers:
            first, at_ns = max(op.id for op in plan.operations) + 1, plan.load_ns - 1
            asked = [PlannedOperation(first + n, at_ns, f"observer{n}-leader", n, "", "", "leader") for n in plan.core]
            plan = replace(plan, operations=(*plan.operations, *asked))
        if reasons := plan_obstacles(plan, where.backend, subject):
            raise RunBroken("; ".join(reasons))
        return self._execute(plan)

    def _execute(self, plan: Plan) -> Result:
        where, subject = self._where, self._subject

        def run() -> Result:
            directory = RunDirectory.in_store(self._store, NAME, 0)
            self.logs = directory.path
            return execute(plan, backend=where.backend, subject=subject, directory=directory)

        return until_decided(run) if plan.faults else run()  # outside load may hide the effect of a fault


def _dials_of(run: Result) -> list[Dialled]:
    """What a node's clients print is in a file of their own, or else in the node's log in the history."""
    assert run.path is not None
    folders = names_of(run.plan.roles) or [f"node{node}" for node in range(run.plan.cluster.nodes)]
    log, dials = read_log(run.history), []
    for node, folder in enumerate(folders):
        file = run.path / NODES_FOLDER / folder / CLIENT_LOG
        if file.is_file():
            printed = file.read_text(errors="replace")
        else:
            printed = "\n".join(text for line in log if line.node == node for text in line.texts)
        dials.append(dials_in(printed))
    return dials


def _without_peers(subject: Subject) -> str:
    """A file with `nodes` or roles fixes the cluster, so --nodes is refused there.  So is `nodes` beside roles."""
    if not subject.roles:
        return "for a single server, use --nodes 1, and put nodes = 1 into the subject file"
    if subject.nodes:
        return "for a single server, put nodes = 1 into the subject file"
    return "if no node needs another, say networked = false in the subject file"


def _tell_probe(what: str, findings: Iterable[str]) -> bool:
    return tell(what, findings, words.QUESTIONS[what])


def _action_works(action: str, run: Result) -> bool:
    """Whether one of the operator's actions has returned on some node."""
    faults = [planned for planned in run.plan.faults if isinstance(planned.fault, Operator)]
    calls = {planned.id for planned in faults if cast(Operator, planned.fault).action == action}
    events = [event for _, event in run.evidence.faults if event.fault in calls]
    errors = [str(event.evidence["error"]) for event in events if "error" in event.evidence]
    succeeded = sum(event.stage == "lifted" for event in events)
    mistakes = [error for error in errors if error.startswith(MISTAKES)][:1]
    if not succeeded:
        mistakes = [f"never succeeded: {errors[0] if errors else 'no node could be asked'}"]
    return tell(action, mistakes, f"{succeeded} of {len(calls)} calls ok")


def _decisions_work(found: CheckResult) -> bool:
    """A fork is no mistake in the method.  The step of the whole run reports it."""
    mistakes = found.notes[:1] if found.validity == "unknown" else [Note(note) for note in found.notes]
    compared = counted(found.figures.get("heights_compared", 0), "height")
    return tell(decisions.NAME, mistakes, f"{compared} compared")


def _not_tested(action: str, why: str) -> Note:
    return Note(f"{why}, so campaigns do not test {action}")


def _writer(run: Result) -> int:
    """The node that has acknowledged most writes.  It may be the only one that takes any."""
    nodes = Counter(op.node for op in run.evidence.operations if op.ok and op.object and op.action != "read")
    return max(nodes, key=nodes.__getitem__, default=0)


def _passes(what: str, run: Result, notes: Sequence[str] = ()) -> bool:
    """Raises RunBroken for an unknown verdict."""
    failures = [] if run.as_expected else summary_lines(run.history, run.verdict)
    failures = [line.removesuffix(SEE_VERBOSE) for line in failures]  # this command has no such option
    tell(what, [*failures, *notes], label=words.RUNS.get(what, what))
    if run.verdict.validity == "unknown":
        raise RunBroken(f'the run "{what}" could not be judged')
    return run.as_expected
