groups:
  - id: entity.mesh.node
    type: entity
    name: mesh.node
    stability: development
    brief: A node of the mesh. Its attributes stand on the resource of everything that it exports.
    attributes:
      - ref: mesh.node_id
        requirement_level: required
      - ref: mesh.region
        requirement_level: required

  - id: registry.mesh
    type: attribute_group
    brief: Every attribute.
    attributes:
      - id: mesh.node_id
        type: string
        stability: development
        brief: The agent id of the node that exports, in hex.
        examples: ["9c0f"]
      - id: mesh.region
        type: string
        stability: development
        brief: The region of that node, empty if it has none.
        examples: ["eu"]
      - id: mesh.peer_id
        type: string
        stability: development
        brief: The agent id of the peer that the value is about, in hex.
        examples: ["51ab"]
      - id: mesh.topology
        type: string
        stability: development
        brief: How peers are selected.
        examples: ["random", "nearest", "hybrid", "region"]
      - id: gossip.phase
        type: string
        stability: development
        brief: A phase of a node's own work.
        examples: ["select", "validate", "push", "pull", "merge", "convergence"]
      - id: gossip.round
        type: int
        stability: development
        brief: The number of the round since the node's start.
      - id: gossip.latency_ticks
        type: double
        stability: development
        brief: The node's own work in a round, without the waiting. A tick is 250 ns.
      - id: validation.latency_ticks
        type: double
        stability: development
        brief: The validation of one frame.
      - id: validation.type
        type: string
        stability: development
        brief: What was validated.
        examples: ["frame", "commit"]
      - id: rejection.reason
        type: string
        stability: development
        brief: Why a frame was dropped.
        examples: ["replay", "stalled"]
      - id: partition.status
        type: string
        stability: development
        brief: A state of the partition detector.
        examples: ["healthy", "partitioned", "recovering"]
      - id: byzantine.type
        type: string
        stability: development
        brief: What a Byzantine node did.
        examples: ["fork"]
      - id: byzantine.evidence
        type: string
        stability: development
        brief: By what the node knows.
        examples: ["proof"]
      - id: journal.file
        type: string
        stability: development
        brief: A database in the node's data folder.
        examples: ["journal", "checkpoint"]
