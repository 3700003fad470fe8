"""A metric under another name than the schema's."""

SHOWS = "property tests/knhk_mesh/telemetry/test_telemetry.py::test_the_unchanged_mesh_exports_what_the_schema_says"
SHOWS_LOCAL = "telemetry.toml"


def plant():
    from knhk_mesh.telemetry.readings import Reader

    read = Reader.read

    def renamed(self, now):
        readings = read(self, now)
        readings["mesh.gossip.fan_out"] = readings.pop("mesh.gossip.fanout")
        return readings

    Reader.read = renamed
