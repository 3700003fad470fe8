//! The replicated state: grow-only sets, kept as a log of adds.
use crate::{has_defect, registry::AgentId, Result};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::{fs::File, io::Write, path::Path};

const DELTA_OPS_MAX: usize = 64;
const EXIT_DISK: i32 = 74;

pub type Version = BTreeMap<AgentId, u64>;

/// One add to a set. `element` is JSON text.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Op {
    pub author: AgentId,
    pub seq: u64,
    pub object: String,
    pub element: String,
}

#[derive(Default)]
pub struct VersionedState {
    pub version: Version,
    pub data: BTreeSet<Op>,
    pub merkle_root: u64,
    log: Option<File>,
}

fn exit_for_disk(error: impl std::fmt::Display) -> ! {
    eprintln!("the disk fails: {error}");
    std::process::exit(EXIT_DISK)
}

impl VersionedState {
    pub fn open(folder: &Path) -> Self {
        if has_defect("memory") {
            return Self::default();
        }
        Self::read(folder).unwrap_or_else(|error| exit_for_disk(error))
    }

    fn read(folder: &Path) -> Result<Self> {
        std::fs::create_dir_all(folder)?;
        let path = folder.join("log");
        let log = File::options().create(true).append(true).open(&path)?;
        let bytes = std::fs::read(&path)?;
        let mut state = Self::default();
        // A power loss may have torn a line. Nobody has got an acknowledgement for it.
        state.merge(bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect());
        log.sync_all()?;
        File::open(folder)?.sync_all()?;
        let _ = File::open(folder.join("..")).and_then(|parent| parent.sync_all()); // it may be read-only
        state.log = Some(log);
        Ok(state)
    }

    pub fn next_seq(&self, author: &str) -> u64 {
        self.version.get(author).unwrap_or(&0) + 1
    }

    pub fn delta_since(&self, theirs: &Version) -> Vec<Op> {
        let mut delta = vec![];
        for author in self.version.keys() {
            let seq = theirs.get(author).unwrap_or(&0).saturating_add(1);
            let first = Op { author: author.clone(), seq, ..Op::default() };
            let of_author = self.data.range(first..).take_while(|op| op.author == *author);
            delta.extend(of_author.take(DELTA_OPS_MAX).cloned());
        }
        delta
    }

    /// Takes the operations that leave no gap, and makes them durable.
    pub fn merge(&mut self, delta: Vec<Op>) {
        let mut lines = String::new();
        for op in delta {
            let next = self.next_seq(&op.author);
            let is_known = if has_defect("fork") { op.seq < next } else { self.data.contains(&op) };
            if is_known || op.seq > next {
                continue;
            }
            let line = serde_json::to_string(&op).unwrap();
            self.merkle_root ^= u64::from_be_bytes(Sha256::digest(&line)[..8].try_into().unwrap());
            lines += &format!("\n{line}\n");
            self.version.insert(op.author.clone(), op.seq.max(next - 1));
            self.data.insert(op);
        }
        if let (Some(log), false) = (&mut self.log, lines.is_empty()) {
            log.write_all(lines.as_bytes()).and_then(|_| log.sync_data()).unwrap_or_else(|error| exit_for_disk(error));
        }
    }
}
