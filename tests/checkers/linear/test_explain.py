import knhk


def test_a_call_that_overlaps_the_one_before_names_an_earlier_one_that_has_ended():
    steps = [(0, "write", 1), (1, "write", 2), (0, "write", 1), (2, "read", 2), (2, "read", 2), (1, "write", 2)]
    steps += [(2, "read", 1), (2, "read", 1)]
    kinds = ["invoke", "invoke", "ok", "invoke", "ok", "ok", "invoke", "ok"]
    history = [{"process": p, "type": kind, "f": f, "value": v} for (p, f, v), kind in zip(steps, kinds, strict=True)]
    message = knhk.check(history, "register").anomalies[0].message
    assert message.endswith(
        "write 1 (line 3); meanwhile write 2 (line 6); meanwhile read gave 2 (line 5, after line 3); "
        "then read gave 1 (line 8)"
    )


def test_a_correct_read_after_the_stale_one_is_not_cited():
    steps = [("write", 1), ("write", 2), ("read", 1), ("read", 2)]
    history = [{"process": 0, "type": kind, "f": f, "value": v} for f, v in steps for kind in ("invoke", "ok")]
    assert knhk.check(history, "register").anomalies[0].events == [2, 4, 6]
