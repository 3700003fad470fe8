import shutil
from pathlib import Path

from harness.fit.fit import RunTarget, plan_for
from harness.subjects.subject import read_subject
from tests.harness.search.test_swarms import campaign

BOX = """
name = "box"
types = ["{type}"]
durable = false
options = {options}
[roles.box]
adapter = "box.py"
faults = ["pause"]
"""


def box(folder, options="{}", type="gset"):
    shutil.copy(Path(__file__).with_name("box.py"), folder)
    (folder / "box.toml").write_text(BOX.format(type=type, options=options))
    return RunTarget("sim", read_subject(folder / "box.toml"))


def plans(name, where, seeds, outline=True):
    return [plan_for(campaign(name), seed, where, source=name, outline=outline) for seed in range(seeds)]
