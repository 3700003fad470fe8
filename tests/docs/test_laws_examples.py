"""What docs/reference/crdt-laws.md shows is true, and so are the findings in libraries for Python."""

import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from checkers.laws import LawBroken, laws
from tests.further_cases import nightly

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLES = DOCS / "examples" / "crdt-laws"


def test_the_laws_find_a_bug_in_crdt_merge():
    pytest.importorskip("crdt_merge", reason="its licence forbids some uses, so `make setup` does not install it")
    with pytest.raises(LawBroken, match=r"b shows {'x'}, but a showed set\(\)"):
        runpy.run_path(str(EXAMPLES / "crdt_merge_orset.py"))["test_set"]()


def test_the_laws_find_that_pycrdt_loses_a_letter():
    with pytest.raises(LawBroken, match="shows '☃', but a showed '☃a'"):
        runpy.run_path(str(EXAMPLES / "pycrdt_text.py"))["test_text"]()


@pytest.mark.parametrize(
    ("example", "finding"),
    [
        *nightly(("pycrdt_map.py", "with the same updates")),
        ("crdts_counter.py", "a shows 1, but its updates mean 2"),
        ("py3crdt_orset.py", "a.value raised TypeError"),
    ],
)
def test_an_example_shows_its_finding(example, finding):
    (test,) = [value for name, value in runpy.run_path(str(EXAMPLES / example)).items() if name.startswith("test_")]
    with pytest.raises(LawBroken, match=re.escape(finding)):
        test()


def test_the_same_text_keeps_the_law_with_ascii_letters():
    text = runpy.run_path(str(EXAMPLES / "pycrdt_text.py"))["YText"]
    text.letters = "ab"
    laws(text, max_examples=10)()


def test_the_findings_name_each_example():
    findings = (DOCS / "findings.md").read_text()
    assert [path.name for path in EXAMPLES.glob("*.py") if path.name not in findings] == []


needs_loro = pytest.mark.skipif(sys.version_info >= (3, 15), reason="loro has no wheels for this Python")


@pytest.mark.nightly
@needs_loro
def test_the_laws_find_that_loro_panics():
    """A document that has panicked does so again when it is freed, so this runs in a process of its own."""
    imports = "from loro_map import LoroMap; from checkers.laws import laws"
    search = f"{imports}; laws(LoroMap, derandomize=True, max_examples=1000)()"
    done = subprocess.run([sys.executable, "-Bc", search], cwd=EXAMPLES, capture_output=True, text=True, check=False)
    assert ".do raised PanicException: counter should be continuous" in done.stderr


@pytest.mark.nightly
@needs_loro
def test_nothing_is_found_in_loro_with_a_new_id_after_each_restart():
    class WithNewId(runpy.run_path(str(EXAMPLES / "loro_map.py"))["LoroMap"]):
        has_written = False

        def do(self, request):
            while not self.has_written and self.doc.oplog_vv.get_last(self.doc.peer_id) is not None:
                self.doc.peer_id += 26
            self.has_written = True
            return super().do(request)

    laws(WithNewId, max_examples=20)()


def test_the_cart_of_the_document_is_wrong_in_the_way_that_it_shows():
    page = (DOCS / "reference/crdt-laws.md").read_text()
    example, printed = re.findall(r"```(?:python)?\n(.*?)```", page, re.DOTALL)[:2]
    names: dict = {}
    exec(example, names)
    with pytest.raises(LawBroken) as broken:
        names["test_cart"]()
    shown = printed.partition("...")[0].removeprefix("LawBroken: ").rstrip()
    assert str(broken.value).startswith(shown)
