"""A node looks for the rival of a commit only in memory, so it cannot prove the fork of an archived one."""

SHOWS = "campaign swarm-twins.toml"
FINDS = "audit/wrong-index"
SEED = 2


def plant():
    from knhk_mesh.ledger.log import CommitLog

    commit_in = CommitLog.commit_in

    def recent(self, slot):
        in_memory = set(getattr(self.held, "_in_memory", self.held))
        found = commit_in(self, slot)
        return found if found is not None and found.id in in_memory else None

    CommitLog.commit_in = recent
