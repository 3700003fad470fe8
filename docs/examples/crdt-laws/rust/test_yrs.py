"""The laws for the shared types of yrs.  They need cargo, and the first test builds the program.

A test may fail, because yrs has bugs.  src/options.rs has an option that avoids each of them.
"""

from knhk import laws, meanings

test_text = laws("cargo run --quiet -- text --sync", meaning=meanings.sequence)
test_rich_text = laws("cargo run --quiet -- rich-text --sync --cleanup", meaning=meanings.rich_text)
test_array = laws("cargo run --quiet -- array --sync", meaning=meanings.sequence)
test_map = laws("cargo run --quiet -- map --sync", meaning=meanings.last_writer_wins_map)

# A meaning does not judge a merged value with an undo in it, so undo has tests of its own.
test_text_undo = laws("cargo run --quiet -- text --undo --utf16", meaning=meanings.sequence)
test_rich_text_undo = laws("cargo run --quiet -- rich-text --undo", meaning=meanings.rich_text)
test_array_undo = laws("cargo run --quiet -- array --undo", meaning=meanings.sequence)
test_map_undo = laws("cargo run --quiet -- map --undo", meaning=meanings.last_writer_wins_map)
