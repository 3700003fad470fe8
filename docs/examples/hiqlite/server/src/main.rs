//! Registers in one SQLite table, served by an embedded Hiqlite node.
//!
//! A request is one line of JSON, such as `["write", "x", "7"]`. Its answer is `{"ok": ...}` or `{"error": "..."}`.
//! The only argument is the address to listen on. Hiqlite reads its settings from the `HQL_*` variables.

use hiqlite::{Client, Error, NodeConfig, Param};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS registers (key TEXT PRIMARY KEY, value TEXT NOT NULL)";
const READ: &str = "SELECT value FROM registers WHERE key = ?1";
const WRITE: &str = "INSERT OR REPLACE INTO registers VALUES (?1, ?2)";
const INSERT: &str = "INSERT OR IGNORE INTO registers VALUES (?1, ?2)";
const SWAP: &str = "UPDATE registers SET value = ?3 WHERE key = ?1 AND value = ?2";

async fn answer(db: &Client, action: &str, params: Vec<Param>) -> Result<Value, Error> {
    let statement = match action {
        "read" => {
            let mut rows = db.query_consistent(READ, params).await?;
            return Ok(json!(rows.first_mut().map(|row| row.get::<String>("value"))));
        }
        "leader" => return Ok(json!(db.metrics_db().await?.current_leader)),
        "voters" => {
            let metrics = db.metrics_db().await?;
            return Ok(json!(metrics.membership_config.voter_ids().collect::<Vec<_>>()));
        }
        "create" => CREATE,
        "write" => WRITE,
        "insert" => INSERT,
        "swap" => SWAP,
        _ => return Err(Error::Error("unknown action".into())),
    };
    let changed_rows = db.execute(statement, params).await?;
    Ok(json!(changed_rows))
}

async fn serve(db: Client, stream: TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let (input, mut output) = stream.into_split();
    let mut lines = BufReader::new(input).lines();
    while let Some(line) = lines.next_line().await? {
        let words: Vec<String> = serde_json::from_str(&line)?;
        let Some((action, params)) = words.split_first() else {
            break;
        };
        let reply = match answer(&db, action, params.iter().map(Param::from).collect()).await {
            Ok(value) => json!({ "ok": value }),
            Err(error) => json!({ "error": error.to_string() }),
        };
        output.write_all(format!("{reply}\n").as_bytes()).await?;
    }
    Ok(())
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Hiqlite panics on errors that it cannot recover from, and expects the process to end then.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let level = std::env::var("LOG_LEVEL").unwrap_or("warn".into());
    tracing_subscriber::fmt()
        .with_max_level(level.parse::<tracing_subscriber::filter::LevelFilter>()?)
        .init();

    let address = std::env::args().nth(1).ok_or("usage: hiqlite-register ADDRESS")?;
    let db = hiqlite::start_node(NodeConfig::from_env()).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address).await?;
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(serve(db.clone(), accepted?.0))),
            _ = terminate.recv() => return Ok(db.shutdown().await?),
        }
    }
}
