"""Recognizes the API tokens of well-known services by their format, such as `ghp_` and 36 characters for GitHub.

`secret_search` calls this module for each packed file, variable and log line.  It finds the tokens that no name gives
away, such as one in the middle of a sentence.  Only the text is examined: no token is sent anywhere to be verified.

The formats are listed here because the usual scanner cannot be a dependency.  Two distributions install its package
`detect_secrets`, so depending on either would overwrite the other in a user's environment.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from harness.support.random_words import looks_random

LINE_CHARS_MAX = 20_000
"""Only this many characters of a line are searched, which bounds the time spent on minified code."""

_WORD_START = r"(?<![^\W_])"
"""A token must not follow a letter or a digit, because long Base64 data contains any short prefix by chance."""
_REST_OF_WORD = re.compile(r"[\w-]*")
_LONG_WORD = re.compile(r"\w{20}")
_CREDENTIAL = "(?:key|token|pass(?:word)?|pwd?)"


class TokenFormat(NamedTuple):
    """`pattern` has the token in its group `token`.  `description` names the token in the output of `pack`."""

    description: str
    pattern: re.Pattern[str]


def _standalone(description: str, token: str) -> TokenFormat:
    """Return the format of a token that is recognizable on its own, usually by its prefix."""
    return TokenFormat(description, re.compile(rf"{_WORD_START}(?P<token>{token})"))


def _in_context(description: str, context: str, token: str) -> TokenFormat:
    """Return the format of a token that looks like any hash, and is recognizable only by the text before it."""
    return TokenFormat(description, re.compile(rf"(?i:{context})(?P<token>{token})"))


def _assignment_to(name: str) -> str:
    """Return a pattern for the text before a value in `name=value`, `"name": "value"`, `name value` and the like."""
    return rf"""\b{name}["']?\]?(?: *(?:=>?|:[:=]?) *| +)["']?"""


FORMATS = (
    _standalone("an Artifactory API key", r"""(?<![^\s=:"'])AKC[A-Za-z\d]{10,200}(?![^\s"'])"""),
    _standalone("an AWS access key ID", r"(?<!_)(?:AKIA|ASIA|ABIA|ACCA|A3T[A-Z\d])[A-Z\d]{16}\b"),
    _standalone("a Discord bot token", r"[MNO][\w-]{23,25}\.[\w-]{6}\.[\w-]{27}"),
    _standalone("a GitHub token", r"gh[oprsu]_\w{36}"),
    _standalone("a JSON Web Token", r"eyJ[\w=-]+\.[\w=-][\w.+/=-]*"),
    _standalone("a Mailchimp API key", r"[a-z\d]{32}-us\d"),
    _standalone("an npm token", r"npm_[A-Za-z\d-]{36}"),
    _standalone("a SendGrid API key", r"SG\.[\w-]{22}\.[\w-]{43}"),
    _standalone("a Slack token", r"(?i:xox[aboprs](?:-\d+)+-[a-z\d]+)"),
    _standalone("a Slack webhook", r"(?i:https://hooks\.slack\.com/services/T\w+/B\w+/\w+)"),
    _standalone("a Square OAuth secret", r"sq0csp-[\w\\-]{43}"),
    _standalone("a Stripe API key", r"[rs]k_live_[A-Za-z\d]{24}"),
    _standalone("a Twilio ID or API key", r"(?:AC|SK)[a-z\d]{32}"),
    _in_context(
        "an Artifactory password",
        r"""(?:artif|jfrog|buildkit).{0,200}[\s=:"']""",
        r"""AP[A-F\d][A-Za-z\d]{8,200}(?![^\s"'])""",
    ),
    _in_context("an AWS secret access key", rf"aws.{{0,20}}?{_CREDENTIAL}.{{0,20}}?\b", r"[A-Za-z\d+/]{40}\b"),
    _in_context(
        "a Cloudant credential",
        _assignment_to(f"(?:cloudant|clou|cl)[_-]?(?:api)?{_CREDENTIAL}"),
        r"(?i:[a-f\d]{64}|[a-z]{24})",
    ),
    _in_context("a Cloudant credential", r"https?://[\w-]+:", r"(?i:[a-z\d]{24,64}(?=@[\w-]+\.cloudant\.com))"),
    _in_context(
        "an IBM Cloud API key",
        _assignment_to(f"(?:ibm[_-]?)?(?:cloud[_-]?)?(?:iam)?[_-]?(?:api|platform)?[_-]?{_CREDENTIAL}"),
        r"[\w-]{44}(?![\w-])",
    ),
    _in_context(
        "an IBM Cloud HMAC key",
        _assignment_to("(?:(?:ibm)?[_-]?cos[_-]?(?:hmac)?)?[_-]?secret[_-]?(?:access)?[_-]?key"),
        r"(?i:[a-f\d]{48}(?![a-f\d]))",
    ),
    _in_context("an npm token", r"(?:_authToken|NPM[ _-]?TOKEN).{0,5}?(?:NpmToken\.)?", r"[a-z\d-]{36}"),
    _in_context(
        "a SoftLayer API key",
        _assignment_to(f"(?:softlayer|sl)[_-]?(?:api)?[_-]?{_CREDENTIAL}"),
        r"[A-Za-z\d]{64}",
    ),
    _in_context("a SoftLayer API key", r"https?://api\.softlayer\.com/soap/v3(?:\.1)?/", r"[A-Za-z\d]{64}"),
)
"""Private keys and passwords in URLs are not listed, because `harness.support.secret_values` finds those.  Azure's
storage keys are not listed either: they are any 64 bytes in Base64, and so is each Ed25519 signature."""


def _may_have_token(line: str) -> bool:
    """Return whether `line` is worth searching.  A short token, such as an AWS key ID, need not look random."""
    return _LONG_WORD.search(line) is not None or looks_random(line)


def find_tokens(text: str) -> Iterator[tuple[str, str]]:
    """Yield the description and the value of each token in `text`."""
    for line in filter(_may_have_token, text.splitlines()):
        for description, pattern in FORMATS:
            for match in pattern.finditer(line, 0, LINE_CHARS_MAX):
                # Services lengthen their tokens over time, so take the rest of the word, too.
                rest = _REST_OF_WORD.match(line, match.end("token"))
                assert rest is not None
                yield description, (match["token"] + rest[0]).rstrip("=")
