//! A text with marks.

use serde_json::{Value, json};
use yrs::branch::Branch;
use yrs::types::Attrs;
use yrs::types::text::YChange;
use yrs::{Any, Doc, Text as _, TextRef, Transaction, TransactionMut};

use super::text::{Text, ranges};
use super::{SharedType, to_any};
use crate::serve::number;

pub struct RichText(Text);

impl SharedType for RichText {
    fn open(doc: &Doc) -> Self {
        RichText(Text::open(doc))
    }

    fn requests(&self, txn: &Transaction, fresh: u32) -> Vec<Value> {
        let mut requests = self.0.requests(txn, fresh);
        for (place, count) in ranges(self.0.length(txn)) {
            requests.push(json!(["mark", place, count, "bold", true]));
            requests.push(json!(["mark", place, count, "link", fresh]));
            requests.push(json!(["unmark", place, count, "bold"]));
            requests.push(json!(["unmark", place, count, "link"]));
        }
        requests
    }

    fn edit(&self, txn: &mut TransactionMut, request: &Value) {
        let value = match request[0].as_str().unwrap() {
            "mark" => to_any(&request[4]),
            "unmark" => Any::Null,
            _ => return self.0.edit(txn, request),
        };
        let (offset, length) = self.0.range(txn, number(&request[1]), number(&request[2]));
        let key = request[3].as_str().unwrap();
        self.text().format(txn, offset, length, Attrs::from([(key.into(), value)]));
    }

    fn value(&self, txn: &Transaction) -> Value {
        // Equal texts may be divided into different pieces, so each letter gets a piece of its own.
        let mut letters = Vec::new();
        for piece in self.text().diff(txn, YChange::identity) {
            let marks = piece.attributes.unwrap_or_default();
            for letter in piece.insert.to_string(txn).chars() {
                letters.push(json!({"insert": letter, "attributes": marks}));
            }
        }
        json!(letters)
    }

    fn scope(&self) -> &impl AsRef<Branch> {
        self.text()
    }
}

impl RichText {
    fn text(&self) -> &TextRef {
        &self.0.0
    }
}
