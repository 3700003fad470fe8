//! yrs 0.28.2 keeps updates back although all have arrived. This needs no harness: `cargo run --example stuck-updates`.

use yrs::updates::decoder::Decode;
use yrs::{Doc, GetString, Text, Transact, Update};

fn append(writer: &Doc, other: &Doc, letter: &str) -> Vec<u8> {
    let text = writer.get_or_insert_text("text");
    let mut txn = writer.transact_mut();
    text.push(&mut txn, letter);
    let update = txn.encode_update_v1();
    apply(other, &update);
    update
}

fn apply(doc: &Doc, update: &[u8]) {
    doc.transact_mut().apply_update(Update::decode_v1(update).unwrap()).unwrap();
}

fn shown(doc: &Doc) -> String {
    doc.get_or_insert_text("text").get_string(&doc.transact())
}

fn main() {
    let [first, second, reader] = [1, 2, 3].map(Doc::with_client_id);
    let a = append(&first, &second, "a");
    let b = append(&first, &second, "b");
    let c = append(&second, &first, "c");
    let d = append(&first, &second, "d");
    for update in [c, d, a, b] {
        apply(&reader, &update);
    }
    println!("the writers show {}, and the reader shows {}", shown(&first), shown(&reader));
}
