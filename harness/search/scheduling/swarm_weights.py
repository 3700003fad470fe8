"""Says how a timed sweep divides its time among the bundled swarms.

A *swarm* is a campaign that draws other faults for each seed.  Which swarm finds the most bugs depends on the subject,
so each gets a weight, and the scheduler gives it time in proportion.  The default weight is 1.  A bundled swarm is
recognised by the kind of fault that it is built on:

    liar          a Byzantine node changes its messages, and signs them
    twins         a Byzantine node runs twice, with one identity
    ambush        faults that react to messages, such as cutting off a new leader
    scenes        many short faults, each at a random moment after an event
    crash points  kills a node just before or after a file operation
    lag           lets one node fall so far behind that it needs a snapshot
"""

from __future__ import annotations

from faults.kinds import FaultSpec
from faults.kinds.ambush import AmbushSpec
from faults.kinds.crash_points import CrashPointsSpec
from faults.kinds.lag import LagSpec
from faults.kinds.liar import LiarSpec
from faults.kinds.scenes import ScenesSpec
from faults.kinds.twins import TwinsSpec
from harness.search.scheduling.partial_fault_seeds import PartialFaultSeeds
from harness.search.work import CampaignProgress
from harness.subjects.subject import Subject

DEFAULT_WEIGHT = 1.0
LOW_WEIGHT = 0.3
"""For a swarm whose seeds differ little, or that gains little from further runs."""
LIAR_WEIGHT = 4.0
"""For the swarm whose Byzantine node forges messages.  Twins can make only some of its attacks, and get the default."""
BYZANTINE_AMBUSH_WEIGHT = 2.0
"""For an ambush with Byzantine nodes, which attacks view changes."""
AMBUSH_WEIGHT = 3.5
"""For an ambush on a consensus subject in Python.  The bugs that an ambush finds need hundreds of leader changes.  Such
a subject makes a hundred each second.  A server makes only a few, and so gets LOW_WEIGHT."""
SCENES_WEIGHT = 3.0
"""For scenes on a server or a consensus subject that has an adapter (the user's client code).  Such a subject gets few
runs, and its bugs show only with rare timings."""
PARTIAL_FAULTS_WEIGHT = 1.5
"""For the campaign `partial-faults`, which works through a list of faults of single links and nodes."""
PARTIAL_FAULTS_WEIGHT_WITH_ROLES = 12.0
"""For `partial-faults` on a subject with several roles.  The other swarms are made for clusters of equal nodes."""
SLOW_SUBJECT_FACTOR = 0.4
"""Lowers the weight of `partial-faults` for a server or the reference mesh, which have too few runs to spare."""
LATER_PASS_FACTOR = 0.5
"""Lowers the weight of `partial-faults` once all its cases have run.  A later pass only varies durations and loads."""


def weight_of(progress: CampaignProgress) -> float:
    """Return the campaign's weight.  Any campaign other than a bundled swarm has the default."""
    campaign, subject = progress.campaign, progress.where.subject
    if not (campaign.is_swarm and campaign.is_bundled):
        return DEFAULT_WEIGHT
    if progress.partial_fault_seeds is not None:
        return _weight_of_partial_faults(progress.partial_fault_seeds, subject)
    if campaign.fit.only == "single-node":
        return LOW_WEIGHT
    fault_types = {type(spec) for spec in campaign.faults}
    if any(map(_forges_messages, campaign.faults)):
        return LIAR_WEIGHT if LiarSpec in fault_types else BYZANTINE_AMBUSH_WEIGHT
    if is_reference_mesh(subject) and fault_types & {ScenesSpec, TwinsSpec}:  # neither swarm makes stable writes
        return LOW_WEIGHT
    if ScenesSpec in fault_types:
        is_consensus_or_server = subject.needs_majority or not subject.kind.in_python
        return SCENES_WEIGHT if subject.kind.has_adapter and is_consensus_or_server else DEFAULT_WEIGHT
    if CrashPointsSpec in fault_types:
        # Without an adapter, the subject writes only a journal, so there is just one place at which to crash.
        return DEFAULT_WEIGHT if subject.kind.has_adapter else LOW_WEIGHT
    if AmbushSpec in fault_types and campaign.fit.only == "majority":
        if not subject.kind.in_python:
            return LOW_WEIGHT
        return DEFAULT_WEIGHT if _has_several_roles(subject) else AMBUSH_WEIGHT  # an ambush hits only the first role
    return LOW_WEIGHT if fault_types & {AmbushSpec, LagSpec} else DEFAULT_WEIGHT


def has_byzantine_node(progress: CampaignProgress) -> bool:
    """Return whether this is a bundled campaign with a Byzantine node."""
    campaign = progress.campaign
    if not campaign.is_bundled:
        return False
    return any(_forges_messages(spec) or isinstance(spec, TwinsSpec) for spec in campaign.faults)


def is_reference_mesh(subject: Subject) -> bool:
    return subject.kind.budgets  # no other kind of subject has this flag


def _weight_of_partial_faults(seeds: PartialFaultSeeds, subject: Subject) -> float:
    weight = PARTIAL_FAULTS_WEIGHT_WITH_ROLES if _has_several_roles(subject) else PARTIAL_FAULTS_WEIGHT
    if not subject.kind.in_python or is_reference_mesh(subject):
        weight *= SLOW_SUBJECT_FACTOR
    if seeds.completed_passes:
        weight *= LATER_PASS_FACTOR
    return weight


def _forges_messages(spec: FaultSpec) -> bool:
    return isinstance(spec, LiarSpec) or (isinstance(spec, AmbushSpec) and spec.liars > 0)


def _has_several_roles(subject: Subject) -> bool:
    return len(subject.layout) > 1
