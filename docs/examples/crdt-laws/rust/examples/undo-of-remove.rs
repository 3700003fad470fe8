//! yrs 0.28.2 cannot undo a remove from a map. This needs no harness: `cargo run --example undo-of-remove`.

use yrs::types::ToJson;
use yrs::undo::Options;
use yrs::{Doc, Map, Transact, UndoManager};

fn main() {
    let doc = Doc::new();
    let map = doc.get_or_insert_map("map");
    map.insert(&mut doc.transact_mut(), "x", "first");
    let before = map.to_json(&doc.transact());

    // Without a timeout, each edit is one step of undo.
    let mut undo = UndoManager::with_options(Options { capture_timeout_millis: 0, ..Options::default() });
    undo.expand_scope(&doc, &map);
    map.remove(&mut doc.transact_mut(), "x");
    for value in ["second", "third"] {
        map.insert(&mut doc.transact_mut(), "x", value);
        undo.undo_blocking();
    }
    undo.undo_blocking();
    println!("the map was {before}, and is {} after all edits are undone", map.to_json(&doc.transact()));
}
