"""A cache of valid commit signatures whose key is the author and the signature, and not the signed header."""

SHOWS = "campaign flawed-commits.toml"
FINDS = "acceptance/forgery-accepted"


def plant():
    from knhk_mesh.formats.commits import open_commit
    from knhk_mesh.identity import verify
    from knhk_mesh.ledger.replica import Replica

    def opened(self, wire):
        valid = vars(self).setdefault("valid", set())

        def cached(agent, message, signature):
            if (agent, signature) not in valid and verify(agent, message, signature):
                valid.add((agent, signature))
            return (agent, signature) in valid

        return open_commit(self.network, wire, cached)

    Replica._opened = opened
