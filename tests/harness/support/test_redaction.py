"""A value is redacted because of where it came from, in each form in which a program may print it."""

import html
import json
from base64 import b64encode, urlsafe_b64encode
from urllib.parse import quote_plus

import pytest

from harness.support.redaction import Secrets, known_secrets, redact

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
    rest = Secrets({VALUE: "${A}"}).in_text(f"[{form}]").split("${A}")
    assert len(rest) == 2 and len("".join(rest)) <= 12
    assert Secrets({VALUE.swapcase()[::-1]: "${A}"}).in_text(form) == form


@pytest.mark.parametrize(
    ("name", "value", "is_secret"),
    [
        ("DB_PW", "Swordfish", True),
        ("ANY_NAME", "k7Qx2Vb9Zr4Tn8Wd", True),
        ("ANY_NAME", "/k7Qx2Vb9Zr4Tn8Wd+Aa=", True),
        ("PIN", "83920174", True),
        ("PORT", "543210", False),
        ("MODE", "fast", False),
        ("STAGE", "production", False),
        ("VERSION", "v10.22.3", False),
        ("TOOLS", "/usr/local/bin:/usr/bin", False),
        ("LANG", "de_DE.UTF-8", False),
    ],
)
def test_a_variable_is_a_secret_unless_it_is_short_or_public(monkeypatch, name, value, is_secret):
    monkeypatch.setenv(name, value)
    assert redact(f"got {value}.") == (f"got ${{{name}}}." if is_secret else f"got {value}.")


def test_the_password_of_a_url_goes_with_and_without_a_variable(monkeypatch):
    monkeypatch.setenv("DATABASE_URL", url := "postgres://shop:p%40ss-w0rd@db/shop")
    assert (
        redact(f"{url} refused p%40ss-w0rd, or p@ss-w0rd")
        == "${DATABASE_URL} refused ${DATABASE_URL}, or ${DATABASE_URL}"
    )
    assert redact("amqp://app:swordfish@mq password=hunter2") == "amqp://app:***@mq password=***"
    harmless = "http://db:5432/users/a@b token=170000"
    assert redact(harmless) == harmless


def test_data_loses_only_whole_secrets_so_different_values_stay_different(monkeypatch):
    monkeypatch.setenv("KEY", key := "k7Qx2Vb9Zr4Tn8Wd")
    event = {"value": [key, key[:12], key[:13], 7], "error": f"bad key {key[:12]}"}
    assert known_secrets().in_data(event) == {"value": ["${KEY}", key[:12], key[:13], 7], "error": "bad key ${KEY}"}


def test_a_text_file_gets_names_and_a_binary_file_keeps_its_offsets(tmp_path):
    (text := tmp_path / "log").write_bytes(b"\xff %b\r\n" % RAW)
    (binary := tmp_path / "db").write_bytes(b"\0%b\0" % RAW)
    for file in (text, binary):
        Secrets({VALUE: "${A}"}).in_file(file)
    assert (text.read_bytes(), binary.read_bytes()) == (b"\xff ${A}\r\n", b"\0%b\0" % (b"*" * len(RAW)))
