"""An error in a TOML file names its line and its table, and says what would be right."""

import pickle
import tomllib
from codecs import BOM_UTF8
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.target import where_to
from harness.subjects.misplaced_keys import misplaced_keys
from harness.subjects.subject import previous_of, read_subject
from harness.support import toml_outline
from harness.support.errors import BadInput
from harness.support.toml_file import AT_THE_TOP, TomlFile
from harness.support.toml_outline import Outline

TOP = 'name = "shop"\nadapter = "adapter.py"\ntypes = ["gset"]\n'
ROLES = TOP + "[roles.db]\nnodes = 1\n\n[roles.mailer]\nload = false\n"
CAMPAIGN = 'name = "c"\nshows = "s"\n[[workloads]]\ntype = "gset"\n'
FAULTS = CAMPAIGN + '[[faults]]\nfault = "pause"\nnodes = [0]\nstart_s = 3\n[[faults]]\n'
TRICKY = """\
# [comment] = "
text = \"""
[not.a.table]
key = 1 \\\""" \"\"\"\"\"
raw = '''
[[nor.this]] # \\'''
"a.b" . 'c' = 1979-05-27 07:32:00Z
list = [ # ]
  "]", { x.y = [1,
    2] },
  [ -1.5e+3 ],
]
[[outer]]
[[outer]]
[[ outer . "inn\\u0065r" ]]
key = "#"
[late.part]
[late]
key = true"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("adapter.py").write_text("def command(node):\n    return [node.options['timeout_s']]\n")


def written(text, name="file.toml"):
    Path(name).write_bytes(text if isinstance(text, bytes) else text.encode())
    return Path(name)


def error_of(call, *arguments, **options):
    with pytest.raises(BadInput) as caught:
        call(*arguments, **options)
    assert "\n" not in str(caught.value)
    return caught.value


def compiled(path):
    return compile_campaign(read_campaign(path), 0, source="the campaign's name")


@pytest.mark.parametrize("as_saved", [str.encode, lambda text: BOM_UTF8 + text.replace("\n", "\r\n").encode()])
@pytest.mark.parametrize(
    ("place", "position"),
    [
        ("raw", "line 5"),
        ('"a.b".c', "line 7"),
        ("a.b.c", "line 7"),
        ("list[1].x.y[1]", "line 10"),
        ("list[2][0]", "line 11"),
        ("outer", "lines 13, 14 in [[outer]]"),
        ("outer[0].absent", "line 13 in [[outer]]"),
        ("outer[1].inner[0].key", 'line 16 in [[outer."inn\\u0065r"]]'),
        ("late", "line 18 in [late]"),
        ("late.key", "line 19 in [late]"),
        ("outer[2]", ""),
        ("not.a.table", ""),
        ("nor", ""),
    ],
)
def test_a_place_has_its_line_or_none(as_saved, place, position):
    assert tomllib.loads(TRICKY)
    assert TomlFile("f", as_saved(TRICKY)).explain(place, "wrong") == (position, "wrong")


def test_a_place_with_two_meanings_has_no_line():
    assert TomlFile("f", b'"a.b" = 1\na.b = 2\n').explain("a.b", "wrong") == ("", "wrong")


def test_the_outline_has_what_the_parser_has():
    def parsed(value):
        parts = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
        return {key: parsed(part) for key, part in parts}

    def outlined(entry):
        return {key: outlined(part) for key, part in entry.parts.items()}

    for text in (TRICKY, *(path.read_text() for path in bundled().values())):
        assert outlined(Outline(text).root) == parsed(tomllib.loads(text))


@pytest.mark.parametrize(
    ("text", "begins", "ends"),
    [
        (ROLES + "deadline_s = 45", "line 9 in [roles.mailer]: roles.mailer.deadline_s", f"it belongs {AT_THE_TOP}"),
        (ROLES + "worker = true", "line 9 in [roles.mailer]: roles.mailer.worker", 'did you mean "workers"?'),
        (TOP + "workers = true", "line 4: workers", "it belongs in [roles.NAME]"),
        (TOP + "[role.db]", "line 4 in [role.db]: role", 'unknown table; did you mean "roles"?'),
        (ROLES + "nodes = '2'", "line 9 in [roles.mailer]: roles.mailer.nodes", "must be an integer, not a string"),
        (TOP + "[ports]\na = 1\nb = 0\nc = 0", "line 6 in [ports]: ports.b", "must be at least 1, not 0"),
        (TOP + "[ticks]\na = 1\nb = { p999x = 1 }", "line 6 in [ticks]: ticks.b.p999x", 'did you mean "p999"?'),
        (TOP + "tolerates = [\n'dns',\n'skw']", "line 6: tolerates[1]: unknown value", 'did you mean "skew"?'),
        (ROLES + "faults = ['kil']", "line 9 in [roles.mailer]: roles.mailer.faults", 'did you mean "kill"?'),
        (ROLES + "adapter = 'no.py'", "line 9 in [roles.mailer]: roles.mailer.adapter", "no.py"),
        (ROLES.replace("adapter.py", "no.py"), "line 2: adapter", "no.py"),
        ("[options]\nname = 'shop'", "name: is required, but missing; line 2 in [options] has this key", AT_THE_TOP),
        (ROLES + "user = root\n", "line 9 in [roles.mailer]: is not TOML", "true and false are in lower case"),
        (ROLES + "faults = ['a'\nuser = 'b'", "line 10 in [roles.mailer]: is not TOML", "closing bracket is missing"),
        (ROLES + "user = '''\n\n[a]\n", "line 9 in [roles.mailer]: is not TOML", "at the end of the file"),
        (ROLES + "[roles.db]\n", "line 9: is not TOML", "[[double brackets]]"),
        (ROLES + "user =\xa0'a'", "line 9 in [roles.mailer]: is not TOML", "U+00A0 NO-BREAK SPACE"),
        (ROLES.replace("\n", "\r"), "line 1: is not TOML", "and not with CR"),
        (ROLES.encode() + b"# caf\xe9", "line 9: byte 0xe9", "save the file as UTF-8"),
        (TOP + '"a` - at `$.b" = 1', "Object contains", "$.b`"),
    ],
)
def test_a_mistake_in_a_subject_file(text, begins, ends):
    message = str(error_of(read_subject, written(text)))
    assert message.startswith(f"file.toml: {begins}") and message.endswith(ends)


@pytest.mark.parametrize(
    ("text", "begins", "ends"),
    [
        (FAULTS + "fault = 'partiton'", "line 10 in [[faults]]: faults[1].fault", 'did you mean "partition"?'),
        (FAULTS + "falt = 'kill'", "line 10 in [[faults]]: faults[1].falt", 'did you mean "fault"?'),
        (FAULTS + "nodes = [1]", "line 9 in [[faults]]: faults[1].fault", "is required, but missing"),
        (FAULTS + "fault = 'kill'\nrate = 1", "line 11 in [[faults]]: faults[1].rate", "it belongs in [[workloads]]"),
        (FAULTS + "fault = 'kill'\nnodes = [9]", "line 11 in [[faults]]: faults[1].nodes", "nodes are 0 to 3"),
        (FAULTS + "fault = 'cut'\nshape = 'halfs'", "line 11 in [[faults]]: faults[1].shape", 'mean "halves"?'),
        (
            FAULTS + "fault = 'kill'\n[[faults.one_of]]\npick = 9",
            "line 12 in [[faults.one_of]]: faults[1].one_of[0].pick",
            "(drawn by seed 0)",
        ),
        (CAMPAIGN + "[faults]", "line 5 in [faults]: faults", "must be an array, not a table; write [[faults]]"),
        (CAMPAIGN + "[cluster.network]", "line 5 in [cluster.network]: cluster.network", "write [network]"),
        (CAMPAIGN + "[[checks]]\nname = 'set_ful'", "line 6 in [[checks]]: checks[0].name", 'mean "set_full"?'),
        (
            CAMPAIGN + "[[checks]]\nname = 'availability'\n[checks.options]\nok_mn = 1",
            "line 8 in [checks.options]: checks[0].options.ok_mn",
            'did you mean "ok_min"?',
        ),
        ("file = 'x'\n" + CAMPAIGN, "line 1: file", "unknown key"),
    ],
)
def test_a_mistake_in_a_campaign(text, begins, ends):
    message = str(error_of(compiled, written(text)))
    assert message.startswith(f"file.toml: {begins}") and message.endswith(ends)


def test_a_campaign_that_is_no_longer_as_in_its_file_gets_no_line():
    campaign = read_campaign(written(FAULTS + "fault = 'kill'\nnodes = [9]"))
    without_first = replace(campaign, faults=campaign.faults[1:])
    assert str(error_of(compile_campaign, without_first, 0, source="c")).startswith("c: faults[0].nodes: no node 9")
    written(FAULTS + "fault = 'kill'\nnodes = [1]")
    assert str(error_of(compile_campaign, campaign, 0, source="c")).startswith("c: faults[1].nodes: no node 9")


def test_two_files_with_one_name_have_their_own_lines():
    Path("old").mkdir()
    written("\nname = 1", "old/file.toml")
    subject = read_subject(written(TOP + "previous = 'old/file.toml'"))
    assert str(error_of(previous_of, subject)).startswith("file.toml: line 4: previous: file.toml: line 2: name: ")


def test_the_error_keeps_its_line_and_its_attributes_between_processes():
    error = error_of(read_subject, written(TOP + "nodes = 0"))
    copy = pickle.loads(pickle.dumps(error))
    assert str(copy) == str(error) == "file.toml: line 4: nodes: must be at least 1, not 0"
    assert (copy.source, copy.place, copy.problem) == ("file.toml", "nodes", "must be at least 1, not 0")


def test_no_line_is_looked_up_in_a_correct_file(monkeypatch):
    monkeypatch.delattr(toml_outline, "Outline")
    assert len(where_to("local", written(ROLES + "[options]\nsize = 1")).subject.roles) == 2
    assert len(compiled(written(FAULTS + "fault = 'kill'\nnodes = [1]")).faults) == 2


def test_a_key_of_the_subject_below_options_gets_one_note(capsys):
    path = written(TOP + "[options]\nsize = 1\ndeadline_s = 45", "noted.toml")
    for _ in range(2):
        assert where_to("local", path).subject.options == {"size": 1, "deadline_s": 45}
    (note,) = capsys.readouterr().err.splitlines()
    assert note.startswith("note: noted.toml: line 6 in [options]: deadline_s is taken as an option")


@pytest.mark.parametrize(
    "rest",
    [
        "[options]\ntimeout_s = 4",
        "[options]\nnodes = 'all'",
        "[options.db]\nuser = 'shop'",
        "options = { deadline_s = 4 }",
        "deadline_s = 9\n[options]\ndeadline_s = 4",
    ],
)
def test_a_real_option_gets_no_note(rest):
    assert not list(misplaced_keys(read_subject(written(TOP + rest))))


def test_a_fault_that_only_the_plan_refuses_has_the_line_of_its_table(monkeypatch):
    monkeypatch.setattr("harness.plan.check.fault_nodes", lambda planned: [9] if planned.id == "kill-1" else [])
    first_in_time = written(FAULTS + "fault = 'kill'\nnodes = [1]\nstart_s = 1")
    assert str(error_of(compiled, first_in_time)).startswith("file.toml: line 9 in [[faults]]: faults[1]: no node 9")
