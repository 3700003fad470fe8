"""A quorum read that counts answers to whatever question, also to one from before it began."""

SHOWS = "campaign behind.toml"
SHOWS_LOCAL = "behind.toml"


def plant():
    from knhk_mesh.quorum.catch_up import CatchUp

    answered = CatchUp.answered
    CatchUp.answered = lambda self, peer, nonce, ids, **options: answered(self, peer, self._nonce, ids, **options)
