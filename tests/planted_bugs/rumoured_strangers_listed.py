"""Admissions are not checked, and a record alone makes its member live."""

SHOWS = "campaign sybils.toml"


def plant():
    from knhk_mesh.admission import Admission
    from knhk_mesh.discovery.exchange import Discovery

    merge = Discovery._merge

    def credulous(self, now, source, *records):
        out = merge(self, now, source, *records)
        for peer in self._registry.get_all_peers():
            if peer.last_seen < 0:
                self._registry.touch_peer(peer.agent_id, now.monotonic)
        return out

    Admission.admits = lambda *arguments: True
    Discovery._merge = credulous
