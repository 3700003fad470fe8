//! Messages to and from peers, over QUIC or TCP. A node sends only on the connections that it has opened itself.
mod quic;
mod tcp;

use crate::{config::Config, Result};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};
use tokio::sync::mpsc;

const MESSAGE_BYTES_MAX: usize = 1 << 24;
const QUEUED_MAX: usize = 32;
const KEEP_ALIVE: Duration = Duration::from_millis(400);
const IDLE_TIMEOUT: Duration = Duration::from_millis(1500);
const REDIAL_AFTER: Duration = Duration::from_millis(100);

pub type Inbox = mpsc::Receiver<Vec<u8>>;
type Sender = mpsc::Sender<Vec<u8>>;

/// What the task of one connection works on. `is_lost` is true from the loss of a connection until the next one.
struct Link {
    peer: SocketAddr,
    queue: mpsc::Receiver<Vec<u8>>,
    is_lost: Arc<AtomicBool>,
}

pub struct Transport {
    queues: BTreeMap<SocketAddr, (Sender, Arc<AtomicBool>)>,
}

impl Transport {
    pub async fn start(config: &Config) -> Result<(Self, Inbox)> {
        let mut queues = BTreeMap::new();
        let mut links = vec![];
        for peer in &config.peers {
            let (sender, queue) = mpsc::channel(QUEUED_MAX);
            let is_lost = Arc::new(AtomicBool::new(false));
            queues.insert(peer.address, (sender, is_lost.clone()));
            links.push(Link { peer: peer.address, queue, is_lost });
        }
        let (received, inbox) = mpsc::channel(QUEUED_MAX);
        match config.transport.as_str() {
            "quic" => quic::start(config.listen, &config.network, links, received)?,
            "tcp" => tcp::start(config.listen, links, received).await?,
            other => return Err(format!("no transport {other}").into()),
        }
        Ok((Self { queues }, inbox))
    }

    /// A message is dropped if the queue is full.
    pub fn send_message(&self, peer: SocketAddr, message: Vec<u8>) -> Result<()> {
        let (queue, is_lost) = &self.queues[&peer];
        if is_lost.load(Relaxed) {
            return Err("connection lost".into());
        }
        let _ = queue.try_send(message);
        Ok(())
    }
}
