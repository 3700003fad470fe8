"""A node ignores the hello of a forgotten peer, because its record is not new."""

SHOWS = "campaign long-partition.toml"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    take = Discovery._take_unknown

    def only_newer(self, now, source, record, heard_at):
        return [] if self._former.get(record.agent) == record else take(self, now, source, record, heard_at)

    Discovery._take_unknown = only_newer
