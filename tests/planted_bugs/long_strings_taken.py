"""A node takes a string as an element although its UTF-8 is too long."""

SHOWS = "campaign opening-partition.toml"
FINDS = "audit/wrong-answer"
SEED = 2


def plant():
    from knhk_mesh.crdt import element

    utf8_size = element._utf8_size
    element._utf8_size = lambda text: min(len(text), utf8_size(text))
