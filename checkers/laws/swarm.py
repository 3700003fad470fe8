"""Long runs, by swarm testing (Groce and others, ISSTA 2012).

If each step is drawn with the same weights, all long runs look alike: no counter gets large, and no replica stays away
for long.  So each run draws its own weights, and leaves many kinds of move out.  A run is a row of parts:

    a mix    draws each move and its replica from the part's own weights, perhaps during a partition
    a burst  repeats a few fixed moves, a little more often than a round number such as 16, 100 or 256

At the end, all replicas learn everything, and new replicas hear old messages in other orders.

One seed gives one batch.  Most of its work goes to mixes, because a rare order of a few steps needs many tries.  A mix
of a hundred moves has more such orders per step than a short one, in which the replicas are still alike.  A limit,
such as the size of a counter or a window, needs only a few runs with a burst.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from checkers.laws.dice import Dice
from checkers.laws.drawn import STATES_JOINED, hear_all, hear_in_two_orders
from checkers.laws.habit import MANNERS_IN_A_BURST, MANNERS_IN_A_MIX, WEIGHTS_IN_A_BURST, Habit
from checkers.laws.mesh import Member, Mesh
from checkers.laws.moves import Move, Moves, Player, possible_moves
from checkers.laws.search import REPLICAS, STEPS, Search
from checkers.laws.sequential import lone_run, run_with_late_readers
from checkers.laws.sync_moves import possible_sync_moves

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
USUAL_RUNS = 4
"""The mixed runs in a batch with up to twice `steps` moves."""
LONGER_RUNS = 7
"""Those with up to seven times `steps` moves."""
LONE_RUNS = 3
SYNC_CHANCE = 0.5
"""The share of the runs that deliver by the sync protocol, if the type also has another way."""
RUNS_WITH_A_SHORT_BURST = 2
SHORT_BURSTS = (4, 8, 10, 16, 16, 32, 32, 64, 64)
LONG_BURSTS = (100, 128, 256, 256)
LONG_BURST_CHANCE = 0.12
COSTLY_FROM = 64
"""A burst of this length has fewer replicas, and fewer moves."""
HUGE_BURSTS = (512, 1_024)
HUGE_BURST_EVERY = 400
"""Only a search with so many batches has a huge burst, because that can take as long as all other runs of a test."""
FURTHER_REPLICAS = (-1, 0, 0, 0, 1, 2)
FURTHER_REPLICAS_IF_LONGER = (0, 1, 1, 2, 2)


def batch(search: Search, dice: Dice, number: int) -> Iterator[Callable[[], None]]:
    """Yield the runs of the batch with this number, from 1."""
    steps = search.options.steps
    is_limited = steps < STEPS
    for _ in range(USUAL_RUNS):
        moves = steps if is_limited else dice.between(steps // 2, 2 * steps)
        yield partial(_mixed_run, search, dice, moves)
    if is_limited:
        return
    for _ in range(LONE_RUNS):
        yield partial(lone_run, search, dice, dice.between(steps // 4, 2 * steps))
    if search.sends_messages and search.kind.order != "causal":
        yield partial(run_with_late_readers, search, dice)
    for _ in range(LONGER_RUNS):
        yield partial(_mixed_run, search, dice, dice.between(2 * steps, 7 * steps))
    for _ in range(RUNS_WITH_A_SHORT_BURST):
        yield partial(_run_with_burst, search, dice, dice.pick(SHORT_BURSTS))
    if dice.chance(LONG_BURST_CHANCE):
        yield partial(_run_with_burst, search, dice, dice.pick(LONG_BURSTS))
    if number % HUGE_BURST_EVERY == 0:
        yield partial(_run_with_burst, search, dice, dice.pick(HUGE_BURSTS))


def _mixed_run(search: Search, dice: Dice, moves: int) -> None:
    is_usual = moves <= 2 * search.options.steps
    with search.run(_draw_size(search, dice, FURTHER_REPLICAS if is_usual else FURTHER_REPLICAS_IF_LONGER)) as mesh:
        mesh.is_thorough = is_usual and dice.chance(0.1)
        player = _draw_player(search, mesh, dice)
        parts = dice.pick((1, 1, 2, 3))
        for _ in range(parts):
            _mix(search, player, moves // parts)
        _end(player)


def _run_with_burst(search: Search, dice: Dice, round_number: int) -> None:
    size = _draw_size(search, dice, FURTHER_REPLICAS)
    if round_number >= COSTLY_FROM:
        size = min(size, dice.between(2, 3))  # each further replica must hear the whole burst
    with search.run(size) as mesh:
        player = _draw_player(search, mesh, dice)
        _mix(search, player, dice.below(STEPS // 2))
        _burst(search, player, round_number)
        if round_number < COSTLY_FROM and dice.chance(0.3):  # it may undo the first burst, or be concurrent to it
            _mix(search, player, dice.below(4))
            _burst(search, player, round_number)
        _mix(search, player, dice.below(STEPS))
        _end(player)


def _draw_size(search: Search, dice: Dice, further: tuple[int, ...]) -> int:
    replicas = search.options.replicas
    if replicas < REPLICAS:
        return replicas
    return replicas + dice.pick(further)


def _draw_player(search: Search, mesh: Mesh, dice: Dice) -> Player:
    player = Player(mesh, dice, Habit(dice, (1,), MANNERS_IN_A_MIX))
    player.is_causal = dice.chance(0.5)  # a meaning can judge only updates whose replica lacked nothing
    has_other_way = search.sends_messages or mesh.has_state
    if mesh.parts.has_sync and (not has_other_way or dice.chance(SYNC_CHANCE)):
        mesh.members[0].connect(mesh.members[1])  # from this step on, the run delivers only by the sync protocol
    return player


def _moves(search: Search, player: Player) -> Moves:
    if player.mesh.links.are_used:
        return possible_sync_moves(player.mesh.parts)
    return possible_moves(has_messages=search.sends_messages, parts=player.mesh.parts)


def _draw_other_moves(dice: Dice, possible: Moves) -> list[Move]:
    """Return a list to pick from: mostly one way to deliver, up to two further ones, and some disturbances."""
    moves = [dice.pick(possible.deliveries)] * 6
    for _ in range(dice.below(3)):
        moves += [dice.pick(possible.deliveries)] * dice.pick((1, 4))
    for move in possible.disturbances:
        moves += [move] * dice.pick((0, 0, 1, 3))
    return moves


def _mix(search: Search, player: Player, moves: int) -> None:
    dice, members = player.dice, player.mesh.members
    others = _draw_other_moves(dice, _moves(search, player))
    replicas = dice.weighted(members, dice.pick(((1,), (1,), (1, 1, 4))))
    share_of_requests = dice.pick((0.35, 0.45, 0.45, 0.55, 0.7))
    chance_to_stay = dice.pick((0.0, 0.0, 0.3, 0.6))
    player.habit = Habit(dice, dice.pick(((1,), (2, 3), (1, 2), (0, 1, 1, 3))), MANNERS_IN_A_MIX)
    sides = 2 if len(members) > 2 and dice.chance(0.15) else 1
    player.sides = [dice.below(sides) for _ in members]
    at = dice.pick(replicas)
    for _ in range(moves):
        if not dice.chance(chance_to_stay):
            at = dice.pick(replicas)
        if dice.chance(share_of_requests):
            player.request(at)
        else:
            dice.pick(others)(player, at)


def _burst(search: Search, player: Player, round_number: int) -> None:
    """Repeat a request of one replica.  Sometimes further moves follow each request, also at other replicas."""
    dice, members = player.dice, player.mesh.members
    possible = _moves(search, player)
    player.sides = [0] * len(members)
    writer = dice.pick(members)
    sorts: list[list[Move]] = [[Player.request], possible.deliveries, possible.disturbances or possible.deliveries]
    moves: list[tuple[Move, Member]] = [(Player.request, writer)]
    for _ in range(dice.pick((0, 0, 1) if round_number >= COSTLY_FROM else (0, 1, 1, 2, 3))):
        candidates = dice.pick(sorts)
        moves.append((dice.pick(candidates), dice.pick([writer, dice.pick(members)])))
    habits = [Habit(dice, WEIGHTS_IN_A_BURST, MANNERS_IN_A_BURST) for _ in moves]
    for _ in range(round_number + dice.between(1, 4)):
        if search.has_used(1.0):
            return
        for (move, at), habit in zip(moves, habits, strict=True):
            player.habit = habit
            move(player, at)


def _merge_independently(player: Player) -> None:
    """Let each replica hear what it lacks, in an order of its own.

    All states are sent before the first one arrives.  Otherwise a replica would pass a wrong merge on, and all would
    agree on it.
    """
    mesh, dice = player.mesh, player.dice
    messages = mesh.messages
    if mesh.has_state and (not messages or dice.chance(0.3)):
        messages = [at.tell() for at in mesh.members if mesh.can_tell(at)]
        player.states += messages
    for at in mesh.members:
        hear_all(mesh, at, dice.shuffled([message for message in messages if message.tells & ~at.known]))


def _end(player: Player) -> None:
    mesh, dice = player.mesh, player.dice
    mesh.check()
    if mesh.links.are_used:
        mesh.settle()
        return
    player.sides = [0] * len(mesh.members)
    _merge_independently(player)
    mesh.settle()
    for at in mesh.members:  # a replica that has forgotten an update would now apply it again
        dice.pick((player.hear_again, player.hear_old_state))(at)
    if player.states and dice.chance(0.3):
        hear_in_two_orders(mesh, dice.shuffled(player.states)[:STATES_JOINED])
    elif mesh.messages:
        _follow_a_writer(player)
    if mesh.kind.hear_returns_updates:
        mesh.settle()  # the last steps may have made updates
    mesh.check()


def _follow_a_writer(player: Player) -> None:
    """Let a new replica pass through some moments of a writer, but hear the messages in between in another order.

    The law then compares values from the middle of the run.  At its end, a later update may have hidden a difference.
    """
    mesh, dice = player.mesh, player.dice
    followed = dice.pick(mesh.writers)
    moments = [update.past for update, writer in zip(mesh.updates, mesh.writers, strict=True) if writer == followed]
    apart = dice.between(2, 4) + len(moments) // 10
    everything = mesh.members[0].known
    follower = mesh.join()
    for moment in [*moments[apart::apart], everything]:
        news = [message for message in mesh.messages if message.tells & moment & ~follower.known]
        hear_all(mesh, follower, news[::-1] if dice.chance(0.5) else dice.shuffled(news))
