"""Configures logging for the process of a node.  An embedded node leaves this to its program."""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def logging_to_stderr() -> Iterator[None]:
    """Within the block, standard error gets the node's own lines from INFO on, and few lines of its libraries."""
    handlers = {
        "knhk_mesh": _own_lines(),
        "quic": logging.NullHandler(),  # aioquic logs the errors of other ends, so a stranger could fill the log
        "opentelemetry": _first_of_each_kind(),  # while the collector is absent, the SDK warns at every export
    }
    own = logging.getLogger("knhk_mesh")
    level = own.level
    own.setLevel(logging.INFO)
    for name, handler in handlers.items():
        logging.getLogger(name).addHandler(handler)
    try:
        yield
    finally:
        own.setLevel(level)
        for name, handler in handlers.items():
            logging.getLogger(name).removeHandler(handler)


def _own_lines() -> logging.Handler:
    formatter = logging.Formatter("%(asctime)s.%(msecs)03dZ %(levelname)s %(message)s", "%Y-%m-%dT%H:%M:%S")
    formatter.converter = time.gmtime
    handler = logging.StreamHandler()
    handler.setFormatter(formatter)
    # The error that ends the node is left out, because the process prints it as its last line.
    handler.addFilter(lambda record: record.exc_info is None)
    return handler


def _first_of_each_kind() -> logging.Handler:
    warned: set[str] = set()

    def is_first(record: logging.LogRecord) -> bool:
        first = record.msg not in warned
        warned.add(record.msg)
        return first

    handler = logging.StreamHandler()
    handler.addFilter(is_first)
    return handler
