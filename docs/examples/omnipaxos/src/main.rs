//! Registers and sets on OmniPaxos. Each request is an entry of the log, also a read.
//!
//! Usage: omnipaxos-kv ID SNAPSHOT_EVERY IP...
//! Ids begin at 1. With a SNAPSHOT_EVERY of 0, the library uses no snapshots.

mod disk;
mod network;
mod store;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{channel, Sender};
use std::time::{Duration, Instant};

use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use serde_json::{json, Value};

use disk::Disk;
use network::{Event, Request, Session};
use store::{Command, RequestId, Store, USE_SNAPSHOTS};

const TICK: Duration = Duration::from_millis(100);

struct Replica {
    paxos: OmniPaxos<Command, Disk>,
    store: Store,
    applied: usize,
    snapshot_every: usize,
    last_id: RequestId,
    waiting: BTreeMap<RequestId, Sender<Value>>,
    sessions: BTreeMap<u64, Session>,
}

impl Replica {
    fn session_number(&self, peer: u64) -> u64 {
        self.sessions.get(&peer).map_or(0, |session| session.number)
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Connected { peer, session } if session.number > self.session_number(peer) => {
                eprintln!("connected to {peer}");
                self.sessions.insert(peer, session);
                self.paxos.reconnected(peer);
            }
            Event::Received { peer, session, message } if session == self.session_number(peer) => {
                self.paxos.handle_incoming(message);
            }
            Event::Connected { .. } | Event::Received { .. } => {}
            Event::Asked { request, reply } => self.serve(request, reply),
        }
    }

    fn serve(&mut self, request: Request, reply: Sender<Value>) {
        match request {
            Request::Append(key, action) => {
                self.last_id.number += 1;
                self.waiting.insert(self.last_id, reply);
                self.paxos.append(Command { id: self.last_id, key, action }).expect("the members never change");
            }
            Request::Leader => {
                let leader = self.paxos.get_current_leader().map(|(id, _)| id);
                let _ = reply.send(json!({"ok": leader}));
            }
            Request::TakeOver => {
                self.paxos.try_become_leader();
                let _ = reply.send(json!({"ok": null}));
            }
        }
    }

    fn send_messages(&mut self) {
        let mut messages = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        for message in messages {
            if let Some(session) = self.sessions.get(&message.get_receiver()) {
                let _ = session.outbox.send(message);
            }
        }
    }

    fn apply_decided(&mut self) {
        for entry in self.paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            match entry {
                LogEntry::Decided(command) => {
                    let answer = self.store.apply(&command.key, command.action);
                    self.applied += 1;
                    if let Some(reply) = self.waiting.remove(&command.id) {
                        let _ = reply.send(answer);
                    }
                }
                LogEntry::Snapshotted(entry) => {
                    eprintln!("installed a snapshot: from index {} to {}", self.applied, entry.trimmed_idx);
                    self.store = Store::restore(entry.snapshot);
                    self.applied = entry.trimmed_idx;
                }
                other => panic!("the decided log has {other:?}"),
            }
        }
        if self.snapshot_every > 0 && self.applied >= self.paxos.get_compacted_idx() + self.snapshot_every {
            self.paxos.snapshot(Some(self.applied), true).expect("applied entries are decided");
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let id: u64 = arguments[1].parse()?;
    let snapshot_every: usize = arguments[2].parse()?;
    let addresses: Vec<IpAddr> = arguments[3..].iter().map(|word| word.parse()).collect::<Result<_, _>>()?;
    USE_SNAPSHOTS.store(snapshot_every > 0, Ordering::Relaxed);

    let nodes = (1..=addresses.len() as u64).collect();
    let cluster = ClusterConfig { configuration_id: 1, nodes, flexible_quorum: None };
    let server = ServerConfig {
        pid: id,
        election_tick_timeout: 3,
        resend_message_tick_timeout: 5,
        buffer_size: 100,
        ..Default::default()
    };
    let disk = Disk::open()?;
    let mut replica = Replica {
        last_id: RequestId { node: id, boot: disk.boot, number: 0 },
        paxos: cluster.build_for_server(server, disk)?,
        store: Store::default(),
        applied: 0,
        snapshot_every,
        waiting: BTreeMap::new(),
        sessions: BTreeMap::new(),
    };

    let (sender, events) = channel();
    network::start(id, &addresses, &sender)?;
    let mut next_tick = Instant::now() + TICK;
    let mut promise = replica.paxos.get_promise();
    loop {
        replica.send_messages();
        replica.apply_decided();
        if promise != replica.paxos.get_promise() {
            promise = replica.paxos.get_promise();
            eprintln!("promised round {} of {}, with {} entries applied", promise.n, promise.pid, replica.applied);
        }
        let now = Instant::now();
        if now >= next_tick {
            replica.paxos.tick();
            next_tick = now + TICK;
        } else if let Ok(event) = events.recv_timeout(next_tick - now) {
            replica.handle(event);
        }
    }
}
