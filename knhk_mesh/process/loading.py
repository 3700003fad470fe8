"""Makes a node from its journal.  Without a checkpoint that takes long, so `Mesh` lets a thread do it."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from random import Random, SystemRandom
from typing import NamedTuple

from knhk_mesh.errors import CheckpointDamaged, ConfigError, RosterRefused, StorageError
from knhk_mesh.formats.commits import open_commit
from knhk_mesh.identity import Signer
from knhk_mesh.node import Node
from knhk_mesh.process.archive import DiskArchive
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.process.storage import Storage
from knhk_mesh.settings import Settings
from knhk_mesh.telemetry.tally import Tally


class Loaded(NamedTuple):
    """A node that has not started, its open journal, its key, its random source and its checkpoints."""

    node: Node
    storage: Storage
    signer: Signer
    random: Random
    archive: DiskArchive | None = None


def load_node(settings: Settings, tally: Tally, *, checkpoints: bool = True) -> Loaded:
    """Open the journal, and replay it from the last checkpoint.  Without `checkpoints`, all stays in memory.

    Raises StorageError and RosterRefused; the files are then closed.
    """
    signer = Signer(settings.seed)
    storage = Storage(settings.data, agent=signer.agent_id, network=settings.config.network)
    if storage.suspicion is not None:
        message = "%s: may have lost writes: %s; it gets back those that its peers have"
        LOGGER.warning(message, node_name(signer.agent_id), storage.suspicion)
    random = Random(SystemRandom().getrandbits(256))
    archive = DiskArchive(storage) if checkpoints else None

    def make_node() -> Node:
        return Node(
            settings.config,
            signer,
            random=random,
            ticks=time.perf_counter_ns,
            phases=tally.phases,
            opener=partial(open_commit, verify=tally.verify),
            records=storage.each_record(),
            records_are_intact=storage.has_checksums,
            reports_again=bool(settings.control),  # only the control API passes events on
            archive=archive,
        )

    with ExitStack() as on_failure:
        on_failure.callback(storage.close)
        if archive is not None:
            on_failure.callback(archive.close)
        try:
            node = _with_rebuild(make_node, archive)
        except RosterRefused as error:
            raise RosterRefused(f"{settings.data}: {error}") from None
        except ConfigError as error:  # the journal has records that this node cannot have written
            raise StorageError(f"{storage.path}: {error}") from None
        on_failure.pop_all()
    return Loaded(node, storage, signer, random, archive)


def _with_rebuild(make_node: Callable[[], Node], archive: DiskArchive | None) -> Node:
    """Call `make_node`, and once more without the checkpoints if they are damaged."""
    try:
        return make_node()
    except CheckpointDamaged as error:
        assert archive is not None
        archive.discard(f"it is damaged ({error})")
    return make_node()
