"""A crash is told by the deepest frame of the user's code."""

import pytest

from harness.support.frames import deepest_frame
from harness.support.last_words import last_words

LIBRARY = "/env/lib/python3.11/site-packages/client/codec.py"


def raised_through(*files):
    """Return an error whose traceback has a frame in each file."""
    call = None
    for file in reversed(files):
        names = {"inner": call}
        exec(compile("def call():\n    inner() if inner else {}[0]", file, "exec"), names)
        call = names["call"]
    with pytest.raises(KeyError) as caught:
        call()
    return caught.value.with_traceback(caught.tb.tb_next)


@pytest.mark.parametrize(
    ("files", "deepest"),
    [
        (["/shop/main.py", "/shop/store.py", LIBRARY], "/shop/store.py"),
        (["/shop/main.py", LIBRARY, "/shop/callback.py"], "/shop/callback.py"),
        ([LIBRARY], LIBRARY),
    ],
)
def test_a_library_counts_only_without_a_frame_of_the_user(files, deepest):
    assert deepest_frame(raised_through(*files)).filename == deepest


@pytest.mark.parametrize("library", [LIBRARY, "/usr/lib/python3.11/json/decoder.py"])
def test_the_same_holds_for_the_output_of_a_python_server(library):
    frames = f'  File "/shop/store.py", line 7, in load\n    a()\n  File "{library}", line 355, in decode\n    b()\n'
    assert (
        last_words(f"Traceback (most recent call last):\n{frames}ValueError: bad\n") == "ValueError: bad (store.py:7)"
    )


def test_the_same_holds_for_a_panic_of_go():
    frames = "lib.Get()\n\t/root/go/pkg/mod/a.org/lib@v1.0.0/get.go:3 +0x1\nmain.load()\n\t/shop/store.go:7 +0x2\n"
    assert last_words(f"panic: runtime error: nil\n\ngoroutine 1 [running]:\n{frames}").endswith("(store.go:7)")
