"""The adapter for gossip meshes: digests, certificates, rosters, ticks and gossip deadlines."""
