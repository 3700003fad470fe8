"""What a program gets from the shell, and what becomes of each kind of line that it prints."""

import json

import pytest

from harness.backends.backend import Op
from harness.subjects.maelstrom import shell as shells
from harness.subjects.maelstrom.conversations import key_of
from harness.subjects.maelstrom.services import Services
from harness.subjects.maelstrom.shell import ProtocolBroken, Reply, Shell, ToClient, ToPeer, ToProgram, ToService, grid


def message(effects):
    [effect] = effects
    assert isinstance(effect, ToProgram) and effect.line.endswith(b"\n")
    return json.loads(effect.line)


def line(src, dest, **body):
    return json.dumps({"src": src, "dest": dest, "body": body}).encode()


def answer(shell, request, **fields):
    body = {"type": request["body"]["type"] + "_ok", "in_reply_to": request["body"]["msg_id"]} | fields
    return shell.from_program(line(request["dest"], request["src"], **body))


def started(workload, node=0, life=0):
    shell = Shell(workload, node, 3, life)
    effects = shell.start()
    while effects:
        effects = answer(shell, message(effects))
    assert shell.ready
    return shell


def ask(shell, action, value=None, *, number=7, client="w0c0.0", object="register0"):
    return message(shell.submit(number, Op(object, "", action, value, client=client)))


def test_operations_wait_for_init_and_the_topology():
    shell = Shell("broadcast", 1, 3)
    init = message(shell.start())
    assert init["body"] == {"type": "init", "node_id": "n1", "node_ids": ["n0", "n1", "n2"], "msg_id": 1}
    assert shell.submit(7, Op("s", "gset", "add", 5)) == []
    assert answer(shell, init, in_reply_to=9) == []
    topology = message(answer(shell, init, extra=1))
    assert topology["body"]["topology"] == {"n0": ["n2", "n1"], "n1": ["n0"], "n2": ["n0"]}
    assert answer(shell, init) == [] and (shell.ready, shell.awaits) == (False, "topology")
    assert message(answer(shell, topology))["body"] == {"type": "broadcast", "message": 5, "msg_id": 1}


def test_an_error_for_init_ends_the_program():
    shell = Shell("echo", 0, 1)
    with pytest.raises(ProtocolBroken, match="answered init with"):
        answer(shell, message(shell.start()), type="error", code=10)


@pytest.mark.parametrize("nodes", [1, 2, 5, 9, 25])
def test_the_grid_is_connected_and_symmetric(nodes):
    topology, reached = grid(nodes), {"n0"}
    for _ in range(nodes):
        reached |= {other for node in reached for other in topology[node]}
    assert len(reached) == nodes and max(map(len, topology.values())) <= 4
    assert all(node in topology[other] for node in topology for other in topology[node])


READ = [["r", 1, None]]


@pytest.mark.parametrize(
    ("workload", "action", "value", "body", "reply", "result"),
    [
        ("echo", "echo", "a", {"type": "echo", "echo": "a"}, {"echo": "b"}, "b"),
        ("unique-ids", "generate", None, {"type": "generate"}, {"id": [1, "x"], "msg_id": 3}, [1, "x"]),
        ("broadcast", "read", None, {"type": "read"}, {"messages": [2, 1, 2]}, [2, 1]),
        ("broadcast", "read", None, {"type": "read"}, {"messages": None}, []),
        ("g-set", "add", 3, {"type": "add", "element": 3}, {}, None),
        ("g-set", "read", None, {"type": "read"}, {"value": [3]}, [3]),
        ("g-counter", "increment", 4, {"type": "add", "delta": 4}, {}, None),
        ("pn-counter", "decrement", 5, {"type": "add", "delta": -5}, {}, None),
        ("pn-counter", "read", None, {"type": "read"}, {"value": -2}, -2),
        ("lin-kv", "read", None, {"type": "read", "key": 0}, {"value": 4}, 4),
        ("lin-kv", "read", None, {"type": "read", "key": 0}, {"type": "error", "code": 20}, None),
        ("lin-kv", "write", 4, {"type": "write", "key": 0, "value": 4}, {}, None),
        ("lin-kv", "cas", [4, 5], {"type": "cas", "key": 0, "from": 4, "to": 5}, {}, None),
        ("kafka", "send", 9, {"type": "send", "key": "0", "msg": 9}, {"offset": 1}, 1),
        ("kafka", "poll", 1, {"type": "poll", "offsets": {"0": 1}}, {"msgs": {"0": [[1, 9]]}}, [[1, 9]]),
        ("kafka", "poll", 1, {"type": "poll", "offsets": {"0": 1}}, {"msgs": {"0": None}}, []),
        ("kafka", "poll", 1, {"type": "poll", "offsets": {"0": 1}}, {"msgs": None}, []),
        ("kafka", "commit", 1, {"type": "commit_offsets", "offsets": {"0": 1}}, {}, None),
        ("kafka", "committed", None, {"type": "list_committed_offsets", "keys": ["0"]}, {"offsets": {"0": 1}}, 1),
        ("kafka", "committed", None, {"type": "list_committed_offsets", "keys": ["0"]}, {"offsets": {}}, None),
        ("txn-list-append", "txn", READ, {"type": "txn", "txn": READ}, {"txn": [["r", 1, [2]]]}, [["r", 1, [2]]]),
        ("txn-rw-register", "txn", READ, {"type": "txn", "txn": READ}, {"txn": [["r", 1, 2]]}, [["r", 1, 2]]),
    ],
)
def test_an_operation_is_its_request_and_its_reply(workload, action, value, body, reply, result):
    shell = started(workload)
    request = ask(shell, action, value)
    assert request["body"] == body | {"msg_id": 1}
    assert answer(shell, request, **reply) == [Reply(7, "ok", result)]


