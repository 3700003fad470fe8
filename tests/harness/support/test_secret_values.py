import html
import json
from base64 import b64decode, b64encode, urlsafe_b64encode
from urllib.parse import quote_plus

import pytest

from harness.support.secret_values import Secrets


def secrets_in(file, text, public=()):
    secrets = Secrets(public)
    secrets.find_in_file(text, file)
    return secrets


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
    assert secrets_in(file, text).hidden(text) == text.replace("hunter2", "SECRET_1")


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
    assert secrets_in(file, text).hidden(text) == expected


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
    assert secrets_in(file, text, public=["postgres"]).found == {}


def test_a_secret_is_found_in_its_encodings():
    value = 'p@ss "word"/1'
    secrets = Secrets()
    secrets.find_in_table({"DB_PASSWORD": value, "PWD": "here"}, "the environment")
    forms = [value, json.dumps(value)[1:-1], "p%40ss%20%22word%22%2F1", b64encode(value.encode()).decode()]
    assert secrets.hidden(" | ".join([*forms, "here"])) == "SECRET_1 | SECRET_1 | SECRET_1 | SECRET_1 | here"


VALUE = 'k3<Xq&9 "Lm/7$zR+w2?>~~'
RAW = VALUE.encode()


@pytest.mark.parametrize(
    "form",
    [
        *(b64encode(b"app:x"[: 3 + offset] + RAW + b"\n").decode() for offset in range(3)),
        urlsafe_b64encode(RAW).decode(),
        RAW.hex(),
        RAW.hex().upper(),
        html.escape(VALUE),
        quote_plus(VALUE),
        json.dumps(json.dumps(VALUE)),
        str(list(RAW)),
        VALUE[:6] + "…",
        "..." + VALUE[-7:],
        VALUE[:9],
        VALUE[5:17],
        b64encode(RAW).decode()[:16],
    ],
)
def test_a_secret_is_found_within_other_bytes_and_cut_off(form):
    secrets = Secrets()
    secrets.add("password", VALUE, "a file")
    rest = secrets.hidden(f"[{form}]").split("SECRET_1")
    assert len(rest) == 2 and len("".join(rest)) <= 12

    other = Secrets()
    other.add("password", VALUE.swapcase()[::-1], "a file")
    assert other.hidden(form) == form


@pytest.mark.parametrize(
    ("encode", "decode"), [(bytes.hex, bytes.fromhex), (lambda b: b64encode(b).decode(), b64decode)]
)
def test_the_placeholder_of_a_key_can_be_decoded_like_the_key(encode, decode):
    key = encode(bytes(range(100, 132)))
    placeholder = secrets_in("a.toml", f'secret = "{key}"').hidden(key)
    assert decode(placeholder) == b"SECRET_1".ljust(32, b".")


def test_a_short_secret_leaves_other_words_whole():
    text = 'password = "admin"\ntoken = "pw"\nadministrator, admin, pw'
    assert (
        secrets_in("a.toml", text).hidden(text)
        == 'password = "SECRET_1"\ntoken = "SECRET_2"\nadministrator, SECRET_1, pw'
    )
