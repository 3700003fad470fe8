"""A node that verifies the first commit of each author, and then trusts that author's name."""

SHOWS = "campaign flawed-commits.toml"
FINDS = "acceptance/forgery-accepted"


def plant():
    from knhk_mesh.formats.commits import open_commit
    from knhk_mesh.ledger.replica import Replica

    opened = Replica._opened

    def trusting(self, wire):
        trusted = vars(self).setdefault("trusted", set())
        if wire.header[48:80] in trusted:
            return open_commit(self.network, wire, lambda agent, message, signature: True)
        commit = opened(self, wire)
        trusted.add(commit.author)
        return commit

    Replica._opened = trusting
