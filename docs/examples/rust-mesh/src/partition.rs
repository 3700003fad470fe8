//! The partition detector. Without a quorum, the node is read-only.
use crate::{has_defect, mesh::Mesh};
use std::sync::{atomic::Ordering::Relaxed, Arc};
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq)]
enum PartitionStatus {
    Healthy,
    Partitioned,
    Recovering,
}

pub async fn run_health_check_loop(mesh: Arc<Mesh>) {
    let mut status = PartitionStatus::Recovering;
    loop {
        let itself = usize::from(!has_defect("self"));
        let reachable = mesh.registry.active_peer_count() + itself;
        let next = match status {
            _ if reachable < mesh.registry.quorum_size => PartitionStatus::Partitioned,
            PartitionStatus::Partitioned if !has_defect("stuck") => PartitionStatus::Recovering,
            _ => PartitionStatus::Healthy,
        };
        match next {
            PartitionStatus::Partitioned => mesh.read_only.store(true, Relaxed),
            PartitionStatus::Recovering => mesh.read_only.store(false, Relaxed),
            PartitionStatus::Healthy => {}
        }
        if next != status {
            tracing::warn!(partition.status = ?next, mesh.partition.reachable_peers = reachable);
        }
        status = next;
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
