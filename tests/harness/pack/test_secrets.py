"""Each planted secret is replaced or listed, and its harmless neighbour is neither."""

import gzip
import io
import lzma
import tarfile
import zipfile
from base64 import b64encode

import pytest

from checkers.compose import CHECKERS
from harness.explain.figures import rule
from harness.pack import secret_search
from harness.pack.env_files import env_files_of, reveals_nothing_new, variables_in
from harness.pack.final_scan import list_possible_secrets, redact_remaining
from harness.pack.privacy import Withheld
from harness.support.secret_values import Secrets

RANDOM = "h3Zt8Qw1Xv6Bn0Rk"
OF_GITHUB = "ghp" + "_" + (RANDOM * 3)[:36]


@pytest.mark.parametrize(
    ("file", "text", "value", "fate"),
    [
        ("compose.yaml", "MEILI_MASTER_KEY: @", RANDOM, "replaced"),
        ("compose.yaml", "MEILI_MASTER_KEY: @", "swordfish", "listed"),
        ("compose.yaml", "CLUSTER_ID: @", RANDOM, "listed"),
        ("compose.yaml", "CLUSTER_ID: @", "OrdersClusterOfEurope2", "stays"),
        ("compose.yaml", "auth:\n  image: app@sha256:@", "9f3a7c21be44d09a" * 4, "stays"),
        ("app.yaml", "api_keys:\n  - @", RANDOM, "replaced"),
        ("node.json", '{"priv_key": {"value": "@"}}', RANDOM, "replaced"),
        ("node.json", '{"pub_key": {"value": "@"}}', RANDOM, "listed"),
        ("adapter.py", 'get(url, auth=("admin", "@"))', RANDOM, "replaced"),
        ("adapter.py", 'read(key="@")', "register0", "stays"),
        ("adapter.py", 'KEY = "@"  # pragma: allowlist secret', RANDOM, "stays"),
        ("notes.md", "clone it with @.", OF_GITHUB, "replaced"),
        ("db_password.txt", "@\n", "swordfish", "replaced"),
        ("db_name.txt", "@\n", "swordfish", "stays"),
    ],
)
def test_the_name_and_the_value_decide_together(file, text, value, fate):
    text = value.join(text.rsplit("@", 1))
    secrets = Secrets()
    secret_search.find_in_file(secrets, text, file)
    hidden = secrets.hidden(text)
    listed = list(secret_search.possible_secrets_in_file(secrets, hidden, file))
    assert (list(secrets.found), bool(listed)) == ([value] if fate == "replaced" else [], fate == "listed")


def test_a_log_shows_secrets_that_no_file_has(tmp_path, monkeypatch):
    monkeypatch.setenv("READ_BY_A_LIBRARY", RANDOM)
    monkeypatch.setenv("NEVER_LOGGED", RANDOM[::-1])
    log = tmp_path / "log.txt"
    lines = ["password=hunter2", "amqp://app:swordfish@mq", "token=170000 token=renewed token: expired"]
    log.write_text("\n".join([*lines, b64encode(f"a{RANDOM}".encode()).decode()]))
    secrets = Secrets()
    secret_search.find_in_logs(secrets, [log], public_words={"renewed"})
    assert list(secrets.found) == ["hunter2", "swordfish"]
    assert secret_search.logged_variables([log]) == {"READ_BY_A_LIBRARY": RANDOM}


def test_an_ignored_file_gives_its_secrets_and_no_word_of_the_code(tmp_path):
    (tmp_path / "local.yaml").write_text("password: swordfish\ntoken: string\n")
    secrets = Secrets()
    secret_search.find_in_withheld(secrets, {tmp_path: Withheld("ignored", is_named=False)}, "name: string")
    assert list(secrets.found) == ["swordfish"]


def zipped(content):
    with zipfile.ZipFile(buffer := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("app.conf", content)
    return buffer.getvalue()


def tarred(content):
    entry = tarfile.TarInfo("lib/app.jar")
    entry.size = len(content)
    with tarfile.open(fileobj=(buffer := io.BytesIO()), mode="w:bz2") as archive:
        archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


@pytest.mark.parametrize("pack", [gzip.compress, lzma.compress, zipped, lambda content: tarred(zipped(content))])
def test_the_final_scan_finds_what_an_earlier_step_has_let_through(tmp_path, pack):
    (tmp_path / "subject").mkdir()
    contents = {
        "page.html": f"<p>{RANDOM[:11]}</p><script>/a/.test(b)</script>".encode(),
        "plan.json": b'{\n"pin": 987654321}',
        "subject/private": pack(f"{RANDOM}\n".encode() * 9),
        "subject/public": pack(b"port 1\n" * 9),
        "subject/torn": gzip.compress(b"port 1\n" * 9)[:-9],
    }
    for name, content in contents.items():
        (tmp_path / name).write_bytes(content)
    secrets = Secrets()
    secrets.find_in_table({"token": RANDOM, "password": "test", "pin_secret": "987654321"}, "a file")

    assert list(redact_remaining(tmp_path, [tmp_path / name for name in contents], secrets)) == ["subject/private"]
    assert (tmp_path / "page.html").read_text() == "<p>SECRET_1</p><script>/a/.test(b)</script>"
    assert [found[:2] for found in list_possible_secrets(tmp_path, secrets)] == [
        ("subject/torn", None),
        ("plan.json", 2),
    ]


def test_a_file_of_variables_is_found_and_read_as_compose_reads_it(tmp_path):
    named = (
        "x-all: &all\n  env_file: [a, {path: '${STAGE_OF_TEST:-dev}.vars'}, gone]\nservices: {app: !reset {path: b}}"
    )
    (tmp_path / "compose.yaml").write_text(named)
    for name in ("a", "b", "dev.vars"):
        (tmp_path / name).write_bytes(b'\xef\xbb\xbfA=1 # one\r\n# B=2\r\nexport C="x\r\ny"\r\nD: a#b\r\nE=\r\n')
    assert env_files_of([tmp_path / "compose.yaml"], tmp_path) == {tmp_path / "a", tmp_path / "dev.vars"}
    variables = {variable.name: variable.value for variable in variables_in(tmp_path / "a")}
    assert variables == {"A": "1", "C": "x\ny", "D": "a#b", "E": ""}


def test_a_variable_keeps_only_a_value_that_tells_nothing_new():
    public = ["7000", "DEBUG", "512m", "postgres://app:SECRET_1@db:5432/app", "0.0.0.0:80", ""]
    private = ["acme", "db.acme.example", "4111 1111 1111 1111", "123456789"]
    assert [value for value in (*public, *private) if reveals_nothing_new(value, {"app", "db"})] == public


def test_each_checker_that_can_fail_states_its_rule_in_a_sentence():
    rules = {name: rule(name) for name, checker in CHECKERS.items() if checker.anomalies}
    topics = ("how ", "whether ", "follows ", "judges ")
    assert [name for name, text in rules.items() if not text or text.startswith(topics)] == []
