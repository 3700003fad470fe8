"""Three orders of the search that visit one configuration at a time, and remember each.

Unknown calls make valid and invalid histories hard in different ways, so the orders differ in how they use them:

    deep      uses an unknown call whenever no completed call leads on
    frugal    tries the fewest unknown calls first, so that the most configurations are skipped
    relaxed   lets an unknown call take effect many times.  If even that fails, the history is invalid
"""

from __future__ import annotations

from typing import Any, Literal

from checkers.linear.model import ILLEGAL, Call
from checkers.linear.timeline import TURN, Configuration, Order, Timeline

_COMPARED_MAX = 500
"""The sets of unknown calls that are kept for one configuration.  Forgetting one costs only time."""
_REPEATS_MAX = 50
"""If an unknown call gives a new state so many times in a row, the relaxed order has no end, and is given up."""


def depth_first(timeline: Timeline, order: Literal["deep", "relaxed", "frugal"]) -> Order:
    """This is the checker's inner loop.  So its four steps stay in one function, and repeat what `Timeline` has."""
    step, places, last = timeline.step, timeline.places, timeline.completions
    next_states, has_several = timeline.next_states, timeline.nondeterministic
    counts_unknown, is_tied = order != "relaxed", timeline.has_ties
    stack: list[Configuration] = [(0, 0, timeline.initial, 0)]
    # The frugal order puts off each configuration that uses one more unknown call, until the stack is empty.
    later = [] if order == "frugal" else stack
    seen: dict[tuple[int, int, Any], tuple[int, ...]] = {}
    tested_for_endless = 0
    turn = TURN
    while stack or later:
        if not stack:
            stack, later = later, []
        place, done, state, used = stack.pop()
        turn -= 1
        if not turn:
            turn = TURN
            yield

        # 1. Take the reads that match, and pass each completion whose call is linearized.
        is_new_state = True
        while True:
            if place == len(places):
                if place == last:
                    return True
                timeline.add_place()
            ending, reads, new_reads, writes, unknown_groups = places[place]
            if is_tied:
                done = timeline.with_reads(place, done, state)
            else:
                for bit, call in reads if is_new_state else new_reads:
                    if not done & bit and step(state, call) is not ILLEGAL:
                        done |= bit
            if not done & ending:
                break
            place += 1
            done ^= ending  # a later call may take this bit
            is_new_state = False

        # 2. Skip the configuration if an equal one has needed only a subset of its unknown calls.
        key = place, done, state
        earlier = seen.get(key, ())
        is_covered = False
        for other in earlier:
            if other & used == other:
                is_covered = True
                break
        if is_covered:
            continue
        seen[key] = (used, *earlier[:_COMPARED_MAX])

        if is_tied:
            writes, unknown_groups = timeline.in_turn(place, done)

        # 3. Try one call of each group of equal unknown calls.
        for bits, call in unknown_groups:
            unused = bits & ~used
            if not unused:
                continue
            first = step(state, call)
            if first is ILLEGAL:  # as most are, so this is decided before the loop
                continue
            for after in next_states(state, call) if has_several else (first,):
                if after == state:
                    continue
                if counts_unknown:
                    earliest_unused = unused & -unused
                    later.append((place, done, after, used | earliest_unused))
                    continue
                if not bits & tested_for_endless:
                    if _is_endless(timeline, after, call):  # this order would never end, and so can refute nothing
                        return True
                    tested_for_endless |= bits
                later.append((place, done, after, 0))

        # 4. Try each pending write.  The one that ends first is pushed last, and so is tried first.
        for bit, call in writes:
            if done & bit:
                continue
            if has_several:
                for after in reversed(next_states(state, call)):
                    stack.append((place, done | bit, after, used))
            elif (after := step(state, call)) is not ILLEGAL:
                stack.append((place, done | bit, after, used))
    return False


def _is_endless(timeline: Timeline, state: Any, call: Call) -> bool:
    states, waiting = {state}, [state]
    while waiting and len(states) < _REPEATS_MAX:
        for after in timeline.next_states(waiting.pop(), call):
            if after not in states:
                states.add(after)
                waiting.append(after)
    return bool(waiting)
