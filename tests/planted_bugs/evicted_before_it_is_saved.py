"""A node drops the entries of a checkpoint from memory before the disk has them."""

SHOWS = "campaign baseline.toml"
SEED = 2
FINDS = "crashes/node-crashed"


def plant():
    from knhk_mesh.archive.tables import Store

    begin = Store.begin_checkpoint

    def hasty(self, *arguments):
        checkpoint = begin(self, *arguments)
        self.end_checkpoint()
        return checkpoint

    Store.begin_checkpoint = hasty
