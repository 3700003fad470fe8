"""A search of all commit orders, which knows no graph, and small histories to compare it with the checker.

For a long comparison: python commit_orders.py WORKLOAD FIRST_SEED LAST_SEED
"""

import sys
from collections import Counter
from random import Random

from checkers.transactions.isolation import isolated
from knhk_dev.bench.transaction_histories import LEVELS, simulate

PREFIXES = ("strong-", "strong-session-", "")
BASES = ("serializable", "snapshot-isolation", "read-committed")


def possible(events, prefix, base, registers):
    """Whether some commit order of all ok and some info transactions explains the history."""
    txns, begun = [], {}
    for line, process, kind, steps in events:
        if kind == "invoke":
            begun[process] = line
        elif kind != "fail":
            txns.append((begun[process], line, process, kind == "ok", steps))
    past = [
        {
            number
            for number, (_, end, other, ok, _) in enumerate(txns)
            if ok and end < begin and (prefix == "strong-" or (prefix and other == process))
        }
        for begin, _, process, _, _ in txns
    ]
    needed = {number for number, txn in enumerate(txns) if txn[3]}

    def shown(values):
        return (values[-1] if values else None) if registers else values

    def fits(steps, ok, states):
        """Each read sees one of `states`, or the transaction's own writes on top of the last one."""
        own = {}
        for f, key, value in steps if ok else ():
            if f != "r":
                own.setdefault(key, []).append(value)
            elif all(shown(s.get(key, []) + own.get(key, [])) != value for s in states[-1 if key in own else 0 :]):
                return False
        return True

    def extend(done, states):
        if needed.issubset(done):
            return True
        for number, (_, _, _, ok, steps) in enumerate(txns):
            if number in done or not past[number].issubset(done):
                continue
            now, writes = states[-1], [(key, value) for f, key, value in steps if f != "r"]
            if base == "snapshot-isolation":
                snapshots = states[max((done.index(other) + 1 for other in past[number]), default=0) :]
                good = any(all(s.get(k) == now.get(k) for k, _ in writes) and fits(steps, ok, [s]) for s in snapshots)
            else:
                good = fits(steps, ok, [now] if base == "serializable" else states)
            if good:
                after = dict(now)
                for key, value in writes:
                    after[key] = [*after.get(key, ()), value]
                if extend([*done, number], [*states, after]):
                    return True
        return False

    return extend([], [{}])


def small(workload, seed):
    """Return a history of 3 to 6 transactions.  Some end with a read of all lists, and in some a read is changed."""
    random = Random(seed)
    shape = {"clients": random.randint(2, 4), "crashes": 0.1, "keys": random.randint(2, 3), "length": 3, "hot": False}
    events = list(simulate(random.choice(LEVELS), random.randint(3, 6), seed, workload=workload, **shape))
    steps = [step for _, kind, steps in events if kind == "ok" for step in steps]
    if workload == "list-append" and random.random() < 0.6:
        lists = {
            key: list(value) for _, key, value in sorted((s for s in steps if s[0] == "r"), key=lambda s: len(s[2]))
        }
        for f, key, value in steps:
            if f != "r" and value not in lists.setdefault(key, []):
                lists[key].append(value)
        last = [["r", key, value] for key, value in lists.items()]
        events += [(99, "invoke", [["r", key, None] for key in lists]), (99, "ok", last)]
        steps += last
    reads = [step for step in steps if step[0] == "r"]
    if reads and random.random() < 0.4:
        read = random.choice(reads)
        old = read[2]
        if workload == "list-append":
            read[2] = random.choice([old[:-1], old[:-1], [], old[1:], old[::-1], [*old, len(old) + 1], old + old[-1:]])
        else:
            read[2] = random.choice([None, 1, 1, 2, 3])
    return [(line, *event) for line, event in enumerate(events, 1)]


def has_unread_append(events):
    steps = [step for _, _, kind, steps in events if kind == "ok" for step in steps]
    read = {(key, element) for f, key, value in steps if f == "r" for element in value}
    return any(f != "r" and (key, value) not in read for f, key, value in steps)


def compare(workload, seeds):
    """Count the agreements, false alarms and misses under nine models.  Also return the anomalies that occurred."""
    tally, names, registers = Counter(), set(), workload == "rw-register"
    models = [(prefix, base) for prefix in PREFIXES for base in BASES]
    for seed in seeds:
        events = small(workload, seed)
        found = isolated(events, workload)
        names.update(anomaly.name for anomaly in found.anomalies)
        out = found.figures["rules_out"]
        alone = "".join(models[seed % len(models)])
        assert not out or (isolated(events, workload, alone).validity == "invalid") == (alone in out), (seed, alone)
        truths = {}
        if not out and possible(events, *models[0], registers):
            tally["valid"] += len(models)
            continue
        for prefix, base in models:
            stronger = [(p, b) for p in PREFIXES[: PREFIXES.index(prefix) + 1] for b in BASES[: BASES.index(base) + 1]]
            truth = truths[prefix, base] = any(map(truths.get, stronger)) or possible(events, prefix, base, registers)
            ours = prefix + base not in out
            if truth == ours:
                tally["valid" if truth else "invalid"] += 1
            elif truth:
                tally[f"false alarm: seed {seed}, {prefix}{base}"] += 1
            else:
                tally["missed" if registers or has_unread_append(events) else f"missed, all read: seed {seed}"] += 1
    return tally, names


if __name__ == "__main__":
    print(*compare(sys.argv[1], range(int(sys.argv[2]), int(sys.argv[3]))))
