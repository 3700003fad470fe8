"""The tutorials call the server that `knhk init` writes correct, so a new project must not begin with a red run."""

import knhk
from harness.cli.parser import main

FAILED_SYNC = """
name = "failed-sync"
shows = "The zeros that a failed sync leaves in the journal spoil no earlier write."
cluster = { nodes = 1 }
load = { duration_s = 1 }
workloads = [{ type = "gset", rate = 50, objects = 1 }]
faults = [
    { fault = "disk", error = "sync", nodes = [0], start_s = 0.2, duration_s = 0.3 },
    { fault = "kill", disk = "lose-unsynced", nodes = [0], start_s = 0.7, duration_s = 0.1 },
]
"""


def test_a_failed_sync_loses_no_earlier_write(tmp_path):
    assert main(["init", str(tmp_path), "--template", "asyncio"]) == 0
    campaign = tmp_path / "failed-sync.toml"
    campaign.write_text(FAILED_SYNC)
    run = knhk.run(campaign, seed=0, subject=tmp_path / "subject.toml", store=tmp_path / "store")
    assert run.verdict.validity == "valid"
