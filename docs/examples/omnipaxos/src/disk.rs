//! The library's own `MemoryStorage`, made durable by a journal.
//!
//! Each call that writes is one line of the journal, which is synced before the call returns. A start replays the
//! whole lines, so a call takes effect completely or not at all.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};

use crate::store::{Changes, Command};

/// Tells serde the shape of `StorageOp`, which the library does not serialize.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Op")]
enum OpShape {
    AppendEntry(Command),
    AppendEntries(Vec<Command>),
    AppendOnPrefix(usize, Vec<Command>),
    SetPromise(Ballot),
    SetDecidedIndex(usize),
    SetAcceptedRound(Ballot),
    SetCompactedIdx(usize),
    Trim(usize),
    SetStopsign(Option<StopSign>),
    SetSnapshot(Option<Changes>),
}

type Op = StorageOp<Command>;

#[derive(Serialize, Deserialize)]
struct Record(#[serde(with = "OpShape")] Op);

pub struct Disk {
    journal: File,
    memory: MemoryStorage<Command>,
    /// The journal's length at the start. It differs for each start, because the library then stores its promise.
    pub boot: u64,
}

impl Disk {
    pub fn open() -> StorageResult<Self> {
        let mut journal = OpenOptions::new().read(true).append(true).create(true).open("journal")?;
        let mut bytes = Vec::new();
        journal.read_to_end(&mut bytes)?;
        let mut memory = MemoryStorage::default();
        let mut length = 0;
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            let is_last = length + line.len() == bytes.len();
            let records: Vec<Record> = match serde_json::from_slice(line) {
                Ok(records) if line.ends_with(b"\n") => records,
                Err(error) if !is_last => return Err(error.into()),
                _ => break, // A crash has torn the last line.
            };
            memory.write_atomically(records.into_iter().map(|record| record.0).collect())?;
            length += line.len();
        }
        journal.set_len(length as u64)?;
        journal.sync_all()?;
        File::open(".")?.sync_all()?;
        Ok(Disk { journal, memory, boot: length as u64 })
    }
}

impl Storage<Command> for Disk {
    fn write_atomically(&mut self, ops: Vec<Op>) -> StorageResult<()> {
        let records: Vec<Record> = ops.into_iter().map(Record).collect();
        let mut line = serde_json::to_vec(&records)?;
        line.push(b'\n');
        self.memory.write_atomically(records.into_iter().map(|record| record.0).collect())?;
        // The library ignores some errors of its storage. After a failed write, only a restart is safe.
        self.journal.write_all(&line).expect("cannot write the journal");
        self.journal.sync_data().expect("cannot sync the journal");
        Ok(())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.write_atomically(vec![Op::AppendEntry(entry)])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        if entries.is_empty() {
            return Ok(());
        }
        self.write_atomically(vec![Op::AppendEntries(entries)])
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write_atomically(vec![Op::AppendOnPrefix(from, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetPromise(ballot)])
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetDecidedIndex(index)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetAcceptedRound(ballot)])
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetStopsign(sign)])
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![Op::Trim(index)])
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetCompactedIdx(index)])
    }

    fn set_snapshot(&mut self, snapshot: Option<Changes>) -> StorageResult<()> {
        self.write_atomically(vec![Op::SetSnapshot(snapshot)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        self.memory.get_decided_idx()
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        self.memory.get_accepted_round()
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        self.memory.get_entries(from, to)
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        self.memory.get_log_len()
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.memory.get_suffix(from)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        self.memory.get_promise()
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        self.memory.get_stopsign()
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        self.memory.get_compacted_idx()
    }

    fn get_snapshot(&self) -> StorageResult<Option<Changes>> {
        self.memory.get_snapshot()
    }
}
