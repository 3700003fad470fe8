"""Reads certifi's certificate authorities only when a TLS context needs them.

An HTTP client such as httpx reads them when it is made, even if it never speaks TLS.  That would be the largest single
call in a run.  Any other file is read at once, so the program gets its errors in the usual place.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import Any

from harness.support.frames import is_installed

BUNDLE = "/certifi/cacert.pem"
NEED_THEM = ("_wrap_bio", "get_ca_certs", "cert_store_stats")
"""Each connection goes through `_wrap_bio`, also that of a blocking socket."""
_UNREAD = "knhk_unread_authorities"


def install() -> None:
    load = ssl.SSLContext.load_verify_locations

    def load_later(context: ssl.SSLContext, cafile: Any = None, capath: Any = None, cadata: Any = None) -> None:
        is_bundle = isinstance(cafile, str) and cafile.endswith(BUNDLE) and is_installed(cafile)
        if is_bundle and capath is None and cadata is None and Path(cafile).is_file():
            vars(context).setdefault(_UNREAD, []).append(cafile)
        else:
            load(context, cafile, capath, cadata)

    def after_loading(method: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(method)
        def call(context: ssl.SSLContext, *args: Any, **options: Any) -> Any:
            for file in vars(context).pop(_UNREAD, ()):
                load(context, file)
            return method(context, *args, **options)

        return call

    ssl.SSLContext.load_verify_locations = load_later  # type: ignore[method-assign,assignment]
    for name in NEED_THEM:
        setattr(ssl.SSLContext, name, after_loading(getattr(ssl.SSLContext, name)))
