//! A map with two keys.

use serde_json::{Value, json};
use yrs::branch::Branch;
use yrs::types::ToJson;
use yrs::{Doc, Map as _, MapRef, Transaction, TransactionMut};

use super::{SharedType, to_any};

pub struct Map(MapRef);

impl SharedType for Map {
    fn open(doc: &Doc) -> Self {
        Map(doc.get_or_insert_map("shared"))
    }

    fn requests(&self, txn: &Transaction, fresh: u32) -> Vec<Value> {
        let mut requests = Vec::new();
        for key in ["x", "y"] {
            requests.push(json!(["put", key, fresh]));
            // yrs ignores the remove of an absent key, but a meaning would count it as an update.
            if self.0.contains_key(txn, key) {
                requests.push(json!(["remove", key]));
            }
        }
        requests
    }

    fn edit(&self, txn: &mut TransactionMut, request: &Value) {
        let key = request[1].as_str().unwrap();
        if request[0] == "put" {
            self.0.insert(txn, key, to_any(&request[2]));
        } else {
            self.0.remove(txn, key);
        }
    }

    fn value(&self, txn: &Transaction) -> Value {
        json!(self.0.to_json(txn))
    }

    fn scope(&self) -> &impl AsRef<Branch> {
        &self.0
    }
}
