"""A cache of valid votes whose key is the voter and the signature, and not the signed statement."""

SHOWS = "campaign flawed-commits.toml"
FINDS = "quorum/bad-certificate"


def plant():
    from knhk_mesh.quorum.ballots import Ballots

    verify = Ballots._verify

    def cached(self, agent, message, signature):
        valid = vars(self).setdefault("valid", set())
        if (agent, signature) not in valid and verify(self, agent, message, signature):
            valid.add((agent, signature))
        return (agent, signature) in valid

    Ballots._verify = cached
