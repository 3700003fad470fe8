//! An array: inserts and deletes of one or several items. This version of yrs has no moves.

use serde_json::{Value, json};
use yrs::branch::Branch;
use yrs::types::ToJson;
use yrs::{Array as _, ArrayRef, Doc, Transaction, TransactionMut};

use super::text::ranges;
use super::{SharedType, to_any};
use crate::serve::number;

pub struct Array(ArrayRef);

impl SharedType for Array {
    fn open(doc: &Doc) -> Self {
        Array(doc.get_or_insert_array("shared"))
    }

    fn requests(&self, txn: &Transaction, fresh: u32) -> Vec<Value> {
        let length = self.0.len(txn);
        // Each item is new, so that a meaning can tell the inserts apart.
        let items = [3 * fresh, 3 * fresh + 1, 3 * fresh + 2];
        let mut requests = Vec::new();
        for place in 0..=length {
            requests.push(json!(["insert", place, items[0]]));
            requests.push(json!(["paste", place, items]));
        }
        requests.extend(ranges(length).map(|(place, count)| json!(["delete", place, count])));
        requests
    }

    fn edit(&self, txn: &mut TransactionMut, request: &Value) {
        let place = number(&request[1]);
        match request[0].as_str().unwrap() {
            "insert" => {
                self.0.insert(txn, place, to_any(&request[2]));
            }
            "paste" => self.0.insert_range(txn, place, request[2].as_array().unwrap().iter().map(to_any)),
            _ => self.0.remove_range(txn, place, number(&request[2])),
        }
    }

    fn value(&self, txn: &Transaction) -> Value {
        json!(self.0.to_json(txn))
    }

    fn scope(&self) -> &impl AsRef<Branch> {
        &self.0
    }
}
