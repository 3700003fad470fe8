"""Each planted secret is replaced or listed, and its harmless neighbour is neither."""

import gzip
import io
import lzma
import tarfile
import zipfile
from base64 import b64decode, b64encode
from pathlib import Path

import pytest

from checkers.compose import CHECKERS
from harness.cli.parser import main
from harness.explain.figures import rule
from harness.pack.env_files import env_files_of, reveals_nothing_new
from harness.pack.placeholders import Placeholders
from harness.pack.secret_search import is_also_a_name, secrets_in, suspects_in
from harness.support.env_files import variables_in

RANDOM = "h3Zt8Qw1Xv6Bn0Rk"
OF_GITHUB = "ghp" + "_" + (RANDOM * 3)[:36]


def placeholders_of(file, text, public=()):
    placeholders = Placeholders(public)
    for name, value, spellings in secrets_in(text, file):
        if not placeholders.is_harmless(value):
            placeholders.add(name, value, file, spellings=spellings)
    return placeholders


def packed(file, text):
    return placeholders_of(file, text).secrets.in_source(text)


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
        ("notes.md", "clone it with @.", OF_GITHUB, "listed"),
        ("adapter.py", 'get(url, auth=(user, "@"))', "swordfish", "replaced"),
        ("start.sh", "mysql -h db -u root -p@ shop", "swordfish", "replaced"),
        ("start.sh", "mysql -h db -P@ shop", "330611", "stays"),
        ("start.sh", "curl -fsS -u admin:@ http://db/", "swordfish", "replaced"),
        ("adapter.py", 'run(["curl", "--user", "admin:@", url])', "swordfish", "replaced"),
        ("start.sh", "DB_PW=@", "swordfish", "replaced"),
        ("start.sh", "REDISCLI_AUTH=@ redis-cli ping", "swordfish", "replaced"),
        ("db_password.txt", "@\n", "swordfish", "replaced"),
        ("db_name.txt", "@\n", "swordfish", "stays"),
    ],
)
def test_the_name_and_the_value_decide_together(file, text, value, fate):
    text = value.join(text.rsplit("@", 1))
    placeholders = placeholders_of(file, text)
    listed = suspects_in(text, file, placeholders)
    assert (list(placeholders.found), bool(listed)) == ([value] if fate == "replaced" else [], fate == "listed")


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("subject.toml", '[options]\r\npassword = "hunter2"  # of the test cluster\r\n'),
        ("subject.toml", "options = { api_key = 'hunter2' }"),
        ("subject.toml", 'maelstrom = ["env", "DB_PASS=hunter2", "./node"]'),
        ("subject.toml", 'command = ["./node", "--auth-token", "hunter2"]'),
        ("subject.toml", 'flags = "--quiet --requirepass hunter2 --port 1"'),
        ("adapter.py", 'PASSWORD: str = "hunter2"'),
        ("adapter.py", 'connect(user="u", password=b"hunter2")'),
        ("adapter.py", 'os.environ.get("DB_PASSWORD", "hunter2")'),
        ("adapter.py", 'return f"server --bind {node.ip} --password=hunter2"'),
        ("adapter.py", 'URL = f"postgres://app:hunter2@{node.ip}/db"'),
        ("adapter.py", 'CONFIG = """\nport 1\nrequirepass hunter2\n"""'),
        ("compose.yaml", "    environment:\n      POSTGRES_PASSWORD: hunter2\n"),
        ("compose.yaml", "    environment:\n      - ROOT_SECRET=hunter2\n"),
        ("compose.yaml", "      URL: db/${PASSWORD:-hunter2}\n"),
        ("node.json", '{"secretKey": "hunter2"}'),
        ("build.gradle", "credentials { username 'u'; password 'hunter2' }"),
        ("build.gradle", "    password 'hunter2' // of the mirror"),
        ("build.gradle.kts", 'setPassword("hunter2")'),
        ("stack.xml", "<user><password>hunter2</password></user>"),
        ("stack.xml", '<property name="password" value="hunter2"/>'),
        ("app.yaml", "mail: {user: app, password: hunter2}"),
        ("app.yaml", "token: >-\r\n  hunter2\r\nport: 1\r\n"),
        ("app.yaml", "env:\n- name: DB_PASSWORD\n  value: hunter2\n"),
        ("app.yaml", "command:\n  - --password\n  - hunter2\n"),
        ("adapter.py", 'SIGNING_KEY = (\n    "hunter2"\n)'),
        ("adapter.py", 'def connect(password: str | None = "hunter2"): ...'),
        ("CHART.YAML", "{{ if x }}\ntoken: |\n  hunter2\n"),
        ("Dockerfile", "ENV NPM_TOKEN hunter2\n"),
        ("init.sql", "create user app with password 'hunter2';"),
        ("Main.java", 'source.setPassword("hunter2");'),
        ("main.go", "var password string = `hunter2`"),
        ("main.rs", 'const PASSWORD: &\'static str = "hunter2";'),
    ],
)
def test_a_secret_is_replaced_and_all_else_stays(file, text):
    assert packed(file, text) == text.replace("hunter2", "SECRET_1")


