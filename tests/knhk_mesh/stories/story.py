"""The steps of a story: all that the manual lets a program or an operator do.  Each call is judged when it returns.

A call goes on in the background if it takes longer than its `wait_s`, so calls overlap with later steps.  `look` reads
each running node.  So the story knows which writes each folder has at least, and `model` judges the values.
"""

import asyncio
import shutil
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import product

import knhk_mesh
from tests.embedded import SECRET
from tests.knhk_mesh.stories.model import OBJECTS, WRITES, Damage, Epoch, StableWrites, Values
from tests.knhk_mesh.stories.simulation import MILLISECOND, SECOND, Simulation

LONG_S = 5.5
"""Longer than each time limit of the mesh."""
SETTLE_S = 30
CALM_NS = 2 * SECOND


@dataclass(eq=False)
class Folder:
    """A node's data folder.  `has` are the writes that it must have, and `own` those that it has acknowledged."""

    id: str
    has: set[int] = field(default_factory=set)
    own: set[int] = field(default_factory=set)
    healthy_in: int = 0
    """The last epoch in which it was seen as a healthy voter."""
    first_epoch: int | None = None
    """The epoch of its first start.  It is 0 for a start without voters."""

    def copy(self):
        return replace(self, has=set(self.has), own=set(self.own))


class Node:
    """One machine.  `mesh` is None while its node is stopped.  `copies` has a backup from each stop."""

    def __init__(self, machine, path, seeds):
        self.machine = machine
        self.number = machine.number
        self.path = path
        self.seeds = seeds
        self.folder = Folder(knhk_mesh.node_id(path))
        self.copies = []
        self.mesh = None
        self.epoch = self.last_voter_epoch = 0
        self.secret = SECRET
        self.open_waits = 0
        self.has_left = False
        self.changed_at = self.clock_set_at = -1
        self.judged = None
        self.watched = {}


