"""The laws for the types of Yjs, Automerge, Loro and Collabs.  Run `npm install` in this folder first."""

from knhk import laws, meanings

test_yjs_text = laws("node yjs.mjs text", meaning=meanings.sequence)
test_yjs_list = laws("node yjs.mjs list", meaning=meanings.sequence)
test_yjs_map = laws("node yjs.mjs map", meaning=meanings.last_writer_wins_map)
test_yjs_list_ranges = laws("node yjs.mjs list-ranges", meaning=meanings.sequence)
test_yjs_rich_text = laws("node yjs.mjs rich-text", meaning=meanings.rich_text)
test_yjs_text_undo = laws("node yjs.mjs text --undo", meaning=meanings.sequence)

test_automerge_text = laws("node automerge.mjs text", meaning=meanings.sequence)
test_automerge_list = laws("node automerge.mjs list", meaning=meanings.sequence)
test_automerge_map = laws("node automerge.mjs map", meaning=meanings.last_writer_wins_map)
test_automerge_text_ranges = laws("node automerge.mjs text-ranges", meaning=meanings.sequence)
test_automerge_list_ranges = laws("node automerge.mjs list-ranges", meaning=meanings.sequence)
test_automerge_rich_text = laws("node automerge.mjs rich-text", meaning=meanings.peritext)

test_loro_text = laws("node loro.mjs text", meaning=meanings.sequence)
test_loro_list = laws("node loro.mjs list", meaning=meanings.sequence)
test_loro_map = laws("node loro.mjs map", meaning=meanings.last_writer_wins_map)
test_loro_list_ranges = laws("node loro.mjs list-ranges", meaning=meanings.sequence)
test_loro_rich_text = laws("node loro.mjs rich-text", meaning=meanings.peritext)
test_loro_movable_list = laws("node loro.mjs movable-list", meaning=meanings.movable_list)
test_loro_tree = laws("node loro.mjs tree", meaning=meanings.ordered_tree)
test_loro_text_undo = laws("node loro.mjs text-ranges --undo", meaning=meanings.sequence)
test_loro_tree_undo = laws("node loro.mjs tree --undo", meaning=meanings.ordered_tree)

test_collabs_text = laws("node collabs.mjs text", meaning=meanings.sequence)
test_collabs_list_ranges = laws("node collabs.mjs list-ranges", meaning=meanings.sequence)
test_collabs_map = laws("node collabs.mjs map", meaning=meanings.add_wins_map)
test_collabs_rich_text = laws("node collabs.mjs rich-text", meaning=meanings.peritext)
test_collabs_movable_list = laws("node collabs.mjs movable-list", meaning=meanings.movable_list)
