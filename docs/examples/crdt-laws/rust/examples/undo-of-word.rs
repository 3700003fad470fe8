//! yrs 0.28.2 undoes only a part of an insert. This needs no harness: `cargo run --example undo-of-word`.

use yrs::undo::Options;
use yrs::{Doc, GetString, Text, Transact, UndoManager};

fn main() {
    let doc = Doc::new();
    let text = doc.get_or_insert_text("text");
    // Without a timeout, each edit is one step of undo.
    let mut undo = UndoManager::with_options(Options { capture_timeout_millis: 0, ..Options::default() });
    undo.expand_scope(&doc, &text);

    text.insert(&mut doc.transact_mut(), 0, "abc");
    for count in [3, 1] {
        text.remove_range(&mut doc.transact_mut(), 0, count);
        undo.undo_blocking();
    }
    undo.undo_blocking();
    assert!(!undo.can_undo());
    println!("the text was empty, and is {} after all edits are undone", text.get_string(&doc.transact()));
}
