"""Puts a plan into words, and says which failures look alike."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import groupby, pairwise
from math import inf

from msgspec.structs import replace

from checkers.compose import traits_of
from checkers.evidence.failed_syncs import never_written
from checkers.names import NodeNames, roles_by_node
from checkers.service.crashes import TASK_FAILED
from checkers.service.requests import MORE_LOAD
from checkers.verdict import Verdict
from checkers.words import clip, counted, duration, short
from faults.kinds.custom import Custom
from faults.kinds.failover import Failover
from faults.kinds.kill import Kill
from faults.kinds.kind import LinksFault
from faults.kinds.leave import Leave
from faults.kinds.lie import Lie
from faults.kinds.old_messages import OldMessages
from faults.kinds.restore import Restore
from faults.kinds.skew import Skew
from faults.kinds.small_frames import SmallFrames
from faults.moments import moment_of
from faults.planned import At, PlannedFault, Trigger
from faults.roles import names_of
from harness.backends.adapter_calls import OBSERVER
from harness.backends.simulator.messages import Messages
from harness.backends.support import kind_named
from harness.explain.conditions import condition_lines, network_lines
from harness.explain.event_words import EventWords, request, with_links
from harness.explain.leaders import changes, without_questions
from harness.explain.lies import told_lies
from harness.explain.maelstrom_words import MaelstromWords, are_all_shown, lost_steps, message_steps
from harness.explain.render import causes, failing_anomalies
from harness.explain.scenes import played_steps
from harness.explain.steps import Step, step_lines
from harness.explain.twin_scenes import scene_steps
from harness.plan.plan import WOKE_LATE, Plan, PlannedOperation

EVENTS_SHOWN = 20
MOMENT_NS = 50_000
CITED_SHOWN, LEADERS_SHOWN, LOSSES_SHOWN = 3, 6, 3


def targets(anomalies: Sequence[str], verdict: Verdict | None = None) -> list[str]:
    """Sort anomalies such as "durability/lost-write": first those that a small plan can show, last a failed task.

    An anomaly that explains the others, such as a fork, comes before all.  The `verdict` with these anomalies tells
    what the checkers of a user judge.
    """

    def rank(name: str) -> tuple[bool, bool, bool]:
        checker, _, _ = name.partition("/")
        traits = traits_of(checker, verdict)
        return not traits.explains_others, name == f"crashes/{TASK_FAILED}", traits.needs_whole_run

    return sorted(anomalies, key=rank)


def size(plan: Plan) -> int:
    """Return the number of operations and faults."""
    return len(without_questions(plan).operations) + len(plan.faults)


def schedule_lines(
    plan: Plan,
    run: EventWords | None = None,
    *,
    cited: Collection[int] = (),
    messages: Messages | None = None,
    maelstrom: MaelstromWords | None = None,
) -> list[str]:
    """Return the operations and faults by time, folded if they are many.

    With a `run` of the plan, the steps have their results and their true times: a client may wait for its last answer.
    The last operations in the `cited` lines of its history are never folded, nor are the last changes of the leader.
    A poor network is named before the steps, and so are the slow disks and late loops of that run.

    A Maelstrom program's run has its own words, and some of its lost `messages` are steps.  If none was lost and they
    are few, all are.  Without a run, the words come from `maelstrom`.
    """
    names = _names(plan) if run is None else run.names
    sent = []
    if run is not None:
        plan = _without_unneeded_load(plan, run)
        maelstrom = run.maelstrom
        if maelstrom and messages and are_all_shown(messages):
            sent = message_steps(messages, begin_ns=run.begin_ns)
        elif maelstrom and messages:
            starts = [run.operations[line].start_ns for line in cited if line in run.operations]
            sent = lost_steps(messages, begin_ns=run.begin_ns, since_ns=min(starts, default=0))
    return [names.in_text(line) for line in _lines_with_numbers(without_questions(plan), run, cited, maelstrom, sent)]


def _without_unneeded_load(plan: Plan, run: EventWords) -> Plan:
    if plan.enough_ns is None or any(run.evidence.told(MORE_LOAD)):
        return plan
    return replace(plan, operations=tuple(op for op in plan.operations if op.at_ns < plan.enough_ns))


def _names(plan: Plan) -> NodeNames:
    return NodeNames(names_of(plan.roles), roles=roles_by_node((role.name, role.nodes) for role in plan.roles))


def _lines_with_numbers(
    plan: Plan, run: EventWords | None, cited: Collection[int], maelstrom: MaelstromWords | None, messages: list[Step]
) -> list[str]:
    names = _names(plan)
    operations = {
        op.id: Step(op.at_ns, _request(op, maelstrom, names), _word(op, maelstrom), op.node, op.object)
        for op in plan.operations
    }
    faults = {
        fault.id: Step(_time(fault), _what(fault), _word(fault), length_ns=fault.duration_ns or inf)
        for fault in plan.faults
    }
    if run is None:
        scenes = scene_steps(plan, {id: step.at_ns for id, step in faults.items()})
        return [*network_lines(plan), *step_lines([*operations.values(), *faults.values(), *scenes])]
    begun: dict[int, Step] = {}
    sent = {op.invoke.op: op for op in run.operations.values()}
    stressed = sorted({run.operations[line].invoked_at for line in cited if line in run.operations})[-CITED_SHOWN:]
    has_results = size(plan) <= EVENTS_SHOWN
    for planned in plan.operations:
        op = sent.get(planned.id)
        if op is not None and op.object == planned.object and (op.action == planned.action or planned.chained):
            as_sent = replace(planned, action=op.action, value=op.value, seen=None, node=op.node, chained=False)
            text = _request(as_sent, maelstrom, names)
            stands_alone = op.invoked_at in stressed
            text += f": {run.answer(op)}" if has_results or stands_alone else ""
            step = operations.pop(planned.id)._replace(kind=_word(as_sent, maelstrom))
            begun[op.invoked_at] = step._replace(at_ns=op.start_ns - run.begin_ns, text=text, stands_alone=stands_alone)
    for previous_line, line in pairwise(sorted(begun)):
        previous = run.operations[previous_line]
        begun[line] = begun[line]._replace(overlaps=previous.completed_at > line)
    for op in [op for op, leads in changes(run.evidence) if leads][-LEADERS_SHOWN:]:
        text = f"(node {op.node} has become leader)"
        begun[op.invoked_at] = Step(op.start_ns - run.begin_ns, text, "leader", stands_alone=True)
    lies = {fault.id for fault in plan.faults if isinstance(fault.fault, Lie)}
    lines_of_lies = {}
    aimed = {fault.id: fault for fault in plan.faults if fault.leader}
    begins_ns: dict[str, float] = {}
    for line, event in run.evidence.faults:
        if event.stage == "injected" and event.fault in faults:
            begun[line] = faults.pop(event.fault)._replace(at_ns=max(0, event.t - run.begin_ns))
            begins_ns[event.fault] = begun[line].at_ns
            if event.fault in lies:
                lines_of_lies[event.fault] = line
            if event.fault in aimed:
                begun[line] = begun[line]._replace(text=_what(replace(aimed[event.fault], what=run.fault(event.fault))))
            if undone := run.undone(event.fault):
                begun[line] = begun[line]._replace(text=f"{begun[line].text}: {undone}")
    for line in list(never_written(run.evidence))[:LOSSES_SHOWN]:
        at_ns = run.event(line).t - run.begin_ns
        begun[line] = Step(at_ns, f"({run.say(line)})", "lost bytes", stands_alone=True)
    begun |= played_steps(run.evidence, cited, begin_ns=run.begin_ns)
    for lie in told_lies(run.evidence):
        if (injected_at := lines_of_lies.get(lie.fault)) is not None:  # it is a step from the moment when it is told
            begun[lie.line] = begun.pop(injected_at)._replace(at_ns=lie.t - run.begin_ns, text=lie.text, length_ns=0)
            del lines_of_lies[lie.fault]
    for line in lines_of_lies.values():
        begun[line] = begun[line]._replace(text=f"{begun[line].text}: no such message came", length_ns=0)
    rest = [step._replace(text=f"{step.text}: never begun") for step in (*operations.values(), *faults.values())]
    steps = step_lines([*(begun[line] for line in sorted(begun)), *scene_steps(plan, begins_ns), *messages, *rest])
    late_nodes = {event.node for event in run.evidence.told(WOKE_LATE)}
    return [*condition_lines(plan, run.evidence.header.backend, late_nodes), *steps]


def final_lines(run: EventWords, cited: Collection[int], job: str | None = None) -> list[str]:
    """Return the end of a schedule whose anomaly cites reads after the heal: the last of them, with their results.

    The reads with which the observer waits for equal nodes count, too, and so do its requests after the final reads.
    They are no steps of the plan either.
    """
    operations = (*run.evidence.operations, *run.evidence.recovery)
    cited_operations = [op for op in operations if op.number in cited or op.invoked_at in cited]
    finals = [op for op in cited_operations if op.final or op.process.startswith(OBSERVER)]
    reads = [f"        {run.say(op.number, job)}" for op in finals if op.object][-CITED_SHOWN:]
    return ["    then the heal and the final reads", *reads] if finals else []


def fingerprint(plan: Plan, verdict: Verdict) -> str:
    """Return a text that is equal for failures that look alike, so that each distinct failure is reported once.

    `plan` is the smallest schedule of a failure.  The text has the first anomaly, then the kinds of operations and
    faults in `plan`, in order, if there are few.  Without an anomaly, it has the validity instead.  Crashes differ by
    their cause alone, because many need no fault at all.
    """
    anomalies = failing_anomalies(verdict)
    if not anomalies:
        return f"{plan.campaign}: {verdict.validity}, expected {plan.expect.validity}"
    target = targets(anomalies, verdict)[0]
    if crashed := causes(verdict):
        return f"{target} ({crashed[0]})"
    # A crash without a cause may still name its exception.
    crashes = [crash for result in verdict.results if result.checker == "crashes" for crash in result.anomalies]
    if crashes and "exception" in crashes[0].data:
        target += f" ({crashes[0].data['exception']})"
    if not 0 < size(plan) <= EVENTS_SHOWN:
        return target
    return f"{target}: {', '.join(map(_kind, _steps(plan)))}"


def folded(failure: str, plans: Iterable[Plan] = (), maelstrom: MaelstromWords | None = None) -> str:
    """Return a fingerprint for people: "add, add, add, cut" becomes "3 x add, partition".

    A fingerprint has "kill" also for a power loss.  The first of `plans` that has its steps tells which it was.
    """
    head, colon, kinds = failure.rpartition(": ")
    same = (steps for steps in map(_steps, plans) if ", ".join(map(_kind, steps)) == kinds)
    words = [*map(_word, next(same, []))] or ["partition" if kind == "cut" else kind for kind in kinds.split(", ")]
    if maelstrom and colon:
        words = [maelstrom.kind(word) for word in words]
    runs = [(word, len(list(run))) for word, run in groupby(words)]
    return head + colon + ", ".join(f"{n} x {word}" if n > 2 else ", ".join([word] * n) for word, n in runs)


def shrunk_failure(failure: str, smallest: Plan, maelstrom: MaelstromWords | None = None) -> str:
    """Return `folded` for a failure that has a smallest schedule, and say that the words after the name are steps."""
    in_words = folded(failure, [smallest], maelstrom)
    kinds = ", ".join(map(_kind, _steps(smallest)))
    if not failure.endswith(f": {kinds}"):
        return in_words
    head, _, steps = in_words.rpartition(": ")
    return f"{head}, shrunk to {counted(size(smallest), 'step')}: {steps}"


def _steps(plan: Plan) -> list[PlannedOperation | PlannedFault]:
    steps: list[PlannedOperation | PlannedFault] = [*without_questions(plan).operations, *plan.faults]
    return sorted(steps, key=_time)


def _kind(one: PlannedOperation | PlannedFault) -> str:
    return one.action if isinstance(one, PlannedOperation) else one.fault.__struct_config__.tag  # type: ignore[return-value]


def _word(step: PlannedOperation | PlannedFault, maelstrom: MaelstromWords | None = None) -> str:
    """Return the kind as summaries name it, such as "partition" or "power loss".  Fingerprints keep `_kind`."""
    if isinstance(step, PlannedOperation):
        return maelstrom.kind(step.action) if maelstrom else step.action
    if isinstance(step.fault, Custom):
        return step.fault.name
    return " + ".join(dict.fromkeys(map(kind_named, step.fault.needs()))) or _kind(step)


def _time(one: PlannedOperation | PlannedFault) -> float:
    if isinstance(one, PlannedOperation):
        return one.at_ns
    return one.start.at_ns if isinstance(one.start, At) else inf


def _request(op: PlannedOperation, maelstrom: MaelstromWords | None, names: NodeNames) -> str:
    value = short(op.value) if op.seen is None else "an element that it has read"
    if op.seen is not None and op.value is not None:
        value = f"[the value that {'any client' if op.chained else 'it'} saw last, {short(op.value)}]"
    if maelstrom:
        if op.seen is not None and op.value is None:
            value = "(the client's position)"
        said = f"{names.numbered(op.node)}: {maelstrom.request(op.action, op.object, op.value, value)}"
    else:
        said = f"{names.numbered(op.node)}: {request(op.action, op.object, value, op.level)}"
    if op.chained and op.seen is None:
        said += ", as a cas from the value that any client saw last"
    return said if op.request is None else f"{said}, in request {op.request}"


def _what(one: PlannedFault) -> str:
    end = "until the heal" if one.duration_ns is None else f"for {duration(one.duration_ns / 1e9)}"
    if isinstance(one.fault, Failover | Leave | Lie | SmallFrames):
        return one.what
    if isinstance(one.fault, OldMessages):
        return with_links(one.what, one.fault.entry()["links"])
    if one.duration_ns is not None and one.duration_ns < MOMENT_NS:
        end = "and it starts again at once" if isinstance(one.fault, Kill) else "for a moment"
    if isinstance(one.fault, Restore):
        end = "at the heal" if one.duration_ns is None else f"{duration(one.duration_ns / 1e9)} later"
    if isinstance(one.fault, Skew) and one.fault.mode == "step":
        end = "and the clock stays wrong, also after the heal"
    start = one.start
    trigger = f", {moment_of(start, ())} (number {start.count})" if isinstance(start, Trigger) else ""
    if isinstance(start, Trigger) and start.is_at_a_file:  # `what` names the site
        trigger = f" (its visit {start.count} of that site)"
        return f"{clip(one.what, 200)}{trigger}, {end}"
    links = one.fault.links if isinstance(one.fault, LinksFault) and not one.leader else ()
    return f"{with_links(clip(one.what, 120) or _word(one), links)}, {end}{trigger}"
