"""One process may test several subjects, whose modules have equal names."""

from harness.subjects.adapter.adapter import load_adapter
from tests.harness.aio.programs_here import a_program, run_alone, starting_with


def test_a_program_gets_its_own_module_although_an_earlier_adapter_has_one_of_that_name(tmp_path):
    for name in ("earlier", "later"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "their_settings.py").write_text(f"NAME = {name!r}")
        a_program(tmp_path / name, starting_with(f"import their_settings; assert their_settings.NAME == {name!r}"))
    load_adapter(tmp_path / "earlier/adapter.py")  # as a run of a server does
    assert run_alone(tmp_path / "later/subject.toml").verdict.validity == "valid"
