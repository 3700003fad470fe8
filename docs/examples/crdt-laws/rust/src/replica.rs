//! A document of yrs with one shared type, as a replica for the laws.

use std::sync::mpsc::{Receiver, channel};

use serde_json::{Value, json};
use yrs::updates::decoder::Decode;
use yrs::{ClientID, Doc, OffsetKind, ReadTxn, StateVector, Transact, UndoManager, Update, WriteTxn, merge_updates_v1};

use crate::connections::Connections;
use crate::options::Options;
use crate::serve::{Bytes, Replica};
use crate::types::SharedType;

/// The origin of the replica's own edits. Only these can be undone.
const LOCAL: &str = "local";

pub struct YrsReplica<T> {
    options: Options,
    doc: Doc,
    shared: T,
    /// The update of each transaction that has changed the document.
    updates: Receiver<Bytes>,
    undo: Option<UndoManager>,
    connections: Connections,
}

impl<T: SharedType> YrsReplica<T> {
    pub fn new(me: u32, options: Options) -> Self {
        // The id is not a random one, so that a run repeats.
        let mut settings = yrs::Options::with_client_id(ClientID::new(u64::from(me) + 1));
        settings.cleanup_formatting = options.cleanup;
        if options.utf16 {
            settings.offset_kind = OffsetKind::Utf16;
        }
        let doc = Doc::with_options(settings);
        let shared = T::open(&doc);
        let (sender, updates) = channel();
        doc.observe_update_v1("laws", move |_, event| sender.send(event.update.clone()).unwrap()).unwrap();
        let undo = options.undo.then(|| undo_manager(&doc, &shared));
        let connections = Connections::new(&doc, options.handshake_first);
        YrsReplica { options, doc, shared, updates, undo, connections }
    }

    /// Gives the document's new updates to the connected peers, and returns them as one update.
    fn publish(&mut self) -> Bytes {
        let updates: Vec<Bytes> = self.updates.try_iter().collect();
        for update in &updates {
            self.connections.broadcast(update);
        }
        merge_updates_v1(updates).unwrap()
    }

    /// Returns an update if yrs has deleted marks that the merge has made redundant.
    fn apply(&mut self, update: Update) -> Option<Bytes> {
        let mut txn = self.doc.transact_mut();
        txn.apply_update(update).unwrap();
        if self.options.retry
            && let Some(kept_back) = txn.prune_pending()
        {
            txn.apply_update(kept_back).unwrap();
        }
        txn.commit();
        let has_cleaned_up = !txn.cleanups().is_empty();
        drop(txn);
        let update = self.publish();
        has_cleaned_up.then_some(update)
    }
}

fn undo_manager(doc: &Doc, shared: &impl SharedType) -> UndoManager {
    // Without a timeout, each request is one step of undo.
    let mut undo = UndoManager::with_options(yrs::undo::Options { capture_timeout_millis: 0, ..Default::default() });
    undo.expand_scope(doc, shared.scope());
    undo.include_origin(LOCAL);
    undo
}

impl<T: SharedType> Replica for YrsReplica<T> {
    fn requests(&self, fresh: u32) -> Vec<Value> {
        let mut requests = self.shared.requests(&self.doc.transact(), fresh);
        if self.undo.as_ref().is_some_and(UndoManager::can_undo) {
            requests.push(json!(["undo"]));
        }
        if self.undo.as_ref().is_some_and(UndoManager::can_redo) {
            requests.push(json!(["redo"]));
        }
        for action in &self.options.without {
            requests.retain(|request| request[0] != *action);
        }
        requests
    }

    fn carry_out(&mut self, request: &Value) -> Option<Bytes> {
        if request[0] == "undo" {
            self.undo.as_mut().unwrap().undo_blocking();
        } else if request[0] == "redo" {
            self.undo.as_mut().unwrap().redo_blocking();
        } else {
            self.shared.edit(&mut self.doc.transact_mut_with(LOCAL), request);
        }
        Some(self.publish())
    }

    fn hear(&mut self, message: &[u8]) -> Option<Bytes> {
        self.apply(Update::decode_v1(message).unwrap())
    }

    fn value(&self) -> Value {
        self.shared.value(&self.doc.transact())
    }

    fn tell(&self) -> Bytes {
        self.doc.transact().encode_state_as_update_v1(&StateVector::default())
    }

    /// Snapshots use the second encoding of yrs, so that the laws test both.
    fn save(&self) -> Bytes {
        self.doc.transact().encode_state_as_update_v2(&StateVector::default())
    }

    fn load(&mut self, snapshot: &[u8]) -> Option<Bytes> {
        self.apply(Update::decode_v2(snapshot).unwrap())
    }

    fn sync_start(&mut self, peer: u32) {
        self.connections.start(peer);
    }

    fn sync_send(&mut self, peer: u32) -> Option<Bytes> {
        self.connections.send(peer)
    }

    fn sync_receive(&mut self, peer: u32, message: &[u8]) {
        self.connections.receive(peer, message);
        self.publish();
    }
}
