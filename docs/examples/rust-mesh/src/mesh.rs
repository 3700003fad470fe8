//! The gossip coordinator and the Byzantine validator. Each phase logs its time, as in the specification.
use crate::registry::{AgentId, PeerInfo, PeerRegistry};
use crate::state::{Op, Version, VersionedState};
use crate::transport::{Inbox, Transport};
use crate::{config::Config, has_defect, Result};
use ed25519_dalek::{Signature, Signer, SigningKey, Verifier, SIGNATURE_LENGTH};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const TICK_NS: u64 = 250;
const CLOCKS_APART_MS_MAX: u64 = 300_000;

#[derive(Serialize, Deserialize)]
pub enum GossipMessage {
    Push { version: Version, delta: Vec<Op>, merkle_root: u64 },
    Pull { version: Version },
    Delta { delta: Vec<Op> },
}

/// On the wire: the signature, and then this as JSON.
#[derive(Serialize, Deserialize)]
struct Envelope {
    from: AgentId,
    timestamp_ms: u64,
    message: GossipMessage,
}

pub struct Mesh {
    pub registry: PeerRegistry,
    pub state: Mutex<VersionedState>,
    pub transport: Transport,
    pub read_only: AtomicBool,
    /// The last message of each peer. Only the harness's request for a replay needs it.
    pub last_heard: Mutex<BTreeMap<AgentId, Vec<u8>>>,
    key: SigningKey,
}

fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

fn ticks_since(start: Instant) -> u64 {
    start.elapsed().as_nanos() as u64 / TICK_NS
}

impl Mesh {
    pub fn new(config: &Config, transport: Transport) -> Result<Self> {
        let seed = hex::decode(std::fs::read_to_string(&config.key)?.trim())?;
        Ok(Self {
            registry: PeerRegistry::new(config)?,
            state: VersionedState::open(&config.data).into(),
            transport,
            read_only: false.into(),
            last_heard: Mutex::default(),
            key: SigningKey::try_from(&seed[..])?,
        })
    }

    /// Gives these adds their author and their numbers, and keeps them.
    pub fn add(&self, adds: Vec<Op>) -> Result<()> {
        if self.read_only.load(Relaxed) {
            return Err("read-only: no quorum".into());
        }
        let mut state = self.state.lock().unwrap();
        let author = &self.registry.self_id;
        let numbered = adds.into_iter().zip(state.next_seq(author)..);
        state.merge(numbered.map(|(add, seq)| Op { author: author.clone(), seq, ..add }).collect());
        Ok(())
    }

    pub fn seal(&self, message: GossipMessage) -> Vec<u8> {
        let envelope = Envelope { from: self.registry.self_id.clone(), timestamp_ms: wall_ms(), message };
        let payload = serde_json::to_vec(&envelope).unwrap();
        [&self.key.sign(&payload).to_bytes()[..], &payload].concat()
    }

    fn send(&self, peer: &PeerInfo, message: GossipMessage) -> Result<()> {
        match self.transport.send_message(peer.addr, self.seal(message)) {
            Err(error) if has_defect("loop") => Err(error),
            _ => Ok(()), // the next round repeats what is lost
        }
    }

    pub async fn run_gossip_loop(self: Arc<Self>, every: Duration) -> Result<()> {
        let mut interval = tokio::time::interval(every);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            let start = Instant::now();
            self.gossip_round()?;
            tracing::info!(gossip.latency_ticks = ticks_since(start), "Gossip round complete");
        }
    }

    fn gossip_round(&self) -> Result<()> {
        let start = Instant::now();
        let peers = self.registry.get_random_peers(self.registry.peer_sample_size);
        tracing::info!(select.latency_ticks = ticks_since(start));

        let state = self.state.lock().unwrap();
        for peer in &peers {
            let start = Instant::now();
            let (version, delta) = (state.version.clone(), state.delta_since(&peer.version));
            self.send(peer, GossipMessage::Push { version, delta, merkle_root: state.merkle_root })?;
            tracing::info!(push.latency_ticks = ticks_since(start));
        }
        for peer in &peers {
            let start = Instant::now();
            self.send(peer, GossipMessage::Pull { version: state.version.clone() })?;
            tracing::info!(pull.latency_ticks = ticks_since(start));
        }
        Ok(())
    }

    pub async fn run_message_handler(self: Arc<Self>, mut inbox: Inbox) {
        while let Some(bytes) = inbox.recv().await {
            if let Err(error) = self.validate_message(&bytes).and_then(|(peer, message)| self.handle(peer, message)) {
                tracing::warn!(%error, "Message dropped");
            }
        }
    }

    fn validate_message(&self, bytes: &[u8]) -> Result<(PeerInfo, GossipMessage)> {
        let (signature, payload) = bytes.split_at_checked(SIGNATURE_LENGTH).ok_or("short message")?;
        let envelope: Envelope = serde_json::from_slice(payload)?;
        let start = Instant::now();
        let mut peers = self.registry.peers.lock().unwrap();
        let peer = peers.get_mut(&envelope.from).ok_or("unknown sender")?;
        if !has_defect("unchecked") {
            peer.public_key.verify(payload, &Signature::from_slice(signature)?)?;
        }
        if envelope.timestamp_ms.abs_diff(wall_ms()) > CLOCKS_APART_MS_MAX {
            return Err("timestamp out of bounds".into());
        }
        tracing::info!(validation.latency_ticks = ticks_since(start), "Message validated");

        // A replayed message is harmless to the CRDT, but it is no sign of life.
        if envelope.timestamp_ms > peer.newest_ms || has_defect("replay") {
            peer.last_seen = Instant::now();
            peer.newest_ms = envelope.timestamp_ms;
        }
        if let GossipMessage::Push { version, .. } = &envelope.message {
            peer.version = version.clone();
        }
        self.last_heard.lock().unwrap().insert(envelope.from, bytes.to_vec());
        Ok((peer.clone(), envelope.message))
    }

    fn handle(&self, peer: PeerInfo, message: GossipMessage) -> Result<()> {
        let mut state = self.state.lock().unwrap();
        match message {
            GossipMessage::Pull { version } => {
                let delta = state.delta_since(&version);
                if !delta.is_empty() {
                    self.send(&peer, GossipMessage::Delta { delta })?;
                }
            }
            GossipMessage::Delta { delta } => merge_state(&mut state, delta),
            GossipMessage::Push { version, delta, merkle_root } => {
                merge_state(&mut state, delta);
                // Equal versions with different roots: an author has used a number twice. Keep both operations.
                if version == state.version && merkle_root != state.merkle_root && !has_defect("fork") {
                    self.send(&peer, GossipMessage::Delta { delta: state.data.iter().cloned().collect() })?;
                }
            }
        }
        Ok(())
    }
}

fn merge_state(state: &mut VersionedState, delta: Vec<Op>) {
    if !delta.is_empty() {
        let start = Instant::now();
        state.merge(delta);
        tracing::info!(merge.latency_ticks = ticks_since(start));
    }
}
