"""All nodes without a secret have the same one.  So a program of any local user can join them."""

SHOWS = "property tests/knhk_mesh/process/test_user_secret.py::test_only_nodes_of_the_same_user_join"


def plant():
    from knhk_mesh.process import arguments

    arguments.user_secret = lambda: ""