@pytest.mark.parametrize(
    ("code", "outcome"),
    [
        *((code, "fail") for code in (1, 10, 11, 12, 14, 20, 21, 22, 30)),
        *((c, "info") for c in (0, 13, 1000, "22", [])),
    ],
)
def test_only_a_definite_code_is_a_failure(code, outcome):
    shell = started("lin-kv")
    [reply] = answer(shell, ask(shell, "cas", [1, 2]), type="error", code=code, text="no\n\x1b[2J")
    assert (reply.outcome, reply.malformed) == (outcome, False) and reply.error.isprintable()


@pytest.mark.parametrize(
    ("workload", "action", "reply", "fault"),
    [
        ("broadcast", "read", {"type": "read"}, 'has the type "read", not "read_ok"'),
        ("broadcast", "read", {}, 'lacks the field "messages"'),
        ("broadcast", "read", {"messages": [1], "more": 1}, 'has the field "more"'),
        ("broadcast", "read", {"messages": [[1]]}, 'wrong "messages"'),
        ("broadcast", "read", {"messages": [], "msg_id": None}, '"msg_id"'),
        ("g-counter", "read", {"value": 1.0}, 'wrong "value"'),
        ("g-counter", "read", {"value": True}, 'wrong "value"'),
        ("kafka", "poll", {"msgs": {"0": [1]}}, 'wrong "msgs"'),
        ("txn-list-append", "txn", {"txn": [["r", 1]]}, 'wrong "txn"'),
        ("txn-list-append", "txn", {"txn": [["r", 1, 2]]}, "not a list"),
    ],
)
def test_a_malformed_reply_names_its_fault(workload, action, reply, fault):
    shell = started(workload)
    [found] = answer(shell, ask(shell, action), **reply)
    assert found.outcome == "info" and found.malformed and fault in found.error


def test_each_client_has_its_own_name_and_numbers_and_takes_one_reply():
    shell = started("echo", node=1)
    first, other = ask(shell, "echo", client="a", number=1), ask(shell, "echo", client="b", number=2)
    second = ask(shell, "echo", client="a", number=3)
    sent = [(request["src"], request["body"]["msg_id"]) for request in (first, other, second)]
    assert sent == [("c5", 1), ("c8", 1), ("c5", 2)] and len({first["id"], other["id"], second["id"]}) == 3
    assert answer(shell, second, echo=3) == [Reply(3, "ok", 3)]
    assert answer(shell, second, echo=3) == answer(shell, first, in_reply_to=[1]) == []
    assert answer(shell, first, echo=1) == [Reply(1, "ok", 1)]


def test_a_reply_to_an_earlier_life_matches_no_request():
    old = ask(started("echo"), "echo")
    shell = started("echo", life=1)
    ask(shell, "echo")
    assert answer(shell, old, echo=1) == []


