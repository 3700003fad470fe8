"""Each word of a `maelstrom test` line is carried over rightly, or is named."""

import tomllib
from pathlib import Path
from random import Random

import pytest

from harness.subjects.maelstrom.command_line import read_line
from harness.subjects.maelstrom.template import left_out, subject_text
from harness.support.errors import BadInput

OPTIONS = "-w kafka --bin ./out/node --rate 7"
TEST = f"maelstrom test {OPTIONS}"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("BIN", "FLAGS", "TOOLS", "RATE"):
        monkeypatch.delenv(name, raising=False)


def command(line):
    return tomllib.loads(subject_text(read_line(line), Path.cwd()))["maelstrom"]


def meaning(line):
    test = read_line(line)
    return command(line), test.workload, test.rate


@pytest.mark.parametrize(
    "line",
    [
        f"\t@{TEST}",
        f"-./{TEST}",
        f"ada@laptop:~/logs$ {TEST}",
        f"\u276f time {TEST}",
        f"# {TEST}",
        f"/// {TEST}",
        f"- run: {TEST}",
        f"run: |\n  exec {TEST}\n",
        f"```sh\n{TEST}\n```",
        f"`{TEST}`",
        f"\ufeff{TEST.replace(' ', chr(0xA0))}\u200b\r\n",
        f'"$TOOLS/run" test {OPTIONS}',
        f"{{{{ tool }}}} test {OPTIONS}",
        f"java -Djava.awt.headless=true -jar ..\\lib\\maelstrom.jar test {OPTIONS}",
        "maelstrom test\n  -w kafka\n\n  --bin ./out/node\n  --rate 7",
        "maelstrom test \\\n> -w kafka \\\n> --bin ./out/node --rate 7",
        "maelstrom test -w kafka `\n  --bin ./out/node ^\n  --rate 7",
        "maelstrom test -w kafka \\\n  # --rate 9 \\\n  --bin ./out/node --rate 7",
        "// maelstrom test -w kafka\n//\n//\t--bin ./out/node --rate 7",
        "maelstrom test -w \u2018kafka\u2019 --bin \u201c./out/node\u201d --rate=7",
        "maelstrom test -w kafka --bin $(CURDIR)/out/node --rate ${RATE:-7}",
        'BIN=./out/node; FLAGS="-w kafka --rate 7"; maelstrom test --bin "$BIN" $FLAGS',
        "BIN := out/node\nRUN ?= maelstrom test --bin $(BIN)\n\t$(RUN) -w kafka --rate 7",
        f"(cd elsewhere) && {TEST}",
        f"\tcd elsewhere\n\t{TEST}",
    ],
)
def test_the_forms_of_one_line_leave_nothing_out(line):
    assert meaning(line) == ("./out/node", "kafka", 7)
    assert not left_out(read_line(line))


@pytest.mark.parametrize(
    "line",
    [
        "@cd tools; ./maelstrom test --bin ../out/node",
        "-cd tools && ./maelstrom test --bin ../out/node",
        "@(cd tools/a && cd .. && ./maelstrom test --bin ../out/node)",
        "cd tools\n./maelstrom test --bin ../out/node",
        "cd 'my tools' && maelstrom test --bin $PWD/../out/node",
        "cd tools && maelstrom test --bin $(PWD)/out/node",
        "TOOLS=tools; pushd $TOOLS; maelstrom test --bin ..\\out\\node",
    ],
)
def test_a_path_is_read_from_the_directory_of_the_test(line):
    assert command(line) == "./out/node"
    assert any("tools" in note for note in read_line(line).notes)


@pytest.mark.parametrize(
    "line",
    [f"A=8 B='x y' {TEST}", f'@env A=8 B="x y" {TEST}', f"export A=8; B=x\\ y {TEST}", f"A=8 sh -c 'B=\"x y\" {TEST}'"],
)
def test_a_variable_reaches_the_program(line):
    assert command(line) == ["env", "A=8", "B=x y", "./out/node"]


