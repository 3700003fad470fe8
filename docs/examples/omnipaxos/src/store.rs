//! The entries of the log, their snapshot, and the registers and sets that they build.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use omnipaxos::storage::{Entry, Snapshot};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};

/// The library asks the type whether it has snapshots, so the setting must be global.
pub static USE_SNAPSHOTS: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Read,
    Write(Value),
    Cas(Value, Value),
    Add(Value),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    pub node: u64,
    pub boot: u64,
    pub number: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    pub id: RequestId,
    pub key: String,
    pub action: Action,
}

impl Entry for Command {
    type Snapshot = Changes;
}

/// For each key, its last write and the changes after it. A plain map of values would not do, because the library
/// also makes snapshots of a part of the log, and the effect of a `Cas` depends on the entries before that part.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Changes(BTreeMap<String, Vec<Action>>);

impl Changes {
    fn push(&mut self, key: &str, action: Action) {
        match action {
            Action::Read => {}
            Action::Write(_) => {
                self.0.insert(key.to_owned(), vec![action]);
            }
            Action::Cas(..) | Action::Add(_) => self.0.entry(key.to_owned()).or_default().push(action),
        }
    }
}

impl Snapshot<Command> for Changes {
    fn create(entries: &[Command]) -> Self {
        let mut changes = Changes::default();
        for entry in entries {
            changes.push(&entry.key, entry.action.clone());
        }
        changes
    }

    fn merge(&mut self, delta: Self) {
        for (key, actions) in delta.0 {
            for action in actions {
                self.push(&key, action);
            }
        }
    }

    fn use_snapshots() -> bool {
        USE_SNAPSHOTS.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub struct Store(BTreeMap<String, Value>);

impl Store {
    pub fn restore(snapshot: Changes) -> Self {
        let mut store = Store::default();
        for (key, actions) in snapshot.0 {
            for action in actions {
                store.apply(&key, action);
            }
        }
        store
    }

    pub fn apply(&mut self, key: &str, action: Action) -> Value {
        let value = self.0.entry(key.to_owned()).or_default();
        match action {
            Action::Read => return json!({"ok": value}),
            Action::Cas(old, _) if *value != old => return json!({"refused": "another value"}),
            Action::Write(new) | Action::Cas(_, new) => *value = new,
            Action::Add(element) => match value.as_array_mut() {
                Some(elements) => elements.push(element),
                None => *value = json!([element]),
            },
        }
        json!({"ok": null})
    }
}
