"""Telemetry goes to the collector of the environment, although the program has named another."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_status.py::test_metrics_go_to_the_collector_that_is_named"


def plant():
    from knhk_mesh.process import arguments

    telemetry = arguments._telemetry
    arguments._telemetry = lambda given: telemetry("otlp" if str(given).startswith("http") else given)
