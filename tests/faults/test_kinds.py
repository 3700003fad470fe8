"""The fault kinds: values that cannot be are refused when a fault is made or read, and each names what it needs."""

from collections.abc import Callable

import msgspec
import pytest

from checkers.effects import EFFECTS
from checkers.evidence import wipes
from faults.capability import Need
from faults.kinds import KINDS, Fault, row_of
from faults.kinds.byzantine import Byzantine
from faults.kinds.cut import Cut
from faults.kinds.kill import DAMAGES, Kill
from faults.kinds.link import DELAY_MS_MAX, Link
from faults.kinds.lost_reply import LostReply
from faults.kinds.pause import Pause
from faults.kinds.reactive import ReactiveFault
from faults.kinds.reset import Reset
from faults.kinds.skew import PERIOD_MS_MAX, PERIOD_MS_MIN, SKEW_MS_MAX, Skew
from faults.planned import At, PlannedFault, Trigger, all_capabilities, capabilities_needed
from faults.roles import WORDS
from harness.backends.namespaces.handlers import HANDLERS as SERVERS
from harness.backends.real.handlers import HANDLERS as REAL
from harness.backends.simulator.faults import HANDLERS as SIMULATED
from harness.run.reactive import ACTORS

LINKS = ((0, 1), (1, 0))


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Cut(links=()), "links: at least one"),
        (lambda: Cut(links=((0, -1),)), "links: nodes are numbered from 0"),
        (lambda: Cut(links=((2, 2),)), "links: a node has no link to itself"),
        (lambda: Cut(links=((0, 1), (0, 1))), "links: each at most once"),
        (lambda: Link(links=LINKS, latency_ms=-1), "latency_ms: "),
        (lambda: Link(links=LINKS, latency_ms=float("inf")), "latency_ms: "),
        (lambda: Link(links=LINKS, latency_ms=DELAY_MS_MAX + 1), "latency_ms: "),
        (lambda: Link(links=LINKS, jitter_ms=float("nan")), "jitter_ms: "),
        (lambda: Link(links=LINKS, jitter_ms=DELAY_MS_MAX + 1), "jitter_ms: "),
        (lambda: Link(links=LINKS, loss=1.01), "loss: a probability"),
        (lambda: Link(links=LINKS, duplicate=-0.1), "duplicate: a probability"),
        (lambda: Link(links=LINKS, reorder=2), "reorder: a probability"),
        (lambda: Link(links=LINKS, corrupt=float("nan")), "corrupt: a probability"),
        (lambda: Link(links=LINKS, rate_kb_s=-5), "rate_kb_s: "),
        (lambda: Link(links=LINKS, rate_kb_s=1e9), "rate_kb_s: "),
        (lambda: Link(links=LINKS, rate_kb_s=1e-305), "rate_kb_s: "),
        (lambda: Reset(links=LINKS, every=0), "every: not in 1 .. "),
        (lambda: LostReply(nodes=(0,), every=-1), "every: not in 1 .. "),
        (lambda: Pause(nodes=()), "nodes: at least one"),
        (lambda: Kill(nodes=(-1,)), "nodes: are numbered from 0"),
        (lambda: Kill(nodes=(1, 1)), "nodes: each at most once"),
        (lambda: Skew(nodes=(0,)), "offset_ms: not 0"),
        (lambda: Skew(nodes=(0,), offset_ms=float("inf")), "offset_ms: "),
        (lambda: Skew(nodes=(0,), offset_ms=-2 * SKEW_MS_MAX), "offset_ms: "),
        (lambda: Skew(nodes=(0,), offset_ms=5, period_ms=5), "period_ms: only a strobe has one"),
        (lambda: Skew(nodes=(0,), mode="strobe", offset_ms=5), "period_ms: of a strobe"),
        (lambda: Skew(nodes=(0,), mode="strobe", offset_ms=5, period_ms=1e-9), "period_ms: of a strobe"),
        (lambda: Skew(nodes=(0,), mode="strobe", offset_ms=5, period_ms=float("inf")), "period_ms: of a strobe"),
        (lambda: Byzantine(nodes=(0,), strategy=""), "strategy: has a name"),
        (lambda: At(-1), "at_ns: not negative"),
        (lambda: Trigger("send", -1, 1), "node: nodes are numbered from 0"),
        (lambda: Trigger("send", 0, 0), "count: at least 1"),
        (lambda: PlannedFault(id="", fault=Pause(nodes=(0,)), start=At(0)), "id: has a name"),
        (lambda: PlannedFault(id="a", fault=Pause(nodes=(0,)), start=At(0), duration_ns=0), "duration_ns: above 0"),
    ],
)
def test_what_cannot_be_is_refused_in_one_line(make: Callable[[], object], message: str) -> None:
    with pytest.raises(ValueError) as caught:
        make()
    assert str(caught.value).startswith(message)
    assert "\n" not in str(caught.value)


def test_the_bounds_themselves_are_allowed() -> None:
    Link(links=LINKS, latency_ms=DELAY_MS_MAX, jitter_ms=DELAY_MS_MAX, loss=1, duplicate=1, reorder=1, corrupt=1)
    Skew(nodes=(0,), offset_ms=-SKEW_MS_MAX)
    for period_ms in (PERIOD_MS_MIN, PERIOD_MS_MAX):
        Skew(nodes=(0,), mode="strobe", offset_ms=SKEW_MS_MAX, period_ms=period_ms)


