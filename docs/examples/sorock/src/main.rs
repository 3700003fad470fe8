//! Usage: sorock-kv IP SNAPSHOT_EVERY
//!
//! Port 7000 has sorock's gRPC service with one shard. Port 7001 takes one JSON request per line,
//! and passes it to that service once, so that the adapter needs no gRPC library.

mod store;

use std::fs::{self, File};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::{json, Value};
use sorock::node::RaftNode;
use sorock::process::{RaftProcess, RaftStorage};
use sorock::service::raft::client::{
    AddServerRequest, RaftClient, ReadRequest, RemoveServerRequest, TimeoutNow, WriteRequest,
};
use sorock::NodeAddress;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::{Endpoint, Server, Uri};

const SHARD: u32 = 0;

#[derive(Deserialize)]
#[serde(tag = "call", rename_all = "snake_case")]
enum Request {
    Write { command: Value, request_id: String },
    Read { key: String },
    AddServer { server_id: String },
    RemoveServer { server_id: String },
    TimeoutNow,
}

async fn call(raft: &mut RaftClient, line: &str) -> Result<Value> {
    match serde_json::from_str(line)? {
        Request::Write { command, request_id } => {
            let request = WriteRequest { shard_index: SHARD, message: command.to_string().into(), request_id };
            Ok(serde_json::from_slice(&raft.write(request).await?.into_inner().message)?)
        }
        Request::Read { key } => {
            let request = ReadRequest { shard_index: SHARD, message: key.into(), read_locally: false };
            Ok(serde_json::from_slice(&raft.read(request).await?.into_inner().message)?)
        }
        Request::AddServer { server_id } => {
            raft.add_server(AddServerRequest { shard_index: SHARD, server_id }).await?;
            Ok(Value::Null)
        }
        Request::RemoveServer { server_id } => {
            raft.remove_server(RemoveServerRequest { shard_index: SHARD, server_id }).await?;
            Ok(Value::Null)
        }
        Request::TimeoutNow => {
            raft.send_timeout_now(TimeoutNow { shard_index: SHARD }).await?;
            Ok(Value::Null)
        }
    }
}

async fn serve_client(socket: TcpStream, mut raft: RaftClient) -> Result<()> {
    socket.set_nodelay(true)?;
    let (reader, mut writer) = socket.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let answer = match call(&mut raft, &line).await {
            Ok(result) => json!({ "result": result }),
            Err(error) => json!({ "error": error.to_string() }),
        };
        writer.write_all(format!("{answer}\n").as_bytes()).await?;
    }
    Ok(())
}

/// A new database gets its name only when it is whole, so that a crash in the first start does no harm.
fn open_database() -> Result<redb::Database> {
    if !Path::new("raft.redb").exists() {
        File::create("new.redb")?;
        drop(redb::Database::create("new.redb")?);
        fs::rename("new.redb", "raft.redb")?;
    }
    File::open(".")?.sync_all()?;
    Ok(redb::Database::open("raft.redb")?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    tracing_subscriber::fmt().init();
    let ip: IpAddr = std::env::args().nth(1).context("IP is missing")?.parse()?;
    let snapshot_every = std::env::args().nth(2).context("SNAPSHOT_EVERY is missing")?.parse()?;
    let uri: Uri = format!("http://{ip}:7000").parse()?;

    let node = Arc::new(RaftNode::new(NodeAddress::new(uri.clone())));
    let storage = RaftStorage::new(open_database()?);
    let process = RaftProcess::new(store::Store::new(snapshot_every), &storage, node.get_handle(SHARD)).await?;
    node.attach_process(SHARD, process);
    let service = Server::builder().add_service(sorock::service::raft::new(node)).serve(SocketAddr::new(ip, 7000));
    tokio::pin!(service);

    let listener = TcpListener::bind((ip, 7001)).await?;
    loop {
        tokio::select! {
            biased;
            ended = &mut service => return Ok(ended?),
            accepted = listener.accept() => {
                let raft = RaftClient::new(Endpoint::from(uri.clone()).connect_lazy());
                tokio::spawn(serve_client(accepted?.0, raft));
            }
        }
    }
}
