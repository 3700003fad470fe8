"""A node takes the first three commits of a fork's second branch, and drops the rest."""

SHOWS = "campaign twins.toml"


def plant():
    from knhk_mesh.errors import BadCommit
    from knhk_mesh.ledger.log import CommitLog

    check = CommitLog.check

    def short_branches(self, commit):
        length, earlier = 0, commit
        while earlier is not None and (self.commit_in(earlier.slot) or earlier).id != earlier.id:
            length, earlier = length + 1, self.held.get(earlier.prev)
        if length > 3:
            raise BadCommit("slot", "taken")
        check(self, commit)

    CommitLog.check = short_branches
