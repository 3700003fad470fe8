"""A node that verifies the signature of a commit's header, but not that the body has the signed hash."""

SHOWS = "campaign altered-frames.toml"
SEED = 3


def plant():
    from knhk_mesh.formats import commits

    class NeverDifferent(bytes):
        def __ne__(self, other):
            return False

    body_hash = commits._body_hash
    commits._body_hash = lambda body: NeverDifferent(body_hash(body))
