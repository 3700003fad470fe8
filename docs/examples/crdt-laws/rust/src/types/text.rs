//! A text: inserts of letters and words, and deletes of letters and ranges.

use serde_json::{Value, json};
use yrs::branch::Branch;
use yrs::{Doc, GetString, OffsetKind, Text as _, TextRef, Transaction, TransactionMut};

use super::SharedType;
use crate::serve::number;

const WORD_LENGTH: u32 = 3;

pub struct Text(pub TextRef);

impl SharedType for Text {
    fn open(doc: &Doc) -> Self {
        Text(doc.get_or_insert_text("shared"))
    }

    fn requests(&self, txn: &Transaction, fresh: u32) -> Vec<Value> {
        let length = self.length(txn);
        // Each letter is new, so that a meaning can tell the inserts apart.
        let first = WORD_LENGTH * fresh;
        let word: String = (first..first + WORD_LENGTH).map(letter).collect();
        let mut requests = Vec::new();
        for place in 0..=length {
            requests.push(json!(["insert", place, letter(first)]));
            requests.push(json!(["paste", place, word]));
        }
        requests.extend(ranges(length).map(|(place, count)| json!(["delete", place, count])));
        requests
    }

    fn edit(&self, txn: &mut TransactionMut, request: &Value) {
        let place = number(&request[1]);
        if request[0] == "delete" {
            let (offset, length) = self.range(txn, place, number(&request[2]));
            self.0.remove_range(txn, offset, length);
        } else {
            let offset = self.offset(txn, place);
            self.0.insert(txn, offset, request[2].as_str().unwrap());
        }
    }

    fn value(&self, txn: &Transaction) -> Value {
        json!(self.0.get_string(txn))
    }

    fn scope(&self) -> &impl AsRef<Branch> {
        &self.0
    }
}

impl Text {
    pub fn length(&self, txn: &Transaction) -> u32 {
        self.0.get_string(txn).chars().count() as u32
    }

    /// The offset and the length of some letters, in the units of yrs.
    pub fn range(&self, txn: &TransactionMut, place: u32, count: u32) -> (u32, u32) {
        let start = self.offset(txn, place);
        let end = self.offset(txn, place + count);
        (start, end - start)
    }

    /// A meaning counts letters, but yrs counts the units of UTF-8 or UTF-16.
    fn offset(&self, txn: &TransactionMut, place: u32) -> u32 {
        let units = match txn.doc().offset_kind() {
            OffsetKind::Bytes => char::len_utf8,
            OffsetKind::Utf16 => char::len_utf16,
        };
        let text = self.0.get_string(txn);
        text.chars().take(place as usize).map(units).sum::<usize>() as u32
    }
}

/// The place and the count of each range of one or three letters.
pub fn ranges(length: u32) -> impl Iterator<Item = (u32, u32)> {
    let all = (0..length).flat_map(|place| [(place, 1), (place, 3)]);
    all.filter(move |(place, count)| place + count <= length)
}

/// A short script has the letters a to z. Later letters take several bytes.
fn letter(index: u32) -> char {
    let first = if index < 26 { 'a' } else { 'Ā' };
    char::from_u32(first as u32 + index).unwrap()
}
