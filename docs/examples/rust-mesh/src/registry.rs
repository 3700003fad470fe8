//! The peer registry: who the peers are, and when each was last heard.
use crate::{config::Config, has_defect, state::Version, Result};
use ed25519_dalek::VerifyingKey;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

pub type AgentId = String;

#[derive(Clone)]
pub struct PeerInfo {
    pub addr: SocketAddr,
    pub public_key: VerifyingKey,
    pub last_seen: Instant,
    /// The time in the newest message of this peer.
    pub newest_ms: u64,
    pub version: Version,
}

pub struct PeerRegistry {
    pub peers: Mutex<BTreeMap<AgentId, PeerInfo>>,
    pub quorum_size: usize,
    pub peer_sample_size: usize,
    pub self_id: AgentId,
}

/// Each operation names its author, so ids are short: the first digits of the public key.
fn short_id(agent: &str) -> AgentId {
    agent.chars().take(12).collect()
}

impl PeerRegistry {
    pub fn new(config: &Config) -> Result<Self> {
        let mut peers = BTreeMap::new();
        for peer in &config.peers {
            let info = PeerInfo {
                addr: peer.address,
                public_key: VerifyingKey::try_from(&hex::decode(&peer.agent)?[..])?,
                last_seen: Instant::now(),
                newest_ms: 0,
                version: Version::new(),
            };
            peers.insert(short_id(&peer.agent), info);
        }
        Ok(Self {
            quorum_size: peers.len() + 1 - config.faulty,
            peer_sample_size: config.gossip.fanout,
            self_id: short_id(&config.agent),
            peers: peers.into(),
        })
    }

    pub fn get_random_peers(&self, count: usize) -> Vec<PeerInfo> {
        if has_defect("slow") {
            std::thread::sleep(Duration::from_millis(5));
        }
        fastrand::choose_multiple(self.peers.lock().unwrap().values().cloned(), count)
    }

    pub fn active_peer_count(&self) -> usize {
        let window = Duration::from_millis(if has_defect("window") { 30_000 } else { 800 });
        self.peers.lock().unwrap().values().filter(|peer| peer.last_seen.elapsed() < window).count()
    }
}
