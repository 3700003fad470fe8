"""The verdicts of Elle's and AWDIT's own tests.  The files are read where they are."""

import csv
import gzip
import json
import re

import pytest

import knhk
from harness.cli.parser import main
from tests.public_histories import PUBLIC, needs_public_histories

pytestmark = needs_public_histories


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


def awdit_events(text):
    """A line is a step, a row of "-" ends a transaction, and a row of "=" a session."""
    for process, session in enumerate(re.split(r"^=+$", text, flags=re.M)):
        for transaction in re.split(r"^-+$", session, flags=re.M):
            steps = [[f, int(key), int(value)] for f, key, value in re.findall(r"([rw]) (\d+) (\d+)", transaction)]
            yield {"process": process, "type": "ok", "f": "txn", "value": steps}


@pytest.mark.parametrize(("model", "folders"), [("read-atomic", {"read-atomic", "causal"}), ("causal", {"causal"})])
def test_the_histories_of_awdit_get_their_verdicts(model, folders):
    """The files are Lasse Overgaard Møldrup's.  A file's folder is the strongest model that it satisfies."""
    paths = sorted((PUBLIC / "awdit").rglob("*.txt"))
    for path in paths:
        events = list(awdit_events(path.read_text()))
        holds = path.relative_to(PUBLIC / "awdit").parts[0] in folders
        found = knhk.check(events, "rw-register", consistency_models=model)
        assert found.validity == ("valid" if holds else "invalid"), path
        if not holds:
            stronger = knhk.check(events, "rw-register", consistency_models="strong-session-snapshot-isolation")
            assert stronger.validity == "invalid" and model in stronger.figures["rules_out"], path
    assert len(paths) == 22
