"""A node that cannot join does not say what it has tried."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_join_log.py"
    "::test_an_hour_alone_gives_a_report_only_for_new_findings_and_few_of_them"
)


def plant():
    from knhk_mesh.transport.join_watch import JoinWatch

    async def keep_quiet(self, destinations):
        pass

    JoinWatch._while_alone = keep_quiet