FAULTS: list[tuple[Fault, tuple[str, ...]]] = [
    (Cut(links=LINKS), ("cut",)),
    (Link(links=LINKS, latency_ms=1, rate_kb_s=2), ("latency", "rate")),
    (
        Link(links=LINKS, jitter_ms=1, loss=0.1, duplicate=0.1, reorder=0.1, corrupt=0.1),
        ("corrupt", "duplicate", "jitter", "loss", "reorder"),
    ),
    (Reset(links=LINKS), ("reset",)),
    (LostReply(nodes=(1,), every=2), ("lost-reply",)),
    (Pause(nodes=(1,)), ("pause",)),
    (Pause(nodes=(1,), one_thread=5), ("pause-thread",)),
    (Kill(nodes=(1,)), ("kill-keep",)),
    (Kill(nodes=(1,), disk="lose-unsynced"), ("kill-lose-unsynced",)),
    (Kill(nodes=(1,), disk="torn"), ("kill-torn",)),
    (Kill(nodes=(1,), disk="wipe"), ("kill-wipe",)),
    (Skew(nodes=(1,), offset_ms=-3), ("skew-offset",)),
    (Skew(nodes=(1,), mode="step", offset_ms=3), ("skew-step",)),
    (Skew(nodes=(1,), mode="strobe", offset_ms=3, period_ms=9), ("skew-strobe",)),
    (Byzantine(nodes=(1,), strategy="equivocate"), ("byzantine-equivocate",)),
]


@pytest.mark.parametrize(("fault", "needed"), FAULTS)
def test_a_fault_names_what_a_backend_must_be_able_to_do(fault: Fault, needed: tuple[str, ...]) -> None:
    assert capabilities_needed(PlannedFault(id="f", fault=fault, start=At(0))) == needed
    triggered = PlannedFault(id="f", fault=fault, start=Trigger("persist", 2, 17))
    assert capabilities_needed(triggered) == tuple(sorted([*needed, "trigger"]))


@pytest.mark.parametrize("start", [At(5), Trigger("accept", 0, 3)])
@pytest.mark.parametrize("fault", [fault for fault, _ in FAULTS])
def test_a_planned_fault_survives_json(fault: Fault, start: At | Trigger) -> None:
    planned = PlannedFault(id="f", fault=fault, start=start, duration_ns=7, required=False, what="a line")
    assert msgspec.json.decode(msgspec.json.encode(planned), type=PlannedFault) == planned


@pytest.mark.parametrize(
    ("text", "place"),
    [
        (b'{"fault":"link","links":[[0,1]],"loss":3}', "loss: a probability"),
        (b'{"fault":"link","links":[[0,1]],"delay":3}', "delay"),
        (b'{"fault":"explode","nodes":[0]}', "explode"),
        (b'{"fault":"kill","nodes":[0],"disk":"melt"}', "disk"),
    ],
)
def test_reading_a_fault_checks_it_too(text: bytes, place: str) -> None:
    with pytest.raises(msgspec.ValidationError, match=place):
        msgspec.json.decode(text, type=Fault)


@pytest.mark.parametrize("name", KINDS)
def test_a_kind_has_one_name_and_a_handler_on_each_backend(name: str) -> None:
    kind = KINDS[name]
    assert kind.spec.__struct_config__.tag == kind.fault.__struct_config__.tag == name
    if name in ("operator", "failover", "burst", "signer"):  # the nemesis carries these out itself
        return
    if issubclass(kind.fault, ReactiveFault):  # it acts through other faults
        assert kind.fault in ACTORS
        return
    if name in ("old-messages", "liar", "lie"):  # only the simulator has the messages
        assert kind.fault in SIMULATED
        return
    if name == "wrong-key":  # only real nodes of the node contract get their keys from the harness
        assert kind.fault in REAL
        return
    assert kind.fault in SERVERS
    needs_an_adapter = name == "member" or any(Need.SOCKETS in row.needs for row in kind.fault.rows)
    assert (kind.fault in SIMULATED) == (kind.fault in REAL) or needs_an_adapter
    assert (kind.fault in SIMULATED) == (name != "toxic"), "only servers have named ports"


def test_each_kind_has_its_row_of_effects() -> None:
    assert set(EFFECTS) == {"custom", *(kind.fault.acts_like or name for name, kind in KINDS.items())}


@pytest.mark.parametrize("name", [name for name in all_capabilities() if name != "trigger"])
def test_a_capability_has_a_row_whose_words_a_role_can_list(name: str) -> None:
    row = row_of(name)
    assert {row.role_word, *row.also_allowed_by} <= set(WORDS)


def test_checkers_know_each_damage_to_a_disk() -> None:
    assert wipes.DAMAGES == DAMAGES


@pytest.mark.parametrize(("fault", "needed"), FAULTS)
def test_what_a_fault_needs_can_be_required_by_a_campaign(fault: Fault, needed: tuple[str, ...]) -> None:
    assert set(needed) <= set(fault.capabilities()) <= set(all_capabilities())
