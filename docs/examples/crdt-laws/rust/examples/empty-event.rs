//! yrs 0.28.2 leaves a change out of its update event. This needs no harness: `cargo run --example empty-event`.

use yrs::types::ToJson;
use yrs::updates::decoder::Decode;
use yrs::{Any, Doc, Map, Transact, Update};

fn put(writer: &Doc, key: &str) -> Vec<u8> {
    let map = writer.get_or_insert_map("map");
    let mut txn = writer.transact_mut();
    map.insert(&mut txn, key, 1);
    txn.encode_update_v1()
}

fn apply(doc: &Doc, update: &[u8]) {
    doc.transact_mut().apply_update(Update::decode_v1(update).unwrap()).unwrap();
}

fn shown(doc: &Doc) -> Any {
    doc.get_or_insert_map("map").to_json(&doc.transact())
}

fn main() {
    let [writer, relay, reader] = [1, 2, 3].map(Doc::with_client_id);
    let peer = reader.clone();
    relay.observe_update_v1("pass on", move |_, event| apply(&peer, &event.update)).unwrap();

    put(&writer, "x"); // this update is late
    apply(&relay, &put(&writer, "y"));
    println!("the relay shows {}, and its reader shows {}", shown(&relay), shown(&reader));
}
