"""Serves a class of replicas as a program of `laws`.  Its arguments are the module and the name of the class."""

import json
import pickle
import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType

from checkers.laws.parts import parts_of

sys.modules["tests"] = ModuleType("tests")  # an installed package has this name, too
sys.modules["tests"].__path__ = [str(Path(__file__).parents[2])]
kind = getattr(import_module(sys.argv[1]), sys.argv[2])
parts = parts_of(kind)
about = {field: getattr(kind, field) for field in ("order", "once", "hear_returns_updates")}
about |= {"tell": parts.has_state, "save": parts.has_snapshot}
about["sync"] = parts.has_sync and ("connections" if parts.has_connections else "datagrams")
replicas = {}


def decoded(message):
    return pickle.loads(bytes.fromhex(message))


def carry_out(method, me=None, **call):
    arguments = [call["argument"]] if "argument" in call else []
    if method == "about":
        return about
    if method == "new":
        replicas[me] = kind(me)
        return None
    if method in ("hear", "load"):
        arguments = [decoded(arguments[0])]
    if method == "sync_receive":
        arguments = [arguments[0][0], decoded(arguments[0][1])]
    result = getattr(replicas[me], method)(*arguments)
    if method in ("requests", "value") or result is None:
        return result
    return pickle.dumps(result).hex()


for line in sys.stdin:
    call = json.loads(line)
    try:
        answer = {"result": carry_out(**call)}
    except ValueError as error:
        answer = {"error": str(error)}
    print(json.dumps({"id": call["id"], **answer}, default=sorted), flush=True)
