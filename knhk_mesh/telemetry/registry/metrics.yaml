# `required`: every node exports it from its start on. `recommended`: there is a value only once something happened.
groups:
  - id: metric.mesh.peer.count
    type: metric
    metric_name: mesh.peer.count
    stability: development
    instrument: gauge
    unit: "{peer}"
    metric_requirement_level: required
    brief: "Peers that the node knows."
  - id: metric.mesh.peer.active
    type: metric
    metric_name: mesh.peer.active
    stability: development
    instrument: gauge
    unit: "{peer}"
    metric_requirement_level: required
    brief: "Members that were heard of lately, the node itself counted."
  - id: metric.mesh.peer.byzantine
    type: metric
    metric_name: mesh.peer.byzantine
    stability: development
    instrument: gauge
    unit: "{peer}"
    metric_requirement_level: required
    brief: "Peers that are proven to be Byzantine, or suspected."
  - id: metric.mesh.peer.reputation
    type: metric
    metric_name: mesh.peer.reputation
    stability: development
    instrument: gauge
    unit: "1"
    metric_requirement_level: recommended
    brief: "The score of a peer, 0 to 1. Below 0.5 it is not selected."
    attributes:
      - ref: mesh.peer_id
        requirement_level: required
  - id: metric.mesh.peer.latency
    type: metric
    metric_name: mesh.peer.latency
    stability: development
    instrument: gauge
    unit: "s"
    metric_requirement_level: recommended
    brief: "The mean round trip of the probes to a peer."
    attributes:
      - ref: mesh.peer_id
        requirement_level: required
  - id: metric.mesh.peer.selection.strategy
    type: metric
    metric_name: mesh.peer.selection.strategy
    stability: development
    instrument: gauge
    unit: "1"
    metric_requirement_level: required
    brief: "Always 1. The attribute names the strategy."
    attributes:
      - ref: mesh.topology
        requirement_level: required
  - id: metric.mesh.gossip.round
    type: metric
    metric_name: mesh.gossip.round
    stability: development
    instrument: counter
    unit: "{round}"
    metric_requirement_level: required
    brief: "Gossip rounds that the node began."
  - id: metric.mesh.gossip.messages.sent
    type: metric
    metric_name: mesh.gossip.messages.sent
    stability: development
    instrument: counter
    unit: "{message}"
    metric_requirement_level: required
    brief: "Frames that the node sent."
  - id: metric.mesh.gossip.messages.received
    type: metric
    metric_name: mesh.gossip.messages.received
    stability: development
    instrument: counter
    unit: "{message}"
    metric_requirement_level: required
    brief: "Frames that arrived at the node."
  - id: metric.mesh.gossip.latency
    type: metric
    metric_name: mesh.gossip.latency
    stability: development
    instrument: gauge
    unit: "{tick}"
    metric_requirement_level: required
    brief: "The median time of a phase over its last 1000 runs."
    attributes:
      - ref: gossip.phase
        requirement_level: required
  - id: metric.mesh.gossip.convergence.time
    type: metric
    metric_name: mesh.gossip.convergence.time
    stability: development
    instrument: gauge
    unit: "s"
    metric_requirement_level: recommended
    brief: "How long the last convergence took: from the first new commit until all peers of a round have the same root."
  - id: metric.mesh.gossip.convergence.rounds
    type: metric
    metric_name: mesh.gossip.convergence.rounds
    stability: development
    instrument: gauge
    unit: "{round}"
    metric_requirement_level: recommended
    brief: "How many rounds the last convergence took."
  - id: metric.mesh.gossip.fanout
    type: metric
    metric_name: mesh.gossip.fanout
    stability: development
    instrument: gauge
    unit: "{peer}"
    metric_requirement_level: required
    brief: "Peers that a round pushes to."
  - id: metric.mesh.partition.detected
    type: metric
    metric_name: mesh.partition.detected
    stability: development
    instrument: counter
    unit: "{partition}"
    metric_requirement_level: required
    brief: "Partitions that the node detected."
  - id: metric.mesh.partition.reachable_peers
    type: metric
    metric_name: mesh.partition.reachable_peers
    stability: development
    instrument: gauge
    unit: "{member}"
    metric_requirement_level: required
    brief: "Members that the node can reach, itself counted."
  - id: metric.mesh.partition.quorum_size
    type: metric
    metric_name: mesh.partition.quorum_size
    stability: development
    instrument: gauge
    unit: "{member}"
    metric_requirement_level: required
    brief: "Members that make a quorum."
  - id: metric.mesh.quorum.not_voting
    type: metric
    metric_name: mesh.quorum.not_voting
    stability: development
    instrument: gauge
    unit: "{member}"
    metric_requirement_level: recommended
    brief: "Voters that do not vote until an operator acts, such as those that have lost their journals."
  - id: metric.mesh.partition.recovery.time
    type: metric
    metric_name: mesh.partition.recovery.time
    stability: development
    instrument: gauge
    unit: "s"
    metric_requirement_level: recommended
    brief: "How long the node was not healthy, the last time."
  - id: metric.mesh.topology.rebalance
    type: metric
    metric_name: mesh.topology.rebalance
    stability: development
    instrument: counter
    unit: "{change}"
    metric_requirement_level: required
    brief: "Changes of the clusters of near peers."
  - id: metric.mesh.topology.clusters
    type: metric
    metric_name: mesh.topology.clusters
    stability: development
    instrument: gauge
    unit: "{cluster}"
    metric_requirement_level: required
    brief: "Clusters of peers with like round trips."
  - id: metric.mesh.message.validated
    type: metric
    metric_name: mesh.message.validated
    stability: development
    instrument: counter
    unit: "{message}"
    metric_requirement_level: required
    brief: "Frames that passed validation, and commits that were accepted."
    attributes:
      - ref: validation.type
        requirement_level: required
  - id: metric.mesh.message.rejected
    type: metric
    metric_name: mesh.message.rejected
    stability: development
    instrument: counter
    unit: "{message}"
    metric_requirement_level: recommended
    brief: "Frames that were dropped."
    attributes:
      - ref: rejection.reason
        requirement_level: required
  - id: metric.mesh.byzantine.detected
    type: metric
    metric_name: mesh.byzantine.detected
    stability: development
    instrument: counter
    unit: "{node}"
    metric_requirement_level: required
    brief: "Members that are proven to have forked."
    attributes:
      - ref: byzantine.type
        requirement_level: required
      - ref: byzantine.evidence
        requirement_level: required
  - id: metric.mesh.security.signature.latency
    type: metric
    metric_name: mesh.security.signature.latency
    stability: development
    instrument: gauge
    unit: "{tick}"
    metric_requirement_level: recommended
    brief: "The median time of a signature's verification over the last 1000."
  - id: metric.mesh.bandwidth.sent
    type: metric
    metric_name: mesh.bandwidth.sent
    stability: development
    instrument: counter
    unit: "By"
    metric_requirement_level: required
    brief: "Bytes of the frames that the node sent."
  - id: metric.mesh.bandwidth.received
    type: metric
    metric_name: mesh.bandwidth.received
    stability: development
    instrument: counter
    unit: "By"
    metric_requirement_level: required
    brief: "Bytes of the frames that arrived."
  - id: metric.mesh.throughput.messages_per_sec
    type: metric
    metric_name: mesh.throughput.messages_per_sec
    stability: development
    instrument: gauge
    unit: "{message}/s"
    metric_requirement_level: required
    brief: "Frames that arrived a second, since the last reading."
  - id: metric.mesh.queue.size
    type: metric
    metric_name: mesh.queue.size
    stability: development
    instrument: gauge
    unit: "{commit}"
    metric_requirement_level: required
    brief: "Commits that wait for their past."
  - id: metric.mesh.journal.size
    type: metric
    metric_name: mesh.journal.size
    stability: development
    instrument: gauge
    unit: "By"
    metric_requirement_level: recommended
    brief: "Bytes of the journal and of the checkpoints on the disk."
    attributes:
      - ref: journal.file
  - id: metric.mesh.journal.records
    type: metric
    metric_name: mesh.journal.records
    stability: development
    instrument: gauge
    unit: "{record}"
    metric_requirement_level: recommended
    brief: "Records in the journal."
  - id: metric.mesh.journal.checkpoints
    type: metric
    metric_name: mesh.journal.checkpoints
    stability: development
    instrument: counter
    unit: "{checkpoint}"
    metric_requirement_level: recommended
    brief: "Checkpoints since the start."