class Story:
    """`seeds` has the numbers of the seeds of each node, and `voters` those of the first voters.  No node runs yet."""

    def __init__(self, seeds, voters=(), seed=0):
        self.simulation = simulation = Simulation(len(seeds), seed)
        self.nodes = [
            Node(machine, simulation.folder / str(machine.number), [simulation.machines[at].address for at in own])
            for machine, own in zip(simulation.machines, seeds, strict=True)
        ]
        self.values = Values()
        self.stable = StableWrites([Epoch(1, self._ids(voters))])
        self.disturbed_until = -CALM_NS
        self.secret = SECRET
        self.calls = []

    def _ids(self, numbers):
        return tuple(self.nodes[number].folder.id for number in numbers)

    @property
    def running(self):
        return [node for node in self.nodes if node.mesh is not None]

    @property
    def epoch(self):
        return self.stable.epochs[-1]

    def sleep(self, seconds):
        self.simulation.run(seconds)

    def _call(self, coroutine, wait_s):
        task = self.simulation.loop.create_task(coroutine)
        self.calls.append(task)
        self.simulation.run(wait_s, until=task)
        self._raise_failures()
        return task.result() if task.done() else None

    def _raise_failures(self):
        ended = [task for task in self.calls if task.done()]
        self.calls = [task for task in self.calls if not task.done()]
        for error in [task.exception() for task in ended]:
            if error is not None:
                raise error

    # The operator

    def start(self, number, folder="same", move=False):
        """Start or restart a node, with the present voters and secret.  Returns False if it refuses the voters.

        `folder` is "same", "empty", "without journal", "last copy" or "first copy".  With `move` it gets a new address.
        """
        node = self.nodes[number]
        self.stop(number)
        if folder != "same":
            self._replace_folder(node, folder)
        if move:
            node.machine.move()
        votes = node.folder.id in self.epoch.voters
        mesh = knhk_mesh.Mesh(
            listen=node.machine.address,
            seeds=node.seeds,
            data=node.path,
            secret=self.secret,
            voters=self.epoch.voters if votes else (),
            epoch=self.epoch.number if votes else 1,
        )
        try:
            self.simulation.start(node.machine, mesh)
        except knhk_mesh.ConfigError as error:
            assert "voters" in str(error) and self.epoch.number > 1
            return False
        node.mesh, node.secret, node.epoch = mesh, self.secret, self.epoch.number if votes else 0
        node.last_voter_epoch = max(node.last_voter_epoch, node.epoch)
        if node.folder.first_epoch is None:
            node.folder.first_epoch = node.epoch
        node.has_left, node.changed_at, node.judged, node.watched = False, self.simulation.now, None, {}
        return True

    def stop(self, number, kill=False):
        node = self.nodes[number]
        if node.mesh is None:
            return
        mesh, node.mesh = node.mesh, None
        node.changed_at = began = self.simulation.now
        if kill:
            node.machine.kill()
            with suppress(knhk_mesh.StorageError):
                self.simulation.finish(mesh.stop())
        else:
            self.simulation.finish(mesh.stop())
            assert self.simulation.now - began < 5.1 * SECOND, "a stop takes at most 5 s"
        self.sleep(0.001)
        node.changed_at = self.simulation.now
        if not kill and WRITES in node.watched:
            assert node.folder.has <= set(node.watched[WRITES]), "a watcher gets the last value before the stop"
        self.back_up(number)

    def back_up(self, number):
        """Between two steps, the folder of a running node is as after a kill."""
        node = self.nodes[number]
        path = node.path.with_name(f"{number}-copy{len(node.copies)}")
        node.copies.append((shutil.copytree(node.path, path), node.folder.copy()))

    def _replace_folder(self, node, kind):
        former = node.folder
        if kind == "empty":
            shutil.rmtree(node.path)
            node.folder = Folder(knhk_mesh.node_id(node.path))
        elif kind == "without journal":
            for file in node.path.glob("journal.sqlite*"):
                file.unlink()
            node.folder = Folder(former.id)
        elif node.copies:
            path, folder = node.copies[0 if kind == "first copy" else max(0, len(node.copies) - 2)]
            shutil.rmtree(node.path)
            shutil.copytree(path, node.path)
            node.folder = folder.copy()
            self.stable.damaged[folder.id] = Damage(node.last_voter_epoch, is_restored=True)
        if node.folder.id != former.id or node.folder.first_epoch is None:
            self.stable.damaged[former.id] = Damage(node.last_voter_epoch, is_restored=False)
        self._review_promise()

    def new_epoch(self, voters, step=1):
        """Choose the next voters.  Each node gets them at its next start."""
        self.stable.epochs.append(Epoch(self.epoch.number + step, self._ids(voters)))
        self._review_promise()

    def new_secret(self):
        """Each node gets it at its next start."""
        self.secret += "0"

    def _review_promise(self):
        folders = [node.folder for node in self.nodes if node.folder.id in self.epoch.voters]
        if self.epoch.number > 1 and all(folder.first_epoch == 0 and not folder.healthy_in for folder in folders):
            self.stable.give_up(float("inf"))  # the operator has given up the former voters, which may still run
        elif not self.stable.survive():
            self.stable.give_up(len(self.values.writes))

    def set_clock(self, number, offset_s):
        node = self.nodes[number]
        node.machine.clock_offset_ns = offset_s * SECOND
        node.clock_set_at = self.simulation.now
        self.sleep(0.001)

    def slow_disk(self, number, sync_ms):
        self.nodes[number].machine.sync_ns = sync_ms * MILLISECOND
        self.disturbed_until = float("inf")

    def slow_links(self, side, latency_ms):
        for edge in self._edges(side):
            self.simulation.delay(edge, latency_ms)

    def partition(self, side):
        for edge in self._edges(side):
            self.simulation.cut(edge)

    def _edges(self, side):
        self.disturbed_until = float("inf")
        return [edge for edge in self.simulation.links if (edge[0] in side) != (edge[1] in side)]

    def heal(self):
        self.simulation.heal()
        for node in self.nodes:
            node.machine.sync_ns = MILLISECOND
        self.disturbed_until = min(self.disturbed_until, self.simulation.now)

    # Writes and reads

    def write(self, number, changes=(), stable=False, wait_s=LONG_S):
        """Returns whether the write was acknowledged in that time."""
        return self._call(self._write(self.nodes[number], changes, stable), wait_s)

    async def _write(self, node, changes, stable):
        mesh, folder, began = node.mesh, node.folder, self.simulation.now
        must_see = self._promised() if stable else set()
        write = self.values.begin(changes, folder.has)
        earliest_ns = node.machine.wall_ns()
        try:
            await mesh.write_batch(write.batch(), stable=stable)
        except knhk_mesh.Refused:
            write.is_refused = True
            return False
        except knhk_mesh.OutcomeUnknown:
            return False
        assert not node.has_left, "a node that has left refuses writes"
        write.has_seen |= must_see & self._promised()
        if node.clock_set_at < began:
            write.earliest_ns, write.latest_ns = earliest_ns, node.machine.wall_ns()
        folder.has.add(write.number)
        folder.own.add(write.number)
        if stable:
            self.stable.add(write)
        write.may_have_seen = await self._read(mesh, folder)
        return True

    def _promised(self):
        return set(self.stable.returned)

    def quorum_read(self, number, wait_s=LONG_S):
        """Returns whether the read was answered in that time."""
        return self._call(self._quorum_read(self.nodes[number].mesh), wait_s)

    async def _quorum_read(self, mesh):
        before = self._promised()
        try:
            shown = await mesh.read(*WRITES, quorum=True)
        except knhk_mesh.Refused:
            return False
        missing = (before & self._promised()).difference(shown)
        assert not missing, f"a quorum read lacks the stable writes {sorted(missing)}"
        return True

    async def _read(self, mesh, folder):
        """Return the writes that a node has, or None if it has stopped."""
        had = set(folder.has)
        try:
            shown = frozenset(await mesh.read(*WRITES))
        except knhk_mesh.NotRunning:
            return None
        assert had <= shown, f"a node lacks the writes {sorted(had - shown)}, which it must have"
        folder.has |= shown
        return shown

    def look(self):
        """Read each running node, and judge its values."""
        self.simulation.finish(self._look())
        self._raise_failures()
        voters = [node.folder for node in self.nodes if node.folder.id in self.epoch.voters]
        if sum(folder.healthy_in == self.epoch.number for folder in voters) == len(self.epoch.voters):
            del self.stable.epochs[:-1]
        voting = [peer.votes for node in self.running if node.epoch == self.epoch.number for peer in node.mesh.peers()]
        if sum(voting) == len(self.epoch.voters) * (len(self.epoch.voters) - 1):
            self.stable.acquainted.add(self.epoch)

    async def _look(self):
        for node in self.running:
            mesh, folder = node.mesh, node.folder
            shown = await self._read(mesh, folder)
            if shown != node.judged:
                *values, afterwards = await asyncio.gather(*(mesh.read(*name) for name in (*OBJECTS, WRITES)))
                if shown == frozenset(afterwards):
                    self.values.check(shown, dict(zip(OBJECTS, values, strict=True)))
                    node.judged = shown
            if node.epoch and mesh.partition().state == "healthy" and mesh.voting() != "enrolling":
                self._note_healthy(node)

    def _note_healthy(self, node):
        """The next epoch repairs a voter."""
        node.folder.healthy_in = node.epoch
        damage = self.stable.damaged.get(node.folder.id)
        if damage is not None and damage.epoch < node.epoch:
            del self.stable.damaged[node.folder.id]

    def watch(self, number, name):
        node = self.nodes[number]
        if name not in node.watched:
            self._call(_follow(node.mesh, name, node.watched), 0.001)

    # Waits

    def catch_up(self, number, wait_s=LONG_S):
        self._call(self._catch_up(self.nodes[number]), wait_s)

    async def _catch_up(self, node):
        mesh, folder, began = node.mesh, node.folder, self.simulation.now
        had = {other.folder: set(other.folder.has) for other in self.nodes}
        for other in await self._wait(node, mesh.wait_until_caught_up, began):
            if other.folder in had:
                folder.has |= had[other.folder]
        await self._read(mesh, folder)

    def replicate(self, number, wait_s=LONG_S):
        self._call(self._replicate(self.nodes[number]), wait_s)

    async def _replicate(self, node):
        written, folders = set(node.folder.own), [other.folder for other in self.nodes]
        for other in await self._wait(node, node.mesh.wait_until_replicated, self.simulation.now):
            if other.folder in folders:
                other.folder.has |= written
                if other.mesh is not None:
                    await self._read(other.mesh, other.folder)

    async def _wait(self, node, wait, began):
        """Call `wait`.  Return the nodes that it claims to have waited for."""
        mesh, members = node.mesh, self._members_beside(node)
        node.open_waits += 1
        try:
            skipped = await wait()
            counted = {peer.id for peer in mesh.peers()}.difference(skipped)
        except knhk_mesh.Refused:
            return []
        finally:
            node.open_waits -= 1
        others = [other for other in self.nodes if other is not node]
        could_answer = [other for other in others if other.changed_at >= began or _is_member(other)]
        assert could_answer, "a wait reports success, and no other node has run"
        assert counted or not self._nothing_changed(began), "a wait reports success, and no peer has confirmed it"
        if self._nothing_changed(began) and self.disturbed_until + CALM_NS < began:
            counted |= {member.folder.id for member in members}.difference(skipped)
        return [other for other in others if other.folder.id in counted]

    def _members_beside(self, node):
        """The nodes that have run for a while, and have a peer at the address of `node`.  So they dial it."""
        settled = [other for other in self.running if other.changed_at + CALM_NS < self.simulation.now]
        others = [other for other in settled if _dials(other, node) and node.machine.address in other.seeds]
        return [other for other in others if any(peer.address == node.machine.address for peer in other.mesh.peers())]

    def _nothing_changed(self, since):
        return all(node.changed_at < since for node in self.nodes)

    def leave(self, number, wait_s=LONG_S):
        self._call(self._leave(self.nodes[number]), wait_s)

    async def _leave(self, node):
        mesh, had, began = node.mesh, set(node.folder.has), self.simulation.now
        if node.has_left:
            return
        try:
            await mesh.leave()
        except knhk_mesh.Refused:
            return
        if node.mesh is mesh:
            node.has_left, node.changed_at = True, self.simulation.now
        others = [other for other in self.nodes if other is not node and not other.has_left]
        may_hold = any(other.changed_at >= began for other in others)  # it may have stopped with them
        for other_mesh, folder in [(other.mesh, other.folder) for other in others if other.mesh]:
            shown = await self._read(other_mesh, folder)
            may_hold |= shown is None or had <= shown
        assert may_hold or not had, f"node {node.number} has left, and no node that stays has all of {sorted(had)}"

    # The end

    def settle(self):
        """End all faults, and start each node that has not left.  Nodes that know each other must become equal."""
        self.heal()
        for node in self.nodes:
            if not node.has_left and (node.mesh is None or node.secret != self.secret):
                self.start(node.number)
        give_up = self.simulation.now + SETTLE_S * SECOND
        self.look()
        while problem := self._unsettled():
            assert self.simulation.now < give_up, problem
            self.sleep(0.2)
            self.look()

    def _unsettled(self):
        for node, other in product(self.running, self.running):
            if node.judged != other.judged and _dials(node, other):
                return f"node {node.number} does not converge with node {other.number}, which it dials"
        for node in self.running:
            peers = node.mesh.peers()
            is_alone = not peers and set(node.seeds) <= {node.machine.address}
            if node.open_waits and (is_alone or any(peer.live for peer in peers)):
                return f"a wait on node {node.number} hangs"
            for name, value in node.watched.items():
                if self.simulation.finish(node.mesh.read(*name)) != value:
                    return f"a watcher of {name[0]} on node {node.number} misses the last change"
        return None

    def close(self):
        """End all tasks and close all files, also after a failure."""
        for node in self.running:
            if node.machine.journal is not None:
                node.machine.kill()
            with suppress(Exception):
                self.simulation.finish(node.mesh.stop())
        for task in self.calls:
            task.cancel()
            task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        with suppress(Exception):
            self.sleep(0.001)
        self.simulation.close()


def _is_member(node):
    return node.mesh is not None and not node.has_left


def _dials(node, other):
    """Whether both are members of one mesh, and `node` has the address of `other`."""
    if not _is_member(node) or not _is_member(other) or node.secret != other.secret:
        return False
    peers = [(peer.id, peer.address) for peer in node.mesh.peers()]
    return other.machine.address in node.seeds or (other.folder.id, other.machine.address) in peers


async def _follow(mesh, name, watched):
    with suppress(knhk_mesh.NotRunning):  # after a kill
        async for value in mesh.watch(*name):
            assert name not in watched or watched[name] != value, "a watcher yields only new values"
            watched[name] = value
