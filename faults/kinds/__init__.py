"""The fault kinds, one module each.  This registry is the only list of them.

A new kind needs its module, with a row for each capability (`faults.capability`), and its line in KINDS.  A backend
has the kind as soon as its table has a handler for it: `harness/backends/simulator/faults.py`,
`harness/backends/real/handlers.py`, and for unmodified servers `harness/backends/namespaces/handlers.py`.

kind.py has the base classes, and lost_reply.py is a short example.  `make reference` asks each backend for its
capabilities, and writes the tables of the manual (docs/fault_tables.py).

Two kinds may surprise:

- A `burst` is a fault, but its requests are operations of the plan.  So pages and the shrinker treat it as any fault,
  while clients and checkers treat it as any load.
- A scene of `twins` (twin_scenes.py) has a start and no length, so deleting one scene moves no other.  The history
  marks the links of this fault as `intermittent`, so that no checker takes them for surely cut or surely open.
"""

from __future__ import annotations

from functools import reduce
from operator import or_
from typing import TYPE_CHECKING, Any, NamedTuple

from faults.capability import Capability
from faults.kinds import (
    ambush,
    burst,
    byzantine,
    client_toxic,
    crash_points,
    custom,
    cut,
    dead_connection,
    disconnect,
    disk,
    dns,
    failover,
    http_error,
    join,
    kill,
    lag,
    leave,
    liar,
    lie,
    link,
    lost_reply,
    member,
    new_address,
    old_messages,
    operator,
    pause,
    pause_holder,
    reset,
    restart,
    restore,
    scenes,
    signer,
    skew,
    slow_disk,
    small_frames,
    stranger,
    toxic,
    twins,
    upgrade,
    wrong_key,
)
from faults.kinds.kind import BaseFault, BaseSpec


class Kind(NamedTuple):
    """One fault kind: the table in a campaign, the fault in a plan, and the pytest marker of campaigns that use it."""

    spec: type[BaseSpec]
    fault: type[BaseFault]
    marker: str


KINDS = {
    "cut": Kind(cut.CutSpec, cut.Cut, "network"),
    "link": Kind(link.LinkSpec, link.Link, "network"),
    "pause": Kind(pause.PauseSpec, pause.Pause, "crashes"),
    "pause-holder": Kind(pause_holder.PauseHolderSpec, pause_holder.PauseHolder, "crashes"),
    "kill": Kind(kill.KillSpec, kill.Kill, "crashes"),
    "crash-points": Kind(crash_points.CrashPointsSpec, crash_points.CrashPoints, "crashes"),
    "disconnect": Kind(disconnect.DisconnectSpec, disconnect.Disconnect, "network"),
    "skew": Kind(skew.SkewSpec, skew.Skew, "clocks"),
    "byzantine": Kind(byzantine.ByzantineSpec, byzantine.Byzantine, "byzantine"),
    "liar": Kind(liar.LiarSpec, liar.Liar, "byzantine"),
    "lie": Kind(lie.LieSpec, lie.Lie, "byzantine"),
    "twins": Kind(twins.TwinsSpec, twins.Twins, "byzantine"),
    "wrong-key": Kind(wrong_key.WrongKeySpec, wrong_key.WrongKey, "byzantine"),
    "signer": Kind(signer.SignerSpec, signer.Signer, "byzantine"),
    "join": Kind(join.JoinSpec, join.Join, "crashes"),
    "leave": Kind(leave.LeaveSpec, leave.Leave, "crashes"),
    "lag": Kind(lag.LagSpec, lag.Lag, "network"),
    "failover": Kind(failover.FailoverSpec, failover.Failover, "crashes"),
    "member": Kind(member.MemberSpec, member.Member, "crashes"),
    "operator": Kind(operator.OperatorSpec, operator.Operator, "crashes"),
    "restart": Kind(restart.RestartSpec, restart.Restart, "crashes"),
    "restore": Kind(restore.RestoreSpec, restore.Restore, "crashes"),
    "upgrade": Kind(upgrade.UpgradeSpec, upgrade.Upgrade, "crashes"),
    "disk": Kind(disk.DiskSpec, disk.Disk, "crashes"),
    "slow-disk": Kind(slow_disk.SlowDiskSpec, slow_disk.SlowDisk, "crashes"),
    "stranger": Kind(stranger.StrangerSpec, stranger.Stranger, "network"),
    "small-frames": Kind(small_frames.SmallFramesSpec, small_frames.SmallFrames, "network"),
    "ambush": Kind(ambush.AmbushSpec, ambush.Ambush, "network"),
    "scenes": Kind(scenes.ScenesSpec, scenes.Scenes, "crashes"),
    "old-messages": Kind(old_messages.OldMessagesSpec, old_messages.OldMessages, "network"),
    "burst": Kind(burst.BurstSpec, burst.Burst, "network"),
    "toxic": Kind(toxic.ToxicSpec, toxic.PortToxic, "network"),
    "client-toxic": Kind(client_toxic.ClientToxicSpec, client_toxic.ClientToxic, "network"),
    "reset": Kind(reset.ResetSpec, reset.Reset, "network"),
    "dead-connection": Kind(dead_connection.DeadConnectionSpec, dead_connection.DeadConnection, "network"),
    "lost-reply": Kind(lost_reply.LostReplySpec, lost_reply.LostReply, "network"),
    "http-error": Kind(http_error.HttpErrorSpec, http_error.HttpError, "network"),
    "dns": Kind(dns.DnsSpec, dns.Dns, "network"),
    "new-address": Kind(new_address.NewAddressSpec, new_address.NewAddress, "crashes"),
}
"""The fault kinds by their name in a campaign, `fault = "..."`."""
ALIASES = {"partition": "cut"}
TRIGGER = Capability("trigger", shown="trigger", role_word="", needs=(), written="a trigger, by `after`")
"""Any kind of fault can wait for a trigger."""
ROWS = {TRIGGER.name: TRIGGER} | {row.name: row for kind in KINDS.values() for row in kind.fault.rows}
TOLERANCES = {row.claim.word: row.claim for row in ROWS.values() if row.claim}

if TYPE_CHECKING:
    FaultSpec = BaseSpec
    Fault = BaseFault
else:  # msgspec chooses the struct of a union by its tag
    FaultSpec = reduce(or_, (kind.spec for kind in KINDS.values())) | custom.CustomSpec
    Fault = reduce(or_, (kind.fault for kind in KINDS.values())) | custom.Custom


def kind_of(one: BaseFault | BaseSpec) -> str:
    """The name of the fault's kind, a key of KINDS or "custom"."""
    return str(one.__struct_config__.tag)


def acts_like(fault: BaseFault | BaseSpec) -> str:
    """The name under which `checkers.effects` has the fault's effects."""
    name = kind_of(fault)
    if name not in KINDS:
        return name
    return KINDS[name].fault.acts_like or name


def row_of(capability: str) -> Capability:
    """Raises KeyError."""
    if capability.startswith(f"{byzantine.BYZANTINE.name}-"):
        return byzantine.BYZANTINE
    return ROWS[capability]


def fault_table(table: Any) -> Any:
    """Return a `[[faults]]` table as FaultSpec reads it: no alias, and the fields of a user's fault apart."""
    name = table.get("fault") if isinstance(table, dict) else None
    if not isinstance(name, str):
        return table
    if ":" not in name:
        return {**table, "fault": ALIASES.get(name, name)}
    common = {key: value for key, value in table.items() if key in BaseSpec.__struct_fields__}
    fields = {key: value for key, value in table.items() if key not in common and key != "fault"}
    return {**common, "fault": "custom", "name": name, "fields": fields}