def test_the_leader_can_answer_a_request_that_a_follower_has_passed_on():
    follower, leader = started("lin-kv", node=2), started("lin-kv", node=0)
    request = ask(follower, "read")
    [passed] = follower.from_program(json.dumps(request | {"dest": "n0"}).encode())
    assert isinstance(passed, ToPeer) and passed.node == 0
    [reply] = answer(leader, message(leader.receive(passed.line)), value=4)
    assert isinstance(reply, ToClient) and reply.node == 2
    assert follower.receive(reply.line) == [Reply(7, "ok", 4)]


def test_a_service_answers_the_program_and_all_messages_of_the_load_are_counted():
    shell = started("g-counter")
    request = ask(shell, "read")
    [effect] = shell.from_program(line("n0", "lin-tso", type="ts", msg_id=4))
    assert isinstance(effect, ToService)
    timestamp = message(shell.receive(Services(None).reply(*effect)))
    assert (timestamp["src"], timestamp["body"]) == ("lin-tso", {"type": "ts_ok", "ts": 0, "in_reply_to": 4})
    shell.from_program(line("n0", "n1"))
    answer(shell, request, value=0)
    answer(shell, ask(shell, "read", client="observer"), value=0)
    assert shell.take_counts() == {"servers": 3, "clients": 2, "peers": 1}
    assert shell.take_counts() == {"servers": 0, "clients": 0, "peers": 0}


@pytest.mark.parametrize(
    ("printed", "cause"),
    [
        (b"starting \x1b[2J\xff", "no JSON"),
        (b"\n", "an empty line"),
        (line("n0", "n1") * 2, "no JSON"),
        (b"[1]", "no message"),
        (b'{"src": "n0", "body": {}}', "`dest`"),
        (b'{"src": "n0", "dest": "n1", "body": {}, "type": "x"}', "`type`"),
        (b'{"src": "n0", "dest": "n1", "body": 1}', "body is no object"),
        (b'{"src": "n0", "dest": "lin-kv", "body": {"key": 1e999}}', "cannot be read"),
        (b'{"src": "n0", "dest": "n1", "body": {"a": ' + b"[" * 100_000, "no JSON"),
        (line("n0", "n3"), 'unknown address "n3"'),
        (line("n0", "c400"), 'unknown address "c400"'),
        (line("", "n1"), 'the src ""'),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_line_that_is_no_message_gets_one_line_with_its_cause(printed, cause):
    with pytest.raises(ProtocolBroken) as broken:
        started("echo").from_program(printed)
    assert cause in str(broken.value) and str(broken.value).isprintable() and len(str(broken.value)) < 300


def poll_one(shell, request, entries):
    cursor = request["body"]["offsets"]["0"]
    return answer(shell, request, msgs={"0": [entry for entry in entries if entry[0] >= cursor][:1]})


def test_a_read_of_a_log_polls_to_its_end_and_the_next_read_takes_over():
    shell, entries = started("kafka"), [[2, "a"], [5, "b"], [6, "c"]]
    slow = message(poll_one(shell, ask(shell, "read", number=1), entries))
    request = ask(shell, "read", number=2)
    assert request["body"]["offsets"] == {"0": 3}
    poll_one(shell, slow, entries)
    while not isinstance((effects := poll_one(shell, request, entries))[0], Reply):
        request = message(effects)
    assert effects == [Reply(2, "ok", entries)]


def test_a_read_of_a_log_ends_if_the_program_ignores_the_cursor():
    shell, page = started("kafka"), {"0": [[0, "a"]]}
    again = message(answer(shell, ask(shell, "read"), msgs=page))
    assert answer(shell, again, msgs=page) == [Reply(7, "ok", [[0, "a"], [0, "a"]])]


@pytest.mark.parametrize(("action", "value"), [("digest", None), ("cas", 5)])
def test_an_operation_that_the_protocol_lacks_fails_unsent(action, value):
    [reply] = started("lin-kv").submit(7, Op("register0", "register", action, value))
    assert reply.outcome == "fail" and action in reply.error


def test_a_program_that_never_answers_holds_a_limited_number_of_requests(monkeypatch):
    monkeypatch.setattr(shells, "OPEN_MAX", 2)
    shell = started("echo")
    requests = [ask(shell, "echo", number=number) for number in range(3)]
    assert [len(answer(shell, request, echo=1)) for request in requests] == [0, 1, 1]


def test_objects_have_different_keys_of_31_bits():
    keys = {key_of(name) for name in ("register0", "register0-2", "register1", "register1-2", "x", "y")}
    assert len(keys) == 6 and all(0 <= key < 2**31 for key in keys)
