"""`check --model`, `export`, and the linearizable workloads."""

import csv
import gzip
import json
import re
from pathlib import Path

import pytest

import knhk
from checkers.linear.runs import MODEL_OF
from harness.cli.parser import main
from harness.support.places import ROOT
from knhk_dev.bench.linearizable import unique_values
from tests.public_histories import PUBLIC, needs_public_histories

EXAMPLE = ROOT / "docs/examples/quorum-register"


@pytest.fixture(autouse=True)
def own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def history(*steps):
    """Each step is (f, value), or (f, value, type), and has its own process."""
    return [
        {"process": process, "type": kind, "f": f, "value": value}
        for process, (f, value, *end) in enumerate(steps)
        for kind in ("invoke", *(end or ["ok"]))
    ]


STALE = history(("write", 1), ("write", 2), ("read", 1))
EDN = ["{{:process {process}, :type :{type},\n :f :{f}, :value {value}}}".format(**event) for event in STALE]
FORMATS = {
    "maps": "\n".join(EDN),
    "list": f"; a comment\n({' '.join(EDN)})",
    "json": json.dumps(STALE, indent=1),
    "lines": "\n".join(map(json.dumps, STALE)),
    "log": "INFO jepsen.core - begins\n"
    + "\n".join("INFO  jepsen.util - {process}\t:{type}  :{f}\t{value}".format(**event) for event in STALE),
}


@pytest.mark.parametrize("text", FORMATS.values(), ids=FORMATS)
def test_each_format_as_people_save_it(text, capsys):
    Path("plain").write_text(text + "\n\n", encoding="utf-8-sig", newline="\r\n")
    Path("packed").write_bytes(gzip.compress(text.encode()))
    assert main(["check", "plain", "packed", "--model", "register", "--html", "page.html"]) == 1
    assert len(re.findall(r"write 1 .*then write 2 .*then read gave 1", capsys.readouterr().out)) == 2
    assert Path("page.html").read_text().count('class="ok"') == 6
    assert main(["check", "plain", "--model", "register", "--html", "packed"]) == 64


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("{:type", "line 1: } is missing"),
        (f"{EDN[0][:-1]}\n{EDN[1]}\n{EDN[2]}", "line 1: } is missing"),
        (EDN[1], "line 1: process 0 has invoked nothing"),
        (f"{EDN[0]}\n{EDN[0]}", "line 3: process 0 has not completed line 1"),
        (EDN[0].replace("write", "cas"), "line 1: the value of this cas"),
        (EDN[0].replace("write", "pop"), 'line 1: the model has no "pop"'),
        ("{:a " * 200, "line 1: is nested deeper"),
        (FORMATS["lines"].replace("}", "", 1), "line 2: is not JSON"),
        (FORMATS["log"].replace(":ok", ":okay"), "line 3: an operation is"),
        (FORMATS["lines"].replace('"value"', '"v"'), "line 2: no event has `value`"),
        (FORMATS["lines"].replace('"type"', '"kind"'), "line 1: the event has no `type`"),
        ('{"f": "re', "line 1: is not JSON: Unterminated string starting at column 7"),
        ("hello", "line 1: is neither"),
    ],
)
def test_a_malformed_file_gets_its_line(text, message, capsys):
    Path("h").write_text(text)
    assert main(["check", "h", "--model", "cas-register"]) == 64
    assert capsys.readouterr().err.startswith(f"h: {message}")


@pytest.mark.parametrize(
    ("model", "before", "f", "right", "wrong"),
    [
        ("register", [("write", 1, "info"), ("write", 2), ("write", 3, "fail")], "read", 1, 3),
        ("cas-register", [("write", 1)], "cas", [1, 2], [2, 3]),
        ("multi-register", [("txn", [["write", "x", 1]])], "txn", [["read", "x", 1]], [["read", "y", 1]]),
        ("kv", [("put", "a"), ("append", "b")], "get", "ab", "a"),
        ("lock", [("acquire", 1)], "release", 1, 2),
        ("queue", [("enqueue", 1), ("enqueue", 2)], "dequeue", 1, 2),
        ("set", [("add", 1), ("add", 2, "info")], "read", [1], [2]),
        ("set", [("add", 1), ("add", 2, "fail")], "read", [1], [1, 2]),
        ("set-full", [("add", 1, "info"), ("read", []), ("read", [1])], "read", [1], []),
        ("set-full", [("add", 1)], "read", [1], [1, 1]),
        ("counter", [("add", 5), ("add", -2, "info")], "read", 3, 6),
        ("bank", [("read", {"a": 1, "b": 1})], "read", {"a": 2, "b": 0}, {"a": 2, "b": 1}),
        ("bank", [("read", {"a": 1, "b": 1})], "read", {"a": 2, "b": 0}, {"a": 3, "b": -1}),
    ],
)
def test_each_model(model, before, f, right, wrong):
    histories = [history(*before, (f, right)), history(*before, (f, wrong)), history((f, right, "fail"))]
    assert [knhk.check(events, model).validity for events in histories] == ["valid", "invalid", "unknown"]


def test_an_invariant_that_nothing_tested_is_unknown():
    assert knhk.check(history(("add", 1, "info"), ("read", 0), ("add", 1)), "counter").validity == "unknown"
    one_read = history(("transfer", {"from": "a", "to": "b", "amount": 1}), ("read", {"a": 1, "b": 1}))
    found = [knhk.check(one_read, "bank", total=total).validity for total in (None, 2, 3)]
    assert found == ["unknown", "valid", "invalid"]


def maybe_add(count, call):
    if call.action == "add":
        return [count + call.value, count]
    return [count] if call.result == count else knhk.Model.ILLEGAL


