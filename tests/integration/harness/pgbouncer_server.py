"""A private PgBouncer in transaction mode, in front of a server of postgres_server.py.

Each database has a single session, so every client gets whatever the previous one has left in it.
"""

import os
import pathlib
import shutil
import socket
import subprocess
from typing import Self

from harness.postgres_server import Postgres
from harness.weir_test import ENVIRONMENT, Skip, expect, free_port, wait_until

CONFIG = """
[databases]
* = host=127.0.0.1 port={server_port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = trust
auth_file = {users}
pool_mode = transaction
default_pool_size = 1
"""


class PgBouncer:
    """Starts on entry. Only the user `weir` can log in."""

    def __init__(self, postgres: Postgres) -> None:
        self.postgres = postgres
        self.port = free_port()

    def __enter__(self) -> Self:
        program = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
        if not program:
            raise Skip("PgBouncer is not installed")
        folder = pathlib.Path(self.postgres.folder)
        users, config, log = (folder / f"pooler{self.port}.{end}" for end in ("txt", "ini", "log"))
        users.write_text('"weir" ""\n')
        config.write_text(
            CONFIG.format(server_port=self.postgres.port, port=self.port, users=users)
        )
        with log.open("wb") as file:
            self.popen = subprocess.Popen(
                [program, config], stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                env=ENVIRONMENT, cwd=folder, user=self.postgres.user,
            )  # fmt: skip

        def is_listening() -> bool:
            expect(self.popen.poll() is None, "PgBouncer has ended", log.read_bytes()[-2000:])
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        try:
            wait_until(is_listening, "PgBouncer accepts connections", 120)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.popen.kill()
        self.popen.wait(120)

    def url(self, direct_url: str) -> str:
        return direct_url.replace(f":{self.postgres.port}/", f":{self.port}/")