@pytest.mark.parametrize(
    "word",
    ["{{faults}}", "{{ .ARGS }}", "${{ inputs.more }}", "<more options>", "[--nemesis partition]", "$FLAGS", "$(FLAGS)",
     "$@", "%FLAGS%", "$(cat options)", "`cat options`", "{more}", "...", "\u2026", "2> errors", "&>/dev/null"],
)  # fmt: skip
def test_a_word_without_a_value_is_named_and_is_no_argument(word):
    line = f"maelstrom test -w kafka {word} --bin ./out/node --rate 7"
    assert meaning(line) == ("./out/node", "kafka", 7)
    assert list(left_out(read_line(line))) == [word]


@pytest.mark.parametrize(
    ("line", "named"),
    [
        (f"make node && {TEST} | tee log", ["make node", "tee log"]),
        (f"docker run --rm tools {TEST}", ["docker run --rm tools"]),
        (f"timeout 60 {TEST}", ["timeout 60"]),
        (f"TOKEN=$HOME {TEST}", ["TOKEN=$HOME"]),
        (f"LEVEL=3; {TEST}", ["LEVEL"]),
        (f'"check": "tsc && {TEST}",', ['"check":', "tsc"]),
        (f"maelstrom test --rate 3 {OPTIONS}", ["--rate 3"]),
        (f"{TEST}\nnemesis partition", ["nemesis partition"]),
    ],
)
def test_what_stands_around_the_test_is_named(line, named):
    assert meaning(line) == ("./out/node", "kafka", 7)
    assert list(left_out(read_line(line))) == named


@pytest.mark.parametrize("option", ["\u2013-nemesis", "\u2014nemesis", "-\u2013nemesis", "\u2212\u2212nemesis"])
def test_an_option_with_a_long_dash_is_read_with_a_note(option):
    test = read_line(f"{TEST} {option} partition")
    assert test.partitions and not test.arguments
    assert option in test.notes[0]


def test_the_programs_arguments_are_shown():
    test = read_line(f"{TEST} fast -- --node-count 1")
    assert test.nodes == 5
    assert test.notes == ("the program gets the arguments fast --node-count 1",)


def test_a_variable_of_the_environment_may_have_several_options(monkeypatch):
    monkeypatch.setenv("FLAGS", OPTIONS)
    assert meaning("maelstrom test $FLAGS") == ("./out/node", "kafka", 7)


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("maelstrom test --bin <your program>", "--bin: '<your program>' has a variable or a placeholder"),
        ("maelstrom test --bin=out/{{name}}", "--bin: 'out/{{name}}' has"),
        ("maelstrom test --bin '{{.BIN}}'", "--bin: '{{.BIN}}' has"),
        ("maelstrom test --bin out/*", "--bin: 'out/*' has"),
        ("BIN=$(which node); maelstrom test --bin $BIN", "--bin: '$BIN' has"),
        ("BIN=node maelstrom test --bin $BIN", "--bin: '$BIN' has"),
        ("maelstrom test --bin -w echo", "--bin: needs a value"),
        (f"cd {{{{tools}}}} && {TEST}", "cd: 'cd {{tools}}' leads"),
        (f"cd tools; cd -; {TEST}", "cd: 'cd -' leads"),
    ],
)
def test_a_word_that_the_test_needs_is_refused_by_name(line, words):
    with pytest.raises(BadInput) as refusal:
        read_line(line)
    assert words in str(refusal.value)


def test_no_word_vanishes_wherever_it_stands():
    forms = [
        "zebra",
        "$zebra",
        "{{zebra}}",
        "<zebra>",
        "zebra=1",
        "'a zebra'",
        "> zebra",
        "; zebra",
        "(zebra)",
        "--zebra",
    ]
    words = ["cd", "tools", "&&", "A=1", *TEST.split(), "|", "tee", "log"]
    for seed in range(300):
        random = Random(seed)
        at = random.randint(0, len(words))
        line = " ".join([*words[:at], random.choice(forms), *words[at:]])
        if words[at : at + 1] == ["test"]:  # the word is then Maelstrom's own name
            continue
        try:
            test = read_line(line)
        except BadInput:
            continue
        assert "zebra" in f"{left_out(test)} {test.notes} {command(line)}", line
