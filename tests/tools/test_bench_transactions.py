import pytest

from harness.cli.parser import main
from knhk_dev.bench import transactions


def with_one_process():
    """Return a `measure_command` that starts only its first command.  It gives the others to `main`."""
    measure_command, measured = transactions.measure_command, []

    def measure(command):
        if measured:
            exit_code = main(command[command.index("check") :])
            return measured[0]._replace(verdict=transactions.VERDICTS[exit_code])
        measured.append(measure_command(command))
        return measured[0]

    return measure


pytestmark = pytest.mark.usefixtures("tools_on_path")


def test_the_bench_has_the_verdicts_that_it_names_and_says_that_adya_is_missing(tmp_path, monkeypatch):
    monkeypatch.setattr(transactions, "SIZE", 300)
    monkeypatch.setattr(transactions, "REPEATS", 1)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(transactions, "measure_command", with_one_process())
    missing, *lines = transactions.bench()
    assert missing.startswith("adya is left out")
    list_append, pair = ["valid", "valid", "invalid", "valid", "invalid"], ["valid", "invalid"]
    weak_models = ["valid", *pair, *pair, "valid", *pair, *pair, *pair]
    assert [line.split("MB, ")[1].split(",")[0] for line in lines] == [*list_append, *weak_models]
