"""A metric that counts each partition twice."""

SHOWS = "property tests/knhk_mesh/telemetry/test_telemetry.py::test_the_unchanged_mesh_exports_what_the_schema_says"
SHOWS_LOCAL = "telemetry.toml"


def plant():
    from knhk_mesh.telemetry.tally import Tally

    once = Tally.told

    def twice(self, event, rounds):
        once(self, event, rounds)
        self.partitions += event.name == "state" and event.data["to"] == "partitioned"

    Tally.told = twice
