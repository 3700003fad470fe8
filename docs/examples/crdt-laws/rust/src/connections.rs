//! The sync protocol of yrs, used as a WebSocket server uses it.
//!
//! Each end of a new connection sends its state vector, and yrs answers with the missing updates. The application also
//! sends each update of its document to each peer. An update that changes nothing is not passed on, so replicas come
//! to rest.

use std::collections::{HashMap, VecDeque};

use yrs::Doc;
use yrs::sync::{Awareness, DefaultProtocol, Message, Protocol, SyncMessage};
use yrs::updates::encoder::{Encode, Encoder, EncoderV1};

use crate::serve::Bytes;

pub struct Connections {
    awareness: Awareness,
    handshake_first: bool,
    by_peer: HashMap<u32, Connection>,
}

struct Connection {
    outbox: VecDeque<Bytes>,
    gets_updates: bool,
}

impl Connections {
    pub fn new(doc: &Doc, handshake_first: bool) -> Self {
        Connections { awareness: Awareness::new(doc.clone()), handshake_first, by_peer: HashMap::new() }
    }

    pub fn start(&mut self, peer: u32) {
        let mut encoder = EncoderV1::new();
        DefaultProtocol.start(&self.awareness, &mut encoder).unwrap();
        let outbox = VecDeque::from([encoder.to_vec()]);
        self.by_peer.insert(peer, Connection { outbox, gets_updates: !self.handshake_first });
    }

    pub fn send(&mut self, peer: u32) -> Option<Bytes> {
        self.connection(peer).outbox.pop_front()
    }

    pub fn receive(&mut self, peer: u32, message: &[u8]) {
        let answers = DefaultProtocol.handle(&mut self.awareness, message).unwrap();
        let connection = self.connection(peer);
        connection.outbox.extend(answers.iter().map(Message::encode_v1));
        // The peer's first message is its state vector, so the answer to it is now in the outbox or already sent.
        connection.gets_updates = true;
    }

    pub fn broadcast(&mut self, update: &[u8]) {
        let message = Message::Sync(SyncMessage::Update(update.to_vec())).encode_v1();
        for connection in self.by_peer.values_mut() {
            if connection.gets_updates {
                connection.outbox.push_back(message.clone());
            }
        }
    }

    fn connection(&mut self, peer: u32) -> &mut Connection {
        self.by_peer.get_mut(&peer).expect("`sync_start` comes first")
    }
}
