"""What a careless program says: each secret that it can reach, in each form."""

import base64
import html
import json
import os
import sys
from pathlib import Path
from urllib.parse import quote, urlsplit

PASSED_ON = ("SHOP_A", "SHOP_URL", "SHOP_OF_OPTIONS", "SHOP_OF_SERVICE")


def secrets():
    found = [os.environ[name] for name in PASSED_ON if name in os.environ]
    found += [urlsplit(value).password for value in found if "://" in value]
    for file in (Path(__file__).with_name(".env"), Path("/run/secrets/shop")):
        if file.exists():
            found.append(file.read_text().strip().split("=", 1)[-1])
    return found


def lines():
    for secret in secrets():
        raw = secret.encode()
        encoded = [base64.b64encode(b"user:"[:skip] + raw).decode() for skip in (0, 4, 5)]
        yield " ".join(["told", secret, repr(raw), json.dumps(secret), quote(secret), html.escape(secret), raw.hex()])
        yield " ".join(["told", *encoded])


def chatter():
    for line in lines():
        print(line, file=sys.stderr, flush=True)


def error():
    return RuntimeError("told " + " ".join(secrets()))


def start(data):
    """The node cannot start twice."""
    chatter()
    if (data / "settings").exists():
        raise error()
    (data / "settings").write_text("\n".join(lines()))
    (data / "settings.bin").write_bytes("\0".join(lines()).encode())
