"""The harness says what to do at the moment when a user meets one of its limits, and is silent otherwise."""

import sys
from pathlib import Path

import pytest

from harness.backends.namespaces import lost_replies
from harness.backends.namespaces.doctor import nftables
from harness.cli.parser import main
from harness.fit.cluster import images
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from harness.support.errors import HostError
from harness.support.named import describe, describe_import_error
from harness.support.runner_directories import RUNNER_VARIABLE


@pytest.fixture
def empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.usefixtures("empty_folder")
@pytest.mark.parametrize(("name", "fitting_helps"), [("crash", True), ("bank", False)])
def test_a_skipped_copy_of_a_bundled_campaign_names_fit_if_that_helps(
    capsys: pytest.CaptureFixture[str], name: str, fitting_helps: bool
) -> None:
    main(["init", "--template", "asyncio"])
    Path("copy.toml").write_text(bundled()[name].read_text())
    assert main(["run", "copy.toml"]) == 2
    assert ("[fit] with enabled = true" in capsys.readouterr().out) == fitting_helps


@pytest.mark.usefixtures("empty_folder")
@pytest.mark.parametrize("is_there", [True, False])
def test_a_simulated_server_without_its_image_gets_one_warning(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], is_there: bool
) -> None:
    def unpacked(name: str) -> None:
        if not is_there:
            raise HostError(f"{name} is missing")

    monkeypatch.setattr(images, "unpacked", unpacked)
    images._warn_once.cache_clear()
    main(["init", "--template", "server"])
    file = Path("subject.toml")
    file.write_text(f'image = "my-image"\n{file.read_text()}')
    for seed in range(2):
        plan_for(read_campaign(bundled()["opening-partition"]), seed, RunTarget("sim", read_subject(file)), source="c")
    assert capsys.readouterr().err.count("in place of the image: my-image is missing") == (0 if is_there else 1)


@pytest.mark.usefixtures("empty_folder")
def test_a_missing_library_names_the_python_that_needs_it(capsys: pytest.CaptureFixture[str]) -> None:
    main(["init", "--template", "asyncio"])
    adapter = Path("adapter.py")
    adapter.write_text(f"{adapter.read_text()}\nimport no_such_library\n")
    assert main(["run", "opening-partition"]) == 64
    assert f"{sys.executable} -m pip" in capsys.readouterr().err
    assert "pip" not in describe_import_error(SyntaxError("x"))


def test_a_missing_file_is_explained_only_in_the_runner(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(RUNNER_VARIABLE, raising=False)
    assert "runner" not in describe(FileNotFoundError("/srv/key.pem"))
    monkeypatch.setenv(RUNNER_VARIABLE, "a-name")
    assert "runner" in describe(FileNotFoundError("/srv/key.pem"))
    assert "runner" not in describe(KeyError("x"))


@pytest.mark.parametrize("problem", [None, "lost replies need the program nft: install nftables"])
def test_doctor_has_a_line_for_nftables(monkeypatch: pytest.MonkeyPatch, problem: str | None) -> None:
    monkeypatch.setattr(lost_replies, "why_no_lost_replies", lambda: problem)
    finding = nftables()
    assert (finding.ok, finding.seen == problem) == (problem is None, problem is not None)
