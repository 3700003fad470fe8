"""Judges a history of the kafka workload of Jepsen or Maelstrom, by the rules of Jepsen's checker.

Theory of operation.  `steps` reads each call as sends and polls.  Each key is a log.  Its entries are those that any
poll has shown, also in a transaction that failed, and those of the sends that have committed.  A timed-out transaction
has committed if a successful poll shows one of its sends.  Offsets may have gaps, so only a known entry can be skipped.

    ours                  Jepsen's                                     judged in
    `offset-conflict`     inconsistent-offsets                         checkers.values.log_entries
    `repeated-entry`      duplicate, (int-)nonmonotonic-poll           the same, with the cursors of `consumers`
    `skipped-entry`       (int-)poll-skip                              the same
    `phantom-entry`       G1a                                          the same
    `reordered-entry`     int-nonmonotonic-poll, (int-)nonmonotonic-send   the same, and `producers`
    `lost-entry`          lost-write, unseen                           `losses`
    `precommitted-read`   precommitted-read                            `visibility`
    `G1c`                 G1c, also with process order or real time    `visibility`

Complexity: O(n log n) for n delivered entries.  Cannot see: wrong committed offsets, unless they make all consumers
miss an entry.  As in Jepsen, the sends of transactions may interleave, and a subscriber may move between two calls.
"""
