"""A token in the format of each service is found, and a similar value without its prefix or context is not.

The tokens are made up at run time, so that no scanner takes this file for a leak.
"""

import random
import string

import pytest

from harness.pack.token_formats import FORMATS, find_tokens


def drawn(length, alphabet=string.ascii_letters + string.digits):
    return "".join(random.Random(length).choices(alphabet, k=length))


def hexadecimal(length):
    return drawn(length, "0123456789abcdef")


TOKENS = [
    ("use {} here", "AKC" + drawn(70)),
    ("use {}.", "AKIA" + drawn(16, "QXZK234567")),
    ("use {}.", f"M{drawn(25)}.{drawn(6)}.{drawn(38)}"),
    ("use {}.", "ghs_" + drawn(36)),
    ("use {},", f"eyJ{drawn(30)}.eyJ{drawn(50)}.{drawn(43)}"),
    ("use {}.", hexadecimal(32) + "-us14"),
    ("use {}.", "npm_" + drawn(36)),
    ("use {}.", f"SG.{drawn(22)}.{drawn(43)}"),
    ("use {}.", "xoxb-2810-3377-" + drawn(24)),
    ("use {}.", f"https://hooks.slack.com/services/T0{drawn(8)}/B0{drawn(9)}/{drawn(24)}"),
    ("use {}.", "sq0csp-" + drawn(43)),
    ("use {}.", "sk_live_" + drawn(99)),
    ("use {}.", "SK" + hexadecimal(32)),
    ("jfrog login {}", "AP6" + drawn(24)),
    ("the AWS key is {}.", drawn(40)),
    ("cloudant_pw => '{}'", hexadecimal(64)),
    ("https://app:{}@app.cloudant.com", hexadecimal(64)),
    ('"ibm-cloud-key": "{}"', drawn(44)),
    ("cos_hmac_secret_access_key {}", hexadecimal(48)),
    ("//registry/:_authToken={}", "-".join(map(hexadecimal, (8, 4, 4, 4, 12)))),
    ("SL_API_KEY := {}", hexadecimal(64)),
    ("https://api.softlayer.com/soap/v3.1/{}", hexadecimal(64)),
]


@pytest.mark.parametrize(("text", "token"), TOKENS, ids=range(len(TOKENS)))
def test_the_whole_token_is_found_and_nothing_around_it(text, token):
    assert [value for _, value in find_tokens(text.format(token))] == [token]


def test_each_format_has_an_example():
    lines = [text.format(token) for text, token in TOKENS]
    assert [name for name, pattern in FORMATS if not any(map(pattern.search, lines))] == []


@pytest.mark.parametrize(
    "text",
    [
        f"commit {hexadecimal(40)}",
        f"key = {hexadecimal(64)}",
        f"monkey = {drawn(44)}",
        f"signature {drawn(86)}==",
        f"{drawn(20)}ghs_{drawn(36)}",
        f"{drawn(20)}/AKC{drawn(20)}",
    ],
    ids=range(6),
)
def test_a_hash_or_base64_data_is_no_token(text):
    assert list(find_tokens(text)) == []


def test_a_key_id_with_few_digits_is_found():
    key_id = "AKIA" + "LPNONVIUAJKEXJZ6"
    assert list(find_tokens(f"signed as {key_id}")) == [("an AWS access key ID", key_id)]
