//! A chitchat node with a line protocol: `set KEY VALUE`, `delete KEY`, `read KEY`, `members` and `versions`.
//!
//! Arguments: NAME ADDRESS CLUSTER TOMBSTONE_GRACE_SECONDS SEED...
//! Gossip uses the address with UDP, and clients use it with TCP.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chitchat::transport::UdpTransport;
use chitchat::{
    Chitchat, ChitchatConfig, ChitchatId, FailureDetectorConfig, ProtocolVersion, spawn_chitchat,
};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, address, cluster, grace, seeds @ ..] = &arguments[..] else {
        return Err("arguments: NAME ADDRESS CLUSTER TOMBSTONE_GRACE_SECONDS SEED...".into());
    };
    let address: SocketAddr = address.parse()?;
    let generation = SystemTime::now().duration_since(UNIX_EPOCH)?.as_nanos() as u64;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(name.as_str(), generation, address),
        cluster_id: cluster.clone(),
        gossip_interval: Duration::from_millis(500),
        listen_addr: address,
        seed_nodes: seeds.to_vec(),
        failure_detector_config: FailureDetectorConfig {
            // With the default of 5 s, a young member's death shows only after more than 30 s.
            initial_interval: Duration::from_secs(1),
            ..Default::default()
        },
        marked_for_deletion_grace_period: Duration::from_secs(grace.parse()?),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    let handle = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let listener = TcpListener::bind(address).await?;
    let mut ended = std::pin::pin!(handle.termination_watcher());
    loop {
        tokio::select! {
            result = &mut ended => return Err(format!("gossip has ended: {result:?}").into()),
            accepted = listener.accept() => {
                tokio::spawn(serve(accepted?.0, handle.chitchat()));
            }
        }
    }
}

async fn serve(mut stream: TcpStream, chitchat: Arc<Mutex<Chitchat>>) -> std::io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut reader = BufReader::new(reader);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).await?;
        let Some(request) = line.strip_suffix('\n') else {
            return Ok(());
        };
        let reply = answer(&mut *chitchat.lock().await, request) + "\n";
        writer.write_all(reply.as_bytes()).await?;
    }
}

/// A reply is `+` and the result, or `-` for an unknown request.
fn answer(chitchat: &mut Chitchat, request: &str) -> String {
    let mut result = String::new();
    match request.splitn(3, ' ').collect::<Vec<_>>()[..] {
        ["set", key, value] => chitchat.self_node_state().set(key, value),
        ["delete", key] => chitchat.self_node_state().delete(key),
        ["read", key] => {
            // A key begins with its owner's name. Only the owner's newest generation counts.
            let owner = key.split('.').next();
            let states = chitchat.node_states().iter();
            let newest = states
                .filter(|(id, _)| Some(&*id.node_id) == owner)
                .max_by_key(|(id, _)| id.generation_id);
            result.extend(newest.and_then(|(_, state)| state.get(key)));
        }
        ["members"] => result.extend(chitchat.live_nodes().map(|id| format!("{} ", id.node_id))),
        ["versions"] => result.extend(chitchat.node_states().iter().map(|(id, state)| {
            let (collected, newest) = state.monotonic_property();
            format!("{}:gc={collected},max={newest} ", id.node_id)
        })),
        _ => return "-".to_string(),
    }
    format!("+{result}")
}
