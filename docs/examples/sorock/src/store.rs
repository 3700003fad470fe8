//! The replicated state: registers in memory, and one synced file for each snapshot.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::sync::Mutex;

use anyhow::Result;
use bytes::Bytes;
use futures::{stream, TryStreamExt};
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};
use sorock::process::{LogIndex, RaftApp, SnapshotStream};

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
enum Command {
    Read { key: String },
    Write { key: String, value: Value },
    Cas { key: String, old: Value, new: Value },
}

#[derive(Default, Deserialize, Serialize)]
struct State {
    registers: BTreeMap<String, Value>,
    commands_applied: u64,
}

impl State {
    fn read(&self, key: &str) -> Value {
        self.registers.get(key).cloned().unwrap_or(Value::Null)
    }

    fn apply(&mut self, command: Command) -> Value {
        self.commands_applied += 1;
        match command {
            Command::Read { key } => self.read(&key),
            Command::Write { key, value } => {
                self.registers.insert(key, value);
                Value::Null
            }
            Command::Cas { key, old, new } => {
                let matches = self.read(&key) == old;
                if matches {
                    self.registers.insert(key, new);
                }
                json!(matches)
            }
        }
    }
}

pub struct Store {
    state: Mutex<State>,
    snapshot_every: u64,
}

impl Store {
    pub fn new(snapshot_every: u64) -> Self {
        Self { state: Mutex::default(), snapshot_every }
    }
}

fn snapshot_path(index: LogIndex) -> String {
    format!("snapshot-{index}")
}

fn write_snapshot(index: LogIndex, contents: &[u8]) -> Result<()> {
    let mut file = File::create("unfinished")?;
    file.write_all(contents)?;
    file.sync_all()?;
    fs::rename("unfinished", snapshot_path(index))?;
    File::open(".")?.sync_all()?;
    Ok(())
}

fn snapshot_indices() -> Result<Vec<LogIndex>> {
    let mut indices = Vec::new();
    for entry in fs::read_dir(".")? {
        let name = entry?.file_name();
        if let Some(index) = name.to_string_lossy().strip_prefix("snapshot-") {
            indices.push(index.parse()?);
        }
    }
    Ok(indices)
}

#[async_trait::async_trait]
impl RaftApp for Store {
    async fn process_read(&self, request: &[u8]) -> Result<Bytes> {
        let value = self.state.lock().unwrap().read(std::str::from_utf8(request)?);
        Ok(value.to_string().into())
    }

    async fn process_write(&self, request: &[u8], index: LogIndex) -> Result<Bytes> {
        let mut state = self.state.lock().unwrap();
        let result = state.apply(serde_json::from_slice(request)?);
        if state.commands_applied % self.snapshot_every == 0 {
            // After an error, sorock would apply the command again. So a failed snapshot is only reported.
            if let Err(error) = write_snapshot(index, &serde_json::to_vec(&*state)?) {
                eprintln!("no snapshot at {index}: {error}");
            }
        }
        Ok(result.to_string().into())
    }

    async fn install_snapshot(&self, index: LogIndex) -> Result<()> {
        *self.state.lock().unwrap() = serde_json::from_slice(&fs::read(snapshot_path(index))?)?;
        Ok(())
    }

    async fn save_snapshot(&self, chunks: SnapshotStream, index: LogIndex) -> Result<()> {
        let chunks: Vec<Bytes> = chunks.try_collect().await?;
        write_snapshot(index, &chunks.concat())
    }

    async fn open_snapshot(&self, index: LogIndex) -> Result<SnapshotStream> {
        let contents = Bytes::from(fs::read(snapshot_path(index))?);
        Ok(Box::pin(stream::iter([Ok(contents)])))
    }

    async fn delete_snapshots_before(&self, first_kept: LogIndex) -> Result<()> {
        for index in snapshot_indices()? {
            if index < first_kept {
                fs::remove_file(snapshot_path(index))?;
            }
        }
        Ok(())
    }

    async fn get_latest_snapshot(&self) -> Result<LogIndex> {
        Ok(snapshot_indices()?.into_iter().max().unwrap_or(0))
    }
}
