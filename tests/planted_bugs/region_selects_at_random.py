"""The strategy region gives no place to near peers."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-selection"
SEED = 36


def plant():
    from knhk_mesh.topology import manager

    near_places = manager._near_places
    manager._near_places = lambda strategy, k: 0 if strategy == "region" else near_places(strategy, k)