@pytest.mark.parametrize(
    ("file", "text", "value"),
    [
        ("app.yaml", 'password: "@"', "hunter{7"),
        ("app.yaml", "password: '@'", "$Zq7c41be09f3"),
        ("app.ini", "[backup]\npassphrase = @\n", "green hunter horse"),
        ("app.json", '{"url": "amqp://app:@\0mq/"}', "hun/ter2"),
        ("app.json", '{"url": "amqp://app:@\0mq/"}', "hun@ter2"),
    ],
)
def test_a_secret_may_have_signs_and_spaces(file, text, value):
    text, expected = (text.replace("@", word).replace("\0", "@") for word in (value, "SECRET_1"))
    assert packed(file, text) == expected


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("server.js", 'token = next\nconst secret = (await read("vault"))'),
        ("adapter.py", 'URL = "http://db:5432/users/a@b"'),
        ("adapter.py", "token = self.next_token\nconnect(password=given)\nif token == 'other': pass"),
        ("adapter.py", 'os.environ["DB_PASSWORD"]\nfields = ("password", "user")'),
        ("adapter.py", 'f"--password {node.options[name]} --initial-cluster-token={node.cluster}"'),
        ("adapter.py", 'connect(password="postgres", bypass="cache", key="register0")'),
        ("compose.yaml", "PASSWORD: ${FROM_OUTSIDE}\nUSE_TOKEN: true\ntoken_ttl: 3000\nSECRET: /run/secrets/db"),
    ],
)
def test_names_templates_and_public_words_are_no_secrets(file, text):
    assert placeholders_of(file, text, public=["postgres"]).found == {}


@pytest.mark.parametrize(
    ("encode", "decode"), [(bytes.hex, bytes.fromhex), (lambda b: b64encode(b).decode(), b64decode)]
)
def test_the_placeholder_of_a_key_can_be_decoded_like_the_key(encode, decode):
    key = encode(bytes(range(100, 132)))
    placeholder = packed("a.toml", f'secret = "{key}"').split('"')[1]
    assert decode(placeholder) == b"SECRET_1".ljust(32, b".")


def test_a_short_secret_leaves_other_words_whole():
    text = 'password = "admin"\ntoken = "pw"\nadministrator, admin, pw'
    assert packed("a.toml", text) == 'password = "SECRET_1"\ntoken = "pw"\nadministrator, SECRET_1, pw'
    assert [suspect.line for suspect in suspects_in(text, "a.toml", placeholders_of("a.toml", text))] == [2]


@pytest.mark.parametrize(
    ("value", "file", "text", "is_name"),
    [
        ("json", "a.py", 'import json\nTOKEN = "json"', True),
        ("admin", "a.py", 'connect(user="admin", password="admin")', True),
        ("store", "store.py", 'PASSWORD = "store"', True),
        ("redis", "a.yaml", "redis:\n  environment: {PASSWORD: redis}", True),
        ("swordfish", "a.py", 'PASSWORD = "swordfish"', False),
        (RANDOM, "a.py", f'PASSWORD = "{RANDOM}"\nlogin("{RANDOM}")', False),
    ],
)
def test_a_password_may_also_be_a_name_of_the_code(value, file, text, is_name):
    assert is_also_a_name(value, {file: text}) == is_name


def test_no_folder_is_written_until_each_suspect_is_decided(project, capsys):
    lines = f'CLUSTER = "{RANDOM}"\nPASSWORD = "itertools"\n'
    project.edit("ids/counting.py", "class Ids", f"{lines}class Ids")
    line = Path("ids/counting.py").read_text().partition("CLUSTER")[0].count("\n") + 1
    cluster, password = (f"subject/ids/counting.py:{number}" for number in (line, line + 1))
    pack = ["pack", str(project.fail()), "folder"]
    files = set(Path().iterdir())

    assert (main(pack), main([*pack, "--allow", password])) == (1, 1)
    assert set(Path().iterdir()) == files
    output = capsys.readouterr().out
    assert f"{cluster}: a random word" in output and f"{password}: the value of PASSWORD" in output
    assert RANDOM not in output
    assert main([*pack, "--redact", "subject/ids/counting.py:1"]) == 64
    assert main([*pack, "--allow", password, "--redact", cluster]) == 0
    code = Path("folder/subject/ids/counting.py").read_text()
    assert 'CLUSTER = "SECRET_' in code and 'PASSWORD = "itertools"' in code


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
def test_an_archive_with_a_secret_stays_behind(project, pack):
    project.edit("ids/counting.py", "class Ids", f'TOKEN = "{RANDOM}"\nFILES = "private.bin", "public.bin"\nclass Ids')
    Path("ids/private.bin").write_bytes(pack(f"{RANDOM}\n".encode() * 9))
    Path("ids/public.bin").write_bytes(pack(b"port 1\n" * 9))
    included = ["--include", "ids/private.bin", "--include", "ids/public.bin"]
    assert main(["pack", str(project.fail()), "folder", *included]) == 0
    assert [file.name for file in Path("folder/subject/ids").glob("*.bin")] == ["public.bin"]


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
