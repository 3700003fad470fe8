"""The models that stand for a user's own in `bench linearizable`.  The checker knows only their steps.

The order of `checkers.linear.hindsight` was made for the stack and the queue.  It was not made for the priority queue,
whose values leave by their size, whenever they came.
"""

from __future__ import annotations

from checkers.linear.model import ILLEGAL, Call, Model

Elements = tuple[int, ...]


def _stack_step(stack: Elements, call: Call) -> object:
    if call.action == "push":
        return (*stack, call.value)
    return stack[:-1] if call.result == (stack[-1] if stack else None) else ILLEGAL


def _queue_step(queue: Elements, call: Call) -> object:
    if call.action == "enqueue":
        return (*queue, call.value)
    return queue[1:] if call.result == (queue[0] if queue else None) else ILLEGAL


def _priority_queue_step(ascending: Elements, call: Call) -> object:
    if call.action == "insert":
        return tuple(sorted((*ascending, call.value)))
    return ascending[1:] if call.result == (ascending[0] if ascending else None) else ILLEGAL


STACK = Model(initial=(), step=_stack_step)
"""The manual's example."""
OWN_MODELS = {
    "stack": STACK,
    "queue": Model(initial=(), step=_queue_step),
    "priority-queue": Model(initial=(), step=_priority_queue_step),
}
