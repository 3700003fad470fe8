"""A state machine on the public `Mesh`, against a model that knows nothing of commits, dots or replicas.

One node writes at a time, and has seen all earlier writes.  So each type must behave like its plain counterpart in
Python, whatever the node does to store and to spread a write.
"""

import asyncio
import secrets
import tempfile
from pathlib import Path

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from knhk_mesh import Mesh
from knhk_mesh.crdt import TYPES
from tests.embedded import addresses
from tests.waiting import PATIENCE_S

ELEMENTS = (1, "a")
PLAIN_REQUESTS = {
    "ewflag": [("enable", None), ("disable", None)],
    "gcounter": [("increment", 1), ("increment", 2)],
    "gset": [("add", element) for element in ELEMENTS],
    "lwwregister": [("write", element) for element in ELEMENTS],
    "mvregister": [("write", element) for element in ELEMENTS],
    "orset": [(action, element) for action in ("add", "remove") for element in ELEMENTS],
    "pncounter": [("increment", 1), ("decrement", 2)],
    "rwset": [(action, element) for action in ("add", "remove") for element in ELEMENTS],
    "twopset": [(action, element) for action in ("add", "remove") for element in ELEMENTS],
}
LONG_LIFE = 1000
"""More updates than a remove can name in one commit."""
BATCH_MAX = 200


def model_value(kind, requests):
    """The value of an object of this type after these (action, value), one after the other."""
    if kind == "ormap":
        return model_map(requests)
    if kind in ("gcounter", "pncounter"):
        return sum(amount if action == "increment" else -amount for action, amount in requests)
    if kind == "ewflag":
        return bool(requests) and requests[-1][0] == "enable"
    if kind == "lwwregister":
        return requests[-1][1] if requests else None
    if kind == "mvregister":
        return [value for _, value in requests[-1:]]
    last_action = {element: action for action, element in requests}
    if kind == "twopset":
        last_action |= {element: action for action, element in requests if action == "remove"}
    return [element for element in ELEMENTS if last_action.get(element) == "add"]


def model_map(requests):
    by_key = {}
    for action, value in requests:
        if action == "remove":
            by_key.pop(value, None)
        else:
            key, kind, *inner = value
            by_key.setdefault(key, {}).setdefault(kind, []).append(inner)
    return {f"{key}:{kind}": model_value(kind, some) for key in by_key for kind, some in by_key[key].items()}


def requests_on(kind, maps):
    """The writes that meet at one place: an object of this type, inside so many maps."""
    requests = PLAIN_REQUESTS[kind]
    for _ in range(maps):
        requests = [*(("update", ["k", kind, *request]) for request in requests), ("remove", "k")]
        kind = "ormap"
    return [("o", kind, action, value) for action, value in requests]


PLACES = st.builds(requests_on, st.sampled_from(sorted(PLAIN_REQUESTS)), st.integers(0, 2))


class MeshAgainstModel(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.folder = tempfile.TemporaryDirectory()
        self.runner = asyncio.Runner()
        self.written = {kind: [] for kind in TYPES}
        self.former = None
        self.listen, self.next_listen = addresses(2)
        self.secret = secrets.token_hex(16)
        self.mesh = self.new_mesh("first", self.listen)
        self.run(self.mesh.start())

    def new_mesh(self, name, listen):
        data = Path(self.folder.name, name)
        return Mesh(listen=listen, seeds=[self.listen], data=data, secret=self.secret, transport="tcp")

    def run(self, call):
        return self.runner.run(asyncio.wait_for(call, PATIENCE_S))

    def teardown(self):
        with self.folder, self.runner:
            self.run(self.mesh.stop())
            if self.former is not None:
                self.run(self.former.stop())

    def write_batch(self, operations):
        self.run(self.mesh.write_batch(operations))
        for _, kind, action, value in operations:
            self.written[kind].append((action, value))

    @initialize(places=st.lists(PLACES, min_size=1, max_size=3), may_move=st.sampled_from([False, False, True]))
    def choose_places(self, places, may_move):
        """Few places, so that the steps of an example meet.  Only some examples move, which takes real time."""
        self.may_move = may_move
        self.places = st.sampled_from(places)

    @rule(data=st.data())
    def write(self, data):
        self.write_batch([data.draw(self.places.flatmap(st.sampled_from))])

    @rule(data=st.data())
    def write_several(self, data):
        self.write_batch(data.draw(st.lists(self.places.flatmap(st.sampled_from), min_size=2, max_size=6)))

    @rule(data=st.data())
    def live_long_and_end(self, data):
        """The last request of a place removes or replaces what the first has written, if its type can."""
        first, *_, last = data.draw(self.places)
        for _ in range(LONG_LIFE // BATCH_MAX):
            self.write_batch([first] * BATCH_MAX)
        self.values_are_the_models()
        self.write_batch([last])

    @rule()
    def restart(self):
        self.run(self.mesh.stop())
        self.run(self.mesh.start())

    @precondition(lambda self: self.may_move and self.former is None and any(self.written.values()))
    @rule(changes_secret=st.booleans())
    def move_to_a_new_node(self, changes_secret):
        """A new node gets all from the present one, and takes the further writes."""
        if changes_secret:
            self.run(self.mesh.stop())
            self.secret = secrets.token_hex(16)
            self.mesh = self.new_mesh("first", self.listen)
            self.run(self.mesh.start())
        self.former, self.mesh = self.mesh, self.new_mesh("second", self.next_listen)
        self.run(self.mesh.start())
        self.run(self.mesh.wait_until_caught_up())

    @invariant()
    def values_are_the_models(self):
        for kind, requests in self.written.items():
            if requests:
                assert self.run(self.mesh.read("o", kind)) == model_value(kind, requests)


TestMeshAgainstModel = MeshAgainstModel.TestCase
TestMeshAgainstModel.settings = settings(stateful_step_count=8)
