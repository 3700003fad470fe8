"""How an adapter is written must not change what planning sees in it.  Python itself is the oracle."""

import asyncio
import inspect
import sys
from pathlib import Path

import pytest

from harness.subjects.adapter.adapter import load_adapter
from harness.subjects.adapter.outline import has_hook, starts_a_program

START = "\nasync def start(node):\n    return Actions()\n"
MODULES = {
    "outline_base.py": "class Signer:\n    def sign(self, part): ...\nasync def start(node): return Signer()\n",
    "outline_plain.py": "def start(node): ...\n",
    "outline_package/__init__.py": "from .keys import Keys\n",
    "outline_package/keys.py": "class Keys:\n    def sign(self, part): ...\n",
}


@pytest.fixture
def adapter(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    for name, text in MODULES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    yield tmp_path / "adapter.py"
    for name in [name for name in sys.modules if name.startswith("outline_")]:
        del sys.modules[name]


def really_signs(adapter: Path) -> bool:
    actions = asyncio.run(load_adapter(adapter).start(None))
    try:
        inspect.signature(actions.sign).bind({})
    except (AttributeError, TypeError):
        return False
    return True


@pytest.mark.parametrize(
    ("text", "signs"),
    [
        ("class Actions:\n def sign(self, part: dict[str, int]) -> dict[str, int]: ...", True),
        ("class Actions:\n def sign(this, part, /, key=(1, 2), *, fast=True): ...", True),
        ("class Actions:\n def sign(self, *parts): ...", True),
        ("class Actions:\n def sign(self, part, *, key): ...", False),
        ("class Actions:\n def sign(self, key, value): ...", False),
        ("class Actions:\n def sign(self): ...", False),
        ("class Actions:\n @staticmethod\n def sign(part): ...", True),
        ("class Actions:\n @staticmethod\n def sign(key, value): ...", False),
        ("class Actions:\n @classmethod\n def sign(cls, part): ...", True),
        ("class Actions:\n @(lambda method: method)\n def sign(self, part): ...", True),
        ("class Actions:\n if True:\n  def sign(self, part): ...", True),
        ("class Actions:\n def seal(self, part): ...\n sign = seal", True),
        ("class Actions:\n def seal(self, key, value): ...\n sign = seal", False),
        ("def seal(self, part): ...\nclass Actions: ...\nActions.sign = seal", True),
        ("class Actions:\n def __init__(self):\n  self.sign = lambda part: part", True),
        ("class Actions:\n def __init__(self):\n  self.sign = -1 if False else 1\n sign = None", False),
        ('class Actions:\n """\n def sign(self, part): ...\n """', False),
        ("class Key:\n def sign(self, data): ...\nclass Actions: ...", False),
        ("class Key:\n def sign(self, data): ...\nclass Actions:\n def __getattr__(self, _): return Key().sign", True),
        ("class Key:\n def sign(self, data): ...\ndef Actions(): return Key()", True),
        ("from outline_base import Signer\nclass Actions(Signer): ...", True),
        ("from outline_base import Signer\nclass Actions(Signer):\n sign = None", False),
        ("from outline_base import Signer as Actions", True),
        ("from outline_base import Signer as Actions\nclass Actions(Actions): ...", True),
        ("from outline_base import *\nclass Actions(Signer): ...", True),
        ("import outline_base as base\nclass Actions(base.Signer): ...", True),
        ("import outline_package.keys\nActions = outline_package.keys.Keys", True),
        ("try:\n from outline_package import Keys\nexcept ImportError:\n raise\nclass Actions(Keys): ...", True),
    ],
)
def test_a_hook_is_seen_just_if_python_can_call_it(adapter, text, signs):
    adapter.write_text(text + START)
    assert has_hook(adapter, "sign", is_asyncio=True) == really_signs(adapter) == signs


@pytest.mark.parametrize(
    ("source", "is_program"),
    [
        (b"from outline_base import (\n    start,\n)", True),
        (b"try:\n    from a_library import start\nexcept ImportError:\n    raise", True),
        (b"from a_library import run as start", True),
        (b"import outline_base\nstart = outline_base.start", True),
        (b"from outline_base import *", True),
        (b"if True:\n    async def start(node): ...", True),
        (b"\xef\xbb\xbfasync def start(node): ...", True),
        (b"# coding: latin-1\nNAME = '\xe9'\nasync def start(node): ...", True),
        (b"type Key = str\ndef first[T](items):\n    return f'{items['a']}'\nasync def start(node): ...", True),
        (b"def start(node): ...\nclass Client: ...  # of the command line", True),
        (b"def start(): ...\ndef command(node): ...", False),
        (b"from a_library import *\ndef start(): ...\nclass Client: ...", False),
        (b"from outline_plain import start\ndef command(node): ...", False),
        (b"from outline_base import *\ndef command(node): ...", False),
        (b"from a_library import start as launch", False),
        (b"from time import sleep  # for a slow start", False),
        (b'"""\nasync def start(node): ...\n"""', False),
        (b"class Client:\n    async def start(self): ...", False),
        (b"from adapter import start, Client", False),
        (b"\x00\xff(", False),
    ],
)
def test_a_program_is_told_from_a_server(adapter, source, is_program):
    adapter.write_bytes(source)
    assert starts_a_program(adapter) == is_program
