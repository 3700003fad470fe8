"""One MariaDB server at the level repeatable read.  Each key is a row with a string of values."""

import pymysql

from knhk import Refused

ROLLED_BACK = (1020, 1205, 1213)  # the row has changed since it was read; a timeout at a lock; a deadlock
APPEND = "insert into test.lists values (%s, %s) on duplicate key update list = concat(list, ' ', values(list))"


def init_commands(node):
    """New InnoDB files need one clean shutdown.  Without it, they do not survive a kill."""
    return [*command(node), "--bootstrap"]


def command(node):
    """Without grant tables the server needs no installed system tables.  Only the node's own namespace reaches it."""
    settings = [
        f"datadir={node.data}",
        f"tmpdir={node.data}",
        "socket=socket",
        "bind-address=127.0.0.1",
        "skip-grant-tables",
        "innodb-buffer-pool-size=32M",
        "innodb-log-file-size=8M",
        f"innodb-snapshot-isolation={node.options['snapshot_isolation']}",
    ]
    return ["mariadbd", "--no-defaults", *(f"--{setting}" for setting in settings)]


class Client:
    def __init__(self, node):
        self.db = pymysql.connect(host="127.0.0.1", user="test", ssl_disabled=True)
        self.sql = self.db.cursor()
        self.sql.execute("set session transaction isolation level repeatable read")

    def setup(self):
        self.sql.execute("create database if not exists test")
        self.sql.execute("create table if not exists test.lists (id bigint primary key, list text) engine InnoDB")

    def txn(self, steps):
        try:
            self.db.begin()
            done = [[function, key, self.step(function, key, value)] for function, key, value in steps]
            self.db.commit()
            return done
        except pymysql.MySQLError as error:
            if error.args[0] not in ROLLED_BACK:
                raise
            self.db.rollback()
            raise Refused(error.args[1]) from None

    def step(self, function, key, value):
        if function == "append":
            self.sql.execute(APPEND, [key, value])
            return value
        self.sql.execute("select list from test.lists where id = %s", [key])
        row = self.sql.fetchone()
        return [int(word) for word in row[0].split()] if row else []

    def close(self):
        self.db.close()
