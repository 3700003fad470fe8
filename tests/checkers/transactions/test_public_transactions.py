"""The verdicts of Elle's own tests.  The files are read where they are."""

import csv
import gzip
import json
import os
from pathlib import Path

import pytest

import knhk
from harness.cli.parser import main
from harness.dev.bench.linearizable import HISTORIES
from harness.support.places import ROOT

PUBLIC = Path(os.environ.get(HISTORIES, ROOT.parent / "shared" / "histories"))
pytestmark = pytest.mark.skipif(
    not (PUBLIC / "expected.tsv").is_file(), reason=f"{HISTORIES} names no folder with public histories"
)


def test_the_files_get_their_verdicts(capsys):
    rows = csv.DictReader((PUBLIC / "expected.tsv").read_text().splitlines(), delimiter="\t")
    rows = [row for row in rows if row["model"] == "list-append"]
    for row in rows:
        models = row["options"].removeprefix("consistency=")
        code = main(["check", str(PUBLIC / row["file"]), "--model", "list-append", "--consistency-models", models])
        assert code == ["valid", "invalid"].index(row["verdict"]), row
        assert row["anomalies"].strip("-") in capsys.readouterr().out
    assert rows


def test_the_histories_in_elles_tests_get_their_verdicts():
    cases = list(map(json.loads, gzip.decompress((PUBLIC / "elle/verdicts.jsonl.gz").read_bytes()).splitlines()))
    for case in cases:
        events = [dict(zip(("process", "type", "value"), event, strict=True)) for event in case["history"]]
        found = knhk.check(events, "list-append", consistency_models=case["models"])
        assert found.validity == {True: "valid", False: "invalid", "unknown": "unknown"}[case["valid"]], case
    assert cases
