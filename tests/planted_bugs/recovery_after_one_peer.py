"""A node that is healthy again once it has reconciled with one peer instead of a quorum."""

SHOWS = "campaign swarm-large.toml"


def plant():
    from knhk_mesh.quorum.catch_up import CatchUp
    from knhk_mesh.quorum.member import Member

    settle, recovery = CatchUp.settle, Member._recover_with_quorum.__qualname__

    def one_is_enough(self, now):
        effects = []
        if self._nonce is not None:
            for lacking in self._lacking.values():
                lacking[:] = [one for one in lacking if not self._accepted(one)]
            if any(not lacking for lacking in self._lacking.values()):
                early = [one for one in self._served if recovery in one.done.__qualname__]
                self._served = [one for one in self._served if one not in early]
                for one in early:
                    effects += one.done(True, now)
        begins, others = settle(self, now)
        return begins, [*effects, *others]

    CatchUp.settle = one_is_enough
