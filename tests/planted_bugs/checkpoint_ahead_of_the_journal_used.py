"""A node whose journal was restored from a backup starts from its newer checkpoint."""

SHOWS = "campaign restores.toml"
SEED = 4
FINDS = "crashes/node-crashed"


def plant():
    import msgspec

    from knhk_mesh.checkpoints import Checkpoints, Snapshot

    usable = Checkpoints._usable_snapshot

    def trusting(self, archive):
        try:
            return msgspec.msgpack.decode(archive.snapshot() or b"", type=Snapshot)
        except msgspec.DecodeError:
            return usable(self, archive)

    Checkpoints._usable_snapshot = trusting
