"""The tables of faults have each kind of subject, say what a fault needs, and ask nothing of this machine."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from docs import fault_tables
from docs.fault_tables import KEYS, TOOLS, UNMODIFIED, WRITTEN_FOR_THE_HARNESS, Column
from faults.kinds import ROWS
from harness.backends import registry
from harness.backends.local import disks, slow_syncs, vdso_clock
from harness.backends.namespaces import faketime, server_clocks

PAGE = (Path(__file__).parents[2] / "docs" / "reference/faults-and-backends.md").read_text()


def cells(kind, backend):
    return dict(fault_tables.rows([Column(kind, backend)]))


def test_each_kind_of_subject_has_a_column(tmp_path):
    fault_tables._write_programs(tmp_path)
    columns = (*UNMODIFIED, *WRITTEN_FOR_THE_HARNESS)
    assert {fault_tables._subject(column.kind, [], tmp_path).kind for column in columns} == registry._TABLE.keys()


def test_a_cell_names_what_the_subject_and_the_machine_need():
    compose = cells("compose", "docker")
    assert compose["`partition`"] == "yes"
    assert compose["`skew`"] == "`clock`, vDSO"
    assert compose['`kill`, `"lose-unsynced"`'] == "disk images"
    assert compose["`upgrade`"] == "-"


def test_a_cell_names_the_transport_and_the_wiring():
    mesh = cells("mesh", "docker")
    assert mesh["`link`, `loss`"] == "QUIC"
    assert mesh['`partition`, `by = "filter"`'] == "direct"


@pytest.mark.parametrize("column", [Column("server", "local"), Column("image", "docker")], ids=str)
def test_the_tables_ask_nothing_of_this_machine(column, monkeypatch):
    def asked(*arguments, **options):
        pytest.fail("the machine was asked")

    for module, name in [
        (subprocess, "Popen"),
        (shutil, "which"),
        (os, "geteuid"),
        (disks, "disk_images"),
        (slow_syncs, "strace"),
        (faketime, "libfaketime"),
        (vdso_clock, "why_no_vdso_clock"),
        (server_clocks, "why_no_vdso_clock"),
    ]:
        monkeypatch.setattr(module, name, asked)
    assert cells(*column)["`slow-disk`"] == "strace"


def test_capabilities_that_differ_cannot_share_a_row(monkeypatch):
    monkeypatch.setitem(ROWS, "kill-torn", ROWS["kill-keep"])
    with pytest.raises(ValueError, match="kill-torn differs"):
        cells("mesh", "local")


def test_the_legend_explains_each_condition():
    legend = " ".join(re.findall(r"^\|(.*?)\|", PAGE.partition("\n## ")[0], re.M))
    assert [condition for condition in (*KEYS, *TOOLS) if condition not in legend] == []
