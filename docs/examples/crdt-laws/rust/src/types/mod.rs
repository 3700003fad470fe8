//! The shared types of yrs, with requests that the meanings of knhk understand.

pub mod array;
pub mod map;
pub mod rich_text;
pub mod text;

use serde_json::Value;
use yrs::branch::Branch;
use yrs::{Any, Doc, Transaction, TransactionMut};

pub trait SharedType {
    /// Finds or makes the type at the root of a document.
    fn open(doc: &Doc) -> Self;
    fn requests(&self, txn: &Transaction, fresh: u32) -> Vec<Value>;
    fn edit(&self, txn: &mut TransactionMut, request: &Value);
    fn value(&self, txn: &Transaction) -> Value;
    /// What an undo manager watches.
    fn scope(&self) -> &impl AsRef<Branch>;
}

fn to_any(value: &Value) -> Any {
    serde_json::from_value(value.clone()).unwrap()
}
