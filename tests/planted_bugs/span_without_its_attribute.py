"""A span of a received message that does not say how long the validation took."""

SHOWS = "property tests/knhk_mesh/telemetry/test_telemetry.py::test_the_unchanged_mesh_exports_what_the_schema_says"
SHOWS_LOCAL = "telemetry.toml"


def plant():
    from knhk_mesh.telemetry import spans

    make = spans.TracingTally._span

    def without(self, name, start, end, kind, attributes):
        left = {key: value for key, value in attributes.items() if key != "validation.latency_ticks"}
        make(self, name, start, end, kind, left)

    spans.TracingTally._span = without
