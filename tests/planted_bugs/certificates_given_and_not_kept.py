"""A member that gives a certificate to its client and to its peers, and drops it once the write is done."""

SHOWS = "campaign minority-readonly.toml"


def plant():
    from knhk_mesh.quorum.ballots import Ballots

    count = Ballots._count

    def drops(self, commit, voter, signature):
        complete, out = count(self, commit, voter, signature)
        if complete:
            self.certificates = {one: kept for one, kept in self.certificates.items() if one != commit}
        return complete, out

    Ballots._count = drops
