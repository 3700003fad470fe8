//! The configuration file, as the harness writes it. Keys that this node does not need are ignored.
use crate::Result;
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Deserialize)]
pub struct Config {
    pub network: String,
    pub agent: String,
    pub key: PathBuf,
    pub token: PathBuf,
    pub data: PathBuf,
    pub transport: String,
    pub listen: SocketAddr,
    pub control: SocketAddr,
    pub faulty: usize,
    pub gossip: Gossip,
    #[serde(default)]
    pub peers: Vec<Peer>,
}

#[derive(Deserialize)]
pub struct Gossip {
    pub fanout: usize,
    interval_ms: f64,
}

#[derive(Deserialize)]
pub struct Peer {
    pub agent: String,
    pub address: SocketAddr,
}

impl Config {
    /// Paths in the file are relative to its folder.
    pub fn read(path: &Path) -> Result<Self> {
        let mut config: Self = basic_toml::from_str(&std::fs::read_to_string(path)?)?;
        for file in [&mut config.key, &mut config.token, &mut config.data] {
            *file = path.with_file_name("").join(&file);
        }
        Ok(config)
    }
}

impl Gossip {
    pub fn interval(&self) -> Duration {
        Duration::from_secs_f64(self.interval_ms / 1000.0)
    }
}
