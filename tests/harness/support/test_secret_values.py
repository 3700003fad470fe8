import json
from base64 import b64encode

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
    ],
)
def test_a_secret_is_replaced_and_all_else_stays(file, text):
    assert secrets_in(file, text).hidden(text) == text.replace("hunter2", "SECRET_1")


@pytest.mark.parametrize(
    ("file", "text"),
    [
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


def test_a_short_secret_leaves_other_words_whole():
    text = 'password = "admin"\ntoken = "pw"\nadministrator, admin, pw'
    assert (
        secrets_in("a.toml", text).hidden(text)
        == 'password = "SECRET_1"\ntoken = "SECRET_2"\nadministrator, SECRET_1, pw'
    )
