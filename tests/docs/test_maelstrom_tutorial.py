"""The tutorial for a Maelstrom program leads from a failure to a passing test."""

import re
import sys

from tests.docs import test_tutorial
from tests.docs.test_examples import DOCS, blocks
from tests.docs.test_maelstrom_guide import SHORT_PARTITION
from tests.harness.lockstep.odd_subject import needs_virtual_time

follow = test_tutorial.follow
PAGE = "tutorials/maelstrom.md"
EDIT = re.compile(r"^```diff\n-(.*)\n\+(.*)\n```\n", re.MULTILINE)


@needs_virtual_time
def test_the_tutorial(follow, tmp_path):
    """The page edits node.py, which `follow` does not look for.

    To be quick, the sweep has one short campaign, and the repaired program gets only one nearby schedule.
    """
    page = (DOCS / PAGE).read_text().replace("sweep --for", "sweep short --for")
    start, correct, wrong, search, _, repaired, end = EDIT.split(page)
    project = tmp_path / "my-project"
    node, subject = project / "node.py", project / "subject.toml"

    assert follow(start) == [0]
    assert blocks(PAGE, "toml")[0] in subject.read_text()
    subject.write_text(subject.read_text().replace('"python3"', f'"{sys.executable}", "-S"'))
    (project / "campaigns/short.toml").write_text(SHORT_PARTITION)
    (project / "conftest.py").write_text(test_tutorial.ONE_NEARBY_SCHEDULE)

    node.write_text(node.read_text().replace(correct, wrong))
    assert follow(search) == [1, 0, 1]

    node.write_text(node.read_text().replace(wrong, repaired))
    assert follow(end) == [0]
