"""The headline of a crash is its first fatal line, and one bug has one cause."""

import pytest

from checkers.service.causes import cause
from harness.backends.local.processes import Process
from harness.support.last_words import GONE_ON, OUTPUT_MAX, Output, last_words

GOROUTINES = "\ngoroutine 7 [select]:\nmain.run()\n\t/src/main.go:9 +0x1d\ncreated by runtime.createfing\n" * 500
ORDINARY = "2026/01/01 00:00:01 serving\n"
CRASHES = {
    "go": ("panic: index # is gone\n" + GOROUTINES, "panic: index # is gone"),
    "go's runtime": (
        "panic: runtime error: slice [:#]\n\ngoroutine 1 [running]:\npanic()\n\t/go/src/runtime/panic.go:8 +0x1\n"
        "main.cut()\n\t/home/#/log.go:31 +0x#\n",
        "panic: runtime error: slice [:#] (log.go:31)",
    ),
    "go's map": ("fatal error: concurrent map writes\n" + GOROUTINES, "fatal error: concurrent map writes"),
    "a logger of go": (
        "2026-01-01 00:00:01.# C | raft: [1:#] bad commit #\npanic: [1:#] bad commit #\n" + GOROUTINES,
        "C | raft: [1:#] bad commit #",
    ),
    "rust": (
        "thread 'a' panicked at src/log.rs:4:5:\nno entry #\nnote: run with `RUST_BACKTRACE=1`\n"
        "thread 'b' panicked at src/lock.rs:9:1:\npoisoned\n",
        "thread 'a' panicked at src/log.rs:4:5: no entry #",
    ),
    "java": (
        'Exception in thread "main" java.lang.IllegalStateException: view #\n'
        "\tat java.base/java.util.Objects.check(Objects.java:2)\n\tat a.Raft.join(Raft.java:7)\nCaused by: a.BError\n",
        'Exception in thread "main" java.lang.IllegalStateException: view # (Raft.java:7)',
    ),
    "a logger of java": (
        "00:00:01.5 ERROR cannot load\njava.io.EOFException: at #\n\tat a.Log.read(Log.java:3)\n00:00:01.6 INFO bye\n",
        "java.io.EOFException: at # (Log.java:3)",
    ),
    "python": (
        'Traceback (most recent call last):\n  File "/a/m.py", line 2, in f\n    g()\nOSError: handled\n'
        'Traceback (most recent call last):\n  File "/a/m.py", line 5, in f\n    g()\n'
        '  File "/#/n.py", line 8, in g\n    d[k]\nKeyError: #\nclosing\n',
        "KeyError: # (n.py:8)",
    ),
    "c": ("db: db.c:2: main: Assertion `n == 0' failed.\nAborted\n", "db: db.c:2: main: Assertion `n == 0' failed."),
    "c++": (
        "terminate called after throwing an instance of 'E'\n  what():  page #\n",
        "terminate called after throwing an instance of 'E' what(): page #",
    ),
    "valkey": (
        "=== VALKEY BUG REPORT START: Cut & paste ===\n7:M 01 Jan 2026 00:00:01.# * === ASSERTION FAILED ===\n"
        "7:M 01 Jan 2026 00:00:01.# * ==> aof.c:5 'n > 0' is not true\nrole:master\n=== VALKEY BUG REPORT END ===\n",
        "* ==> aof.c:5 'n > 0' is not true",
    ),
    "glog": ("F0101 00:00:01.# filer.go:3] peer # refuses\n" + GOROUTINES, "FATAL filer.go:3] peer # refuses"),
    "json": (
        '{"level":"fatal","ts":#,"caller":"wal.go:4","msg":"cannot open","error":"torn","path":"/#"}\nexit status 1\n',
        'FATAL wal.go:4: cannot open: torn path="/#"',
    ),
    "json that is cut": (
        '{"level":"panic","msg":"term #","stacktrace":"' + "x" * 3000 + '"}\n' + GOROUTINES,
        "PANIC term #",
    ),
    "logfmt": ('time="2026-01-01T00:00:01Z" level=fatal msg="no disk"\nbye\n', 'level=fatal msg="no disk"'),
    "postgres": (
        "2026-01-01 00:00:01.1 UTC [5] FATAL:  the database system is starting up\n"
        "2026-01-01 00:00:01.2 UTC [#] PANIC:  no checkpoint\n2026-01-01 00:00:01.3 UTC [1] LOG:  shut down\n",
        "[#] PANIC: no checkpoint",
    ),
    "options": ("no such flag: -x\nUsage:\n  server [flags]\n", "no such flag: -x"),
}


def headline(name, number="12"):
    return last_words(ORDINARY + CRASHES[name][0].replace("#", number))


@pytest.mark.parametrize("name", CRASHES)
def test_the_headline_says_why_the_program_has_ended(name):
    assert headline(name) == CRASHES[name][1].replace("#", "12")


def test_one_bug_has_one_cause_and_two_bugs_have_two():
    causes = [{cause(f"exit 2: {headline(name, number)}") for number in ("3", "40961")} for name in CRASHES]
    assert all(len(of_one_bug) == 1 for of_one_bug in causes)
    assert len(set().union(*causes)) == len(CRASHES)


def test_the_words_between_two_brackets_tell_causes_apart():
    assert cause("exit 1: [FTL] no stream [a]") != cause("exit 1: [FTL] no disk [a]")


@pytest.mark.parametrize(
    "survived",
    [
        "thread 'a' panicked at a.rs:1:1:\nold\n" + ORDINARY * GONE_ON,
        "java.io.IOException: old\n\tat a.B.c(B.java:1)\n" + ORDINARY * GONE_ON,
        "2026/01/01 00:00:01 [WARN] a peer reports a fatal error\n",
        "a non-fatal error\n",
    ],
)
def test_what_a_program_has_survived_is_no_headline(survived):
    assert last_words(survived + "the disk is full\n") == "the disk is full"


def test_a_headline_cannot_act_on_a_terminal():
    assert last_words("\x1b[31mpanic: \x1b]0;title\x07") == "panic: ?]0;title?"


def test_only_the_end_of_the_output_is_kept():
    output = Output()
    output.add("panic: long ago\n")
    output.add(GOROUTINES)
    assert output.last_words() == "panic: long ago"
    output.add(("x" * 999 + "\n") * (OUTPUT_MAX // 1000) + "the end\n" * 100)
    assert output.last_words() == "the end"


def test_a_real_process_is_not_blamed_for_an_earlier_start(tmp_path):
    said = []
    for script in ("echo 'panic: first'; echo more", "echo second", "true"):
        process = Process(["sh", "-c", script], log=tmp_path / "log", directory=tmp_path)
        while process.exit_code() is None:
            pass
        said.append(process.last_words())
    assert said == ["panic: first", "second", "it said nothing"]
