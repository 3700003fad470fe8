"""A secret is replaced where it is a secret, and a name with the same text stays."""

from base64 import b64encode
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.pack import secret_search
from harness.pack.name_collisions import hits_to_redact, record_collisions, redact_value
from harness.support.secret_values import Secrets

RANDOM = "k7Qx2Vb9Zr4Tn8Wd"


def packed(texts):
    secrets = Secrets()
    for name, text in texts.items():
        secret_search.find_in_file(secrets, text, name)
    record_collisions(secrets, texts)
    hidden = {name: secrets.hidden(text, hits=hits_to_redact(secrets, text, name)) for name, text in texts.items()}
    return hidden, secrets


@pytest.mark.parametrize(
    ("value", "file", "text"),
    [
        ("json", "a.py", 'import json\nfrom os import json as j\nTOKEN = "@"'),
        ("class", "a.py", 'class A:\n    password: str = "@"'),
        ("admin", "a.py", 'admin_port = 1\nconnect(user="admin", password="@")\nif password == "@": pass'),
        ("peer", "a.py", 'PASSWORD = "@"\nprint(f"{self.peer}", getattr(self, "peer"))'),
        ("open_connection", "a.py", 'SECRET = "@"\nasyncio.open_connection()'),
        ("db1", "a.py", 'password = "@"\nlogin(password=db1)'),
        ("store", "a.py", 'store.open("redis://app:@@db/store", ["--password", "@"])'),
        ("store", "store.py", 'PASSWORD = "@"\nMODULE = "store"'),
        ("main", "a.go", 'package main\nconst password = "@"'),
        ("static", "a.rs", 'const TOKEN: &\'static str = "@";'),
        ("node", "a.js", "const node = {password: '@'}"),
        ("types", "a.toml", 'types = ["gset"]\noptions = { types = 1, password = "@" }'),
        ("worker", "a.toml", 'jobs = ["worker"]\n[roles.worker]\ntoken = "@"'),
        ("redis", "a.yaml", "redis:\n  image: redis:7\n  environment: {PASSWORD: @}\napi:\n  depends_on: [redis]"),
        ("port", "a.json", '{"port": 1, "password": "@"}'),
        ("node", "Dockerfile", "FROM node:22\nENV DB_PASSWORD=@\nCMD node server.js"),
        ("echo", "a.sh", "PASSWORD=@\necho ready\n"),
    ],
)
def test_only_the_secret_is_replaced(value, file, text):
    def filled(word):
        return text.replace("@@", "@\0").replace("@", word).replace("\0", "@")

    hidden, _ = packed({file: filled(value)})
    assert hidden[file] == filled("SECRET_1")


@pytest.mark.parametrize(
    ("value", "file", "text"),
    [
        ("swordfish", "b.py", 'login("root", "@")  # the word is @'),
        ("swordfish", "b.py", 'USERS = {"@": "root"}\nSQL = """\n@\n"""'),
        ("swordfish", "b.go", "var script = `\n@\n`"),
        ("swordfish", "b.rs", 'send(r#"["@"]"#)'),
        ("c3dvcmQ=", "b.sh", "login @"),
        ("swordfish", "b.sh", "redis-cli -a @ ping"),
        ("swordfish", "b.yaml", "command: [login, @]"),
        (RANDOM, "b.json", '{"@": "root"}'),
    ],
)
def test_a_secret_that_is_no_name_is_replaced_everywhere(value, file, text):
    hidden, _ = packed({"a.py": f'PASSWORD = "{value}"', file: text.replace("@", value)})
    assert hidden[file] == text.replace("@", "SECRET_1")


def test_logs_and_variables_keep_the_name_and_lose_the_secret():
    _, secrets = packed({"gateway.py": 'PASSWORD = "gateway"'})
    log = f'File "gateway.py": password=gateway, sent as {b64encode(b"gateway").decode()}'
    hidden = secrets.hidden(log, hits=hits_to_redact(secrets, log))
    assert hidden == 'File "gateway.py": password=SECRET_1, sent as SECRET_1'
    assert [redact_value(secrets, name, "gateway") for name in ("DB_PASSWORD", "ROLE")] == ["SECRET_1", "gateway"]


def test_a_folder_replays_although_its_passwords_are_names(project, capsys):
    names = ["counting", "itertools", "return", "adapter", "generate", "kill", "deadline_s", "subject"]
    lines = "".join(f'PASSWORD = "{value}"\n' for value in (*names, "swordfish"))
    project.edit("ids/counting.py", "class Ids", f"{lines}class Ids")
    assert main(["pack", str(project.fail()), "folder"]) == 0
    code = Path("folder/subject/ids/counting.py").read_text()
    assert code.count('PASSWORD = "SECRET_') == len(names) + 1
    assert "which is also a name" in capsys.readouterr().out
