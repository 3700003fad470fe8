//! A node of the KNHK mesh specification, with one CRDT and its own wire format.
//!
//! Usage: rust-mesh CONFIG [DEFECT...]
//!
//! Each further argument turns on one defect. README.md lists them, and `has_defect` marks their places.
mod config;
mod control;
mod mesh;
mod partition;
mod registry;
mod state;
mod transport;

use std::sync::{Arc, LazyLock};
use tokio::signal::unix::{signal, SignalKind};
use tracing_subscriber::{filter::Targets, prelude::*};

pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const DEFECTS: [&str; 9] = ["self", "window", "stuck", "replay", "fork", "loop", "memory", "unchecked", "slow"];
const EXIT_USAGE: i32 = 64;
static ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| std::env::args().collect());

pub fn has_defect(name: &str) -> bool {
    ARGUMENTS.iter().skip(2).any(|word| word == name)
}

async fn run() -> Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    let path = ARGUMENTS.get(1).ok_or("usage: rust-mesh CONFIG [DEFECT...]")?;
    if let Some(word) = ARGUMENTS.iter().skip(2).find(|word| !DEFECTS.contains(&word.as_str())) {
        return Err(format!("{word} is no defect; one of {}", DEFECTS.join(", ")).into());
    }
    let config = config::Config::read(path.as_ref())?;
    let (transport, inbox) = transport::Transport::start(&config).await?;
    let mesh = Arc::new(mesh::Mesh::new(&config, transport)?);
    tokio::spawn(mesh.clone().run_gossip_loop(config.gossip.interval()));
    tokio::spawn(mesh.clone().run_message_handler(inbox));
    tokio::spawn(partition::run_health_check_loop(mesh.clone()));
    let listener = tokio::net::TcpListener::bind(config.control).await?;
    tokio::spawn(control::serve(listener, std::fs::read_to_string(&config.token)?, mesh));
    terminated.recv().await;
    std::process::exit(0)
}

#[tokio::main(worker_threads = 2)]
async fn main() {
    let json_lines = tracing_subscriber::fmt::layer().json().with_writer(std::io::stderr).log_internal_errors(false);
    let only_ours = Targets::new().with_target("rust_mesh", tracing::Level::INFO);
    tracing_subscriber::registry().with(json_lines.with_filter(only_ours)).init();
    if let Err(error) = run().await {
        eprintln!("{error}");
        std::process::exit(EXIT_USAGE);
    }
}
