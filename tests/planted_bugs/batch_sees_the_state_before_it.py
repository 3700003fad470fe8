"""Each operation of a batch is resolved against the state before the batch, so "add x, remove x" leaves x."""

SHOWS = "campaign all-types.toml"
FINDS = "visibility/batch-out-of-order"


def plant():
    from knhk_mesh.ledger import prepare

    prepare_in_order = prepare._Batch.prepare

    def each_alone(self, asked, index):
        return prepare_in_order(prepare._Batch(self._state), asked, index)

    prepare._Batch.prepare = each_alone
