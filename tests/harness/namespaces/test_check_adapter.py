"""`check-subject` tells a wrong adapter from a wrong system."""

import pytest

from harness.diagnose.check_subject import adapter
from harness.diagnose.check_subject.check import check_subject
from harness.plan.stored_plan import read_plan
from tests.harness.namespaces.servers_here import a_server, needs_namespaces

CLIENT = "class Client(Client):\n def "
STRINGS = CLIENT + "read(self, key): return list(map(str, super().read(key)))"
INVENTS = """
class Client(Client):
    def __init__(self, node):
        super().__init__(node)
        self.node = node

    def read(self, key):
        (self.node.shared / self.node.name).touch()
        return super().read(key) | ({-1} if len(list(self.node.shared.iterdir())) > 1 else set())

    def ready(self):
        super().read("")
"""


@needs_namespaces
@pytest.mark.parametrize(
    ("code", "exit_code", "said"),
    [
        pytest.param("", 0, "the adapter works\n", id="right"),
        pytest.param(STRINGS, 64, "even for one client on one node", id="strings"),
        pytest.param(
            CLIENT + "leader(self): return boss", 64, "never succeeded: NameError", id="typo", marks=pytest.mark.nightly
        ),
        pytest.param(INVENTS, 1, "the system fails even without faults", id="system"),
    ],
)
def test_the_conclusion_names_the_cause(tmp_path, monkeypatch, capsys, code, exit_code, said):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(adapter, "LOAD_S", 1.3)
    subject = a_server(tmp_path, code=code, toml='offers = ["leader"]' * ("leader" in code))
    assert check_subject(subject.file) == exit_code
    assert said in capsys.readouterr().out
    assert [read_plan(path) for path in tmp_path.rglob("plan.json")]
