"""Each order of the search against brute force, with own models.  `python THIS_FILE 10000` tries so many histories."""

import sys
from collections import Counter
from math import inf
from random import Random

import pytest

from checkers.linear.breadth_first import BreadthFirst
from checkers.linear.decide import linearizable
from checkers.linear.depth_first import depth_first
from checkers.linear.hindsight import Guess, first_showings
from checkers.linear.model import ANY, ILLEGAL, Call, Model
from checkers.linear.repair import Repair
from checkers.linear.timeline import Timeline
from checkers.ties import precedes


def stack(state, call):
    if call.action == "put":
        return (*state, call.value)
    if call.action == "read":
        return state if call.result == state else ILLEGAL
    return state[:-1] if call.result == (state[-1] if state else None) else ILLEGAL


def queue(state, call):
    if call.action == "take":
        return state[1:] if call.result == (state[0] if state else None) else ILLEGAL
    return stack(state, call)


def by_process(state, call):
    """Equal calls of two processes differ: the even ones take the newest value, and the odd ones the oldest."""
    return queue(state, call) if call.process % 2 else stack(state, call)


def lossy_queue(state, call):
    after = queue(state, call)
    if after is ILLEGAL:
        return []
    return [after, state] if call.action == "put" else [after]


def either_end(state, call):
    """A put chooses its end, and a take may leave its value there."""
    after = stack(state, call)
    if after is ILLEGAL:
        return
    yield after
    if call.action == "put":
        yield (call.value, *state)
    if call.action == "take":
        yield state


MODELS = {
    "stack": Model((), stack),
    "queue": Model((), queue, reads=["read"]),
    "by-process": Model((), by_process, reads=["read"]),
    "lossy-queue": Model((), lossy_queue, reads=["read"], nondeterministic=True),
    "either-end": Model((), either_end, nondeterministic=True),
}


def next_states(model, state, call):
    after = model.step(state, call)
    if model.nondeterministic:
        return list(after)
    return [] if after is ILLEGAL else [after]


def brute_force(calls, model, state=()):
    if not any(call.ok for call in calls):
        return True
    for place, call in enumerate(calls):
        others = calls[:place] + calls[place + 1 :]
        if any(precedes(other, call) for other in others):
            continue
        if any(brute_force(others, model, after) for after in next_states(model, state, call)):
            return True
    return False


def history(model, random):
    """Some calls see an older state.  With turns, a process may begin a call at the time at which its last ends."""
    has_turns, unknown_share = random.random() < 0.3, random.choice([0, 0.2, 0.5])
    processes, free_from, turns = [0, 1, 2], Counter(), Counter()
    states, calls = [model.initial], []
    for number in range(random.randrange(4, 9)):
        client = random.randrange(len(processes))
        process = processes[client]
        start = max(free_from[client], number // 2 - random.randrange(2))
        end = max(start, number // 2) + random.randrange(2)
        free_from[client] = end if has_turns else end + 1
        turns[process] += 1
        action = random.choice(["put", "put", "take", "take", "read"])
        value = random.choice([number, number, number, 0]) if action == "put" else None
        call = Call(action, value, None, start, end, None, process, number, turn=turns[process] if has_turns else 0)
        state = states[-1] if random.random() < 0.4 else random.choice(states)
        for result in (state,) if action == "read" else (None, *state):
            call.result = result
            if following := next_states(model, state, call):
                states.append(random.choice(following))
                break
        if number and action not in model.reads and random.random() < unknown_share:
            call.end, call.result = inf, ANY
            processes[client] += len(processes)
        calls.append(call)
    return calls


def answer(order):
    while True:
        try:
            next(order)
        except StopIteration as end:
            return end.value


def answers_of_all_orders(calls, model):
    answers = {name: answer(depth_first(Timeline(calls, model), name)) for name in ("deep", "frugal", "relaxed")}
    answers["wide"] = answer(BreadthFirst(Timeline(calls, model)).run())
    answers["repair"] = answer(Repair(Timeline(calls, model)).run())
    for name, oldest_first in (("oldest first", True), ("newest first", False)):
        timeline = Timeline(calls, model)
        if showings := first_showings(calls, timeline.ends):
            guess = Guess(timeline, showings, oldest_first=oldest_first)
            answers[name] = answer(guess.run())
            answers[f"repair, {name}"] = answer(Repair(timeline, guess.usual_calls).run())
    return answers


def proofs(name, seed):
    """Return each order that has proved the verdict, with that verdict."""
    model = MODELS[name]
    calls = history(model, Random(seed))
    valid = brute_force(calls, model)
    answers = answers_of_all_orders(calls, model)
    for order, found in answers.items():
        if order in ("deep", "frugal", "wide"):
            assert found == valid, (seed, order)
        elif order == "relaxed":
            assert found or not valid, (seed, order)
        else:
            assert valid or not found, (seed, order)
    result = linearizable(calls, model)
    assert result.validity == ("valid" if valid else "invalid"), seed
    if not valid:
        assert not brute_force(cited(result.anomalies[0], calls), model), seed
    return [(order, found) for order, found in answers.items() if found == valid]


def cited(anomaly, calls):
    """An explanation may cut the history, so that a call in flight has an unknown outcome."""
    few = []
    for row in anomaly.data["calls"]:
        call = calls[row["line"]]
        result, end = (call.result, call.end) if "end" in row else (ANY, inf)
        few.append(Call(call.action, call.value, result, call.start, end, None, call.process, turn=call.turn))
    return few


@pytest.mark.parametrize("name", MODELS)
def test_each_order_agrees_with_brute_force(name):
    counts = Counter(proof for seed in range(200) for proof in proofs(name, seed))
    assert len(counts) == 2 * 9  # each of the orders has met valid and invalid histories
    assert min(counts.values()) >= 10


def test_equal_unknown_calls_of_two_processes_are_kept_apart_if_the_model_looks_at_the_process():
    puts = [Call("put", value, None, 2 * value, 2 * value + 1, process=0) for value in (1, 2, 3)]
    takes = [Call("take", None, ANY, 8, inf, process=process) for process in (2, 3)]
    for left, valid in (((1, 2), True), ((2, 3), True), ((2,), True), ((1,), False), ((3,), False)):
        calls = [*puts, *takes, Call("read", None, left, 9, 10, process=0)]
        assert answer(BreadthFirst(Timeline(calls, MODELS["by-process"])).run()) == valid


def test_a_state_is_kept_if_another_unknown_call_has_reached_it():
    """Either unknown call explains the first read, but only the write explains the second."""

    def step(count, call):
        if call.action == "read":
            return count if call.result == count else ILLEGAL
        return call.value if call.action == "write" else count + call.value

    unknown = [Call("write", 1, ANY, 0, inf), Call("add", 1, ANY, 1, inf)]
    completed = [Call("read", None, 1, 2, 3), Call("write", 5, None, 4, 5), Call("read", None, 1, 6, 7)]
    answers = answers_of_all_orders([*unknown, *completed], Model(0, step))
    assert answers["deep"] and answers["frugal"] and answers["wide"]


def test_a_result_that_is_not_hashable_gives_no_guess():
    calls = [Call("put", 1, None, 0, 1), Call("take", None, bytearray(b"1"), 2, 3)]
    assert first_showings(calls, calls) == {}


if __name__ == "__main__":
    for name in MODELS:
        print(name, Counter(proof for seed in range(int(sys.argv[1])) for proof in proofs(name, seed)), flush=True)
