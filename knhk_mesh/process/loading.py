"""Makes a node from its journal.  That takes seconds for a long journal, so `Mesh` lets a thread do it."""

from __future__ import annotations

import time
from functools import partial
from random import Random, SystemRandom
from typing import NamedTuple

from knhk_mesh.errors import ConfigError, RosterRefused, StorageError
from knhk_mesh.formats.commits import open_commit
from knhk_mesh.identity import Signer
from knhk_mesh.node import Node
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.process.storage import Storage
from knhk_mesh.settings import Settings
from knhk_mesh.telemetry.tally import Tally


class Loaded(NamedTuple):
    """A node that has not started, its open journal, its key and its random source."""

    node: Node
    storage: Storage
    signer: Signer
    random: Random


def load_node(settings: Settings, tally: Tally) -> Loaded:
    """Open the journal and replay it.  Raises StorageError and RosterRefused; the journal is then closed."""
    signer = Signer(settings.seed)
    storage = Storage(settings.data, agent=signer.agent_id, network=settings.config.network)
    if storage.suspicion is not None:
        message = "%s: may have lost writes: %s; it gets back those that its peers have"
        LOGGER.warning(message, node_name(signer.agent_id), storage.suspicion)
    random = Random(SystemRandom().getrandbits(256))
    try:
        node = Node(
            settings.config,
            signer,
            random=random,
            ticks=time.perf_counter_ns,
            phases=tally.phases,
            opener=partial(open_commit, verify=tally.verify),
            records=storage.each_record(),
            records_are_intact=storage.has_checksums,
            reports_again=bool(settings.control),  # only the control API passes events on
        )
    except RosterRefused as error:
        storage.close()
        raise RosterRefused(f"{settings.data}: {error}") from None
    except ConfigError as error:  # the journal has records that this node cannot have written
        storage.close()
        raise StorageError(f"{storage.path}: {error}") from None
    except BaseException:
        storage.close()
        raise
    return Loaded(node, storage, signer, random)