@pytest.mark.parametrize(("read", "validity"), [(0, "valid"), (2, "valid"), (3, "valid"), (4, "invalid")])
def test_several_next_states_with_an_unknown_outcome(read, validity):
    events = history(("add", 1), ("add", 2, "info"), ("read", read))
    assert knhk.check(events, knhk.Model(0, maybe_add, nondeterministic=True)).validity == validity


@pytest.mark.parametrize("state", [(1, 2), "ab", frozenset([1]), 1, None])
def test_one_state_in_place_of_several_is_refused(state):
    with pytest.raises(knhk.BadInput, match="returns a list of states or yields them"):
        knhk.check(STALE, knhk.Model((), lambda *_: state, nondeterministic=True))


def test_a_list_as_a_state_is_explained():
    with pytest.raises(knhk.BadInput, match="a state must be hashable"):
        knhk.check(STALE, knhk.Model((), lambda state, call: [*state, call.value]))


def test_the_manual():
    names = {}
    exec(
        "\n".join(re.findall(r"```python\n(.*?)```", (ROOT / "docs/guides/linearizability.md").read_text(), re.S)),
        names,
    )
    pushes = [("push", 1), ("push", 2)]
    assert knhk.check(history(*pushes, ("pop", 1)), names["STACK"]).validity == "invalid"
    assert knhk.check(history(*pushes, ("pop", None, "info"), ("pop", 1)), names["STACK"]).validity == "valid"


@pytest.mark.parametrize("limit", [{"seconds": 0.05}, {"memory_mb": 1}])
def test_past_a_limit_the_verdict_is_unknown_with_key_and_place(limit):
    events = history(*[("write", number // 2) for number in range(60)], ("read", 0), ("read", 1))
    overlapping = [{**event, "key": "k"} for event in (*events[:-4:2], *events[1:-4:2], *events[-4:])]
    found = knhk.check(overlapping, "register", **limit)
    assert found.validity == "unknown" and found.notes[0].startswith('key "k": the search came to operation 61 of 62')


def test_one_stale_read_among_many_unique_values():
    text = "".join(unique_values(3000))
    Path("h").write_text(text)
    assert knhk.check("h", "cas-register").validity == "valid"
    old = re.search(r":ok, :f :write, :value (\d+)", text)[1]
    Path("h").write_text(f"{text}{{:type :invoke :f :read}} {{:type :ok :f :read :value {old}}}")
    assert 3 <= knhk.check("h", "cas-register").anomalies[0].data["count"] <= 5


@needs_public_histories
def test_public_histories_get_their_verdicts():
    for row in csv.DictReader((PUBLIC / "expected.tsv").read_text().splitlines(), delimiter="\t"):
        if row["model"] in ("list-append", "rw-register", "long-fork") or row["basis"] == "doubtful":
            continue
        options = [f"--{option}" for option in row["options"].split() if option.startswith(("initial", "nil-read"))]
        code = main(["check", str(PUBLIC / row["file"]), "--model", row["model"], *options])
        assert code == (2 if row["basis"] == "vacuous" else ["valid", "invalid"].index(row["verdict"])), row


@pytest.mark.parametrize(("subject", "validity"), [("subject.toml", "valid"), ("no-write-back.toml", "invalid")])
def test_the_quorum_register_and_its_export(subject, validity, capsys):
    result = knhk.run("register", subject=EXAMPLE / subject)
    assert main(["export", str(result.path)]) == 0
    Path("h.edn").write_text(capsys.readouterr().out)
    assert result.verdict.validity == knhk.check("h.edn", "cas-register").validity == validity
    if validity == "invalid":
        plan = knhk.shrink(result).plan
        assert len(plan.operations) + len(plan.faults) <= 10 and main(["report"]) == 0
        assert 'class="fault"' in next(Path("store/report").glob("register-*.html")).read_text()


class Server:
    """Registers and locks on one node.  The other nodes refuse."""

    def __init__(self, config, records):
        self.serves = config.name < min(config.peers, default="z")
        self.peers = config.peers
        self.values = dict(map(json.loads, records))

    def submit(self, now, request):
        old, value = self.values.get(request.object), request.value
        steps = {"read": (old, old), "write": (old, value), "acquire": (None, value), "release": (value, None)}
        expected, new = steps.get(request.action, value)
        if not self.serves or not self.matches(expected, old):
            return [knhk.node.Refuse(request, "no")]
        self.values[request.object] = new
        return [knhk.node.Persist(json.dumps([request.object, new]).encode(), knhk.node.Answer(request, new))]

    def matches(self, expected, old):
        return expected == old

    def persisted(self, now, answer):
        return [answer]

    def start(self, *_):
        return [knhk.node.SetTimer("heartbeat", 10**8), *(knhk.node.Send(peer, b"") for peer in self.peers)]

    timer = start
    receive = lambda *_: None  # noqa: E731


class Careless(Server):
    def matches(self, expected, old):
        return True


@pytest.mark.parametrize("type", ["register", "lock"])
@pytest.mark.parametrize(("node", "validity"), [("Server", "valid"), ("Careless", "invalid")])
def test_compare_and_set_and_locks(type, node, validity, capsys):
    Path(f"{type}{node}.py").write_text(Path(__file__).read_text())
    Path("s.toml").write_text(f'name = "s"\npython = "{type}{node}:{node}"\ntypes = ["{type}"]\n')
    alone = knhk.campaign("alone", cluster={"nodes": 1}, workloads=[{"type": type, "clients": 3}])
    result = knhk.run("lock" if type == "lock" else alone, subject="s.toml")
    assert result.verdict.validity == validity and "never succeeded" not in str(result.verdict)
    assert main(["export", str(result.path)]) == 0
    Path("h.edn").write_text(capsys.readouterr().out)
    assert knhk.check("h.edn", MODEL_OF[type]).validity == validity
