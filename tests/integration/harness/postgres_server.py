"""A private PostgreSQL server on loopback, from the distribution's programs or conda-forge's.

The user `weir` is a superuser and needs no password. All other users need theirs.
"""

import contextlib
import csv
import glob
import io
import itertools
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

from harness.conda import conda_install
from harness.weir_test import ENVIRONMENT, Process, Skip, expect, free_port, wait_until

LOGINS = "host all,replication weir 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
PSQL_OPTIONS = ("--no-psqlrc", "--quiet", "--tuples-only", "--csv", "--set=ON_ERROR_STOP=1")

# The developer's own settings must not lead a test to another server.
for variable in [name for name in ENVIRONMENT if name.startswith("PG")]:
    del ENVIRONMENT[variable]
csv.field_size_limit(1 << 30)


@contextlib.contextmanager
def postgres_18() -> Iterator[str]:
    """Yields a folder of programs. It is outside the tree, which the server's user may not read."""
    with tempfile.TemporaryDirectory(prefix="weir-postgres-", dir="/var/tmp") as folder:
        pathlib.Path(folder).chmod(0o755)
        conda_install(f"{folder}/18", "postgresql=18.4")
        yield f"{folder}/18/bin"


class Postgres:
    """Starts on entry. A restart keeps the port and the data, and applies `settings`."""

    def __init__(self, settings: dict[str, str] | None = None, programs: str = "") -> None:
        self.programs = programs
        self.port = free_port()
        self.settings = {
            "port": str(self.port),
            "listen_addresses": "127.0.0.1",
            "unix_socket_directories": "",
            "dynamic_shared_memory_type": "mmap",  # a kill leaves nothing in /dev/shm
            **(settings or {}),
        }
        self.user = "postgres" if os.geteuid() == 0 else None  # the server refuses to be root
        self.numbers = itertools.count(1)
        self.popen: subprocess.Popen[bytes] | None = None
        self.folder = self.data = ""

    def __enter__(self) -> "Postgres":
        self.folder = tempfile.mkdtemp(prefix="weir-postgres-")
        self.data = os.path.join(self.folder, "data")
        with contextlib.ExitStack() as on_failure:
            on_failure.push(self)
            self.create_data()
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.end(signal.SIGQUIT)
        shutil.rmtree(self.folder, ignore_errors=True)

    def program(self, name: str) -> str:
        servers = glob.glob("/usr/lib/postgresql/*/bin/postgres")
        if not servers:
            raise Skip("PostgreSQL is not installed")
        newest = max(servers, key=lambda path: float(path.split("/")[4]))
        return os.path.join(self.programs or os.path.dirname(newest), name)

    def run(self, name: str, *arguments: str, text: str = "", user: str | None = None) -> str:
        ended = subprocess.run(
            [self.program(name), *arguments], input=text.encode(), capture_output=True,
            env=ENVIRONMENT, cwd=self.folder, user=user, timeout=300, check=False,
        )  # fmt: skip
        expect(ended.returncode == 0, f"{name} failed", text[:500], ended.stderr[-2000:])
        return ended.stdout.decode()

    def create_data(self) -> None:
        self.program("initdb")  # without the package, its user is missing too
        if self.user:
            shutil.chown(self.folder, self.user)
        options = ("--username=weir", "--encoding=UTF8", "--locale=C", "--no-sync")
        self.run("initdb", *options, self.data, user=self.user)
        pathlib.Path(self.data, "pg_hba.conf").write_text(LOGINS, encoding="ascii")

    def follow(self, primary: "Postgres") -> None:
        """Replaces the data with a copy of the primary's, and goes on as its standby."""
        self.kill()
        shutil.rmtree(self.data)
        options = ("--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--pgdata", self.data)
        self.run("pg_basebackup", *options, "--dbname", primary.url("postgres"), user=self.user)
        self.start()

    def start(self) -> None:
        log = pathlib.Path(self.folder, "log")
        settings = [f"--{name}={value}" for name, value in self.settings.items()]
        with log.open("ab") as file:
            popen = self.popen = subprocess.Popen(
                [self.program("postgres"), "-D", self.data, *settings], stdin=subprocess.DEVNULL,
                stdout=file, stderr=file, env=ENVIRONMENT, cwd=self.folder, user=self.user,
            )  # fmt: skip

        def is_ready() -> bool:
            expect(popen.poll() is None, "PostgreSQL has ended", log.read_bytes()[-2000:])
            with contextlib.suppress(FileNotFoundError):
                words = pathlib.Path(self.data, "postmaster.pid").read_bytes().split()
                return words[:1] == [b"%d" % popen.pid] and words[-1] == b"ready"
            return False

        wait_until(is_ready, "PostgreSQL accepts connections", 120)

    def end(self, number: int) -> None:
        if self.popen:
            self.popen.send_signal(number)
            self.popen.wait(120)
            self.popen = None

    def stop(self) -> None:
        self.end(signal.SIGINT)

    def kill(self) -> None:
        """Ends all its processes at once, so the next start recovers as after a crash."""
        self.end(signal.SIGQUIT)

    def url(self, database: str) -> str:
        return f"postgresql://weir@127.0.0.1:{self.port}/{database}"

    def create_database(self) -> str:
        name = f"test{next(self.numbers)}"
        self.sql(self.url("postgres"), f"CREATE DATABASE {name}")
        return self.url(name)

    def sql(self, url: str, text: str) -> list[list[str]]:
        """Returns the rows of all statements. NULL is an empty text."""
        output = self.run("psql", *PSQL_OPTIONS, url, text=text)
        return [row or [""] for row in csv.reader(io.StringIO(output, newline=""))]

    def session(self, url: str) -> Process:
        """Starts a psql that runs the statements written to its `popen.stdin`."""
        return Process([self.program("psql"), *PSQL_OPTIONS, url], stdin=subprocess.PIPE)

    def backup(self, url: str) -> str:
        path = os.path.join(self.folder, f"backup{next(self.numbers)}")
        self.run("pg_dump", "--format=custom", "--no-sync", "--file", path, url)
        return path

    def restore(self, url: str, path: str) -> None:
        """Replaces the database and ends its connections. No client sees it half restored."""
        restored = self.create_database()
        self.run("pg_restore", "--single-transaction", "--dbname", restored, path)
        old, new = (each.rpartition("/")[2] for each in (url, restored))
        self.sql(
            self.url("postgres"),
            f"""ALTER DATABASE {old} ALLOW_CONNECTIONS false;
                SELECT pg_terminate_backend(pid, 60000)
                    FROM pg_stat_activity WHERE datname = '{old}';
                BEGIN;
                ALTER DATABASE {old} RENAME TO before_{new};
                ALTER DATABASE {new} RENAME TO {old};
                COMMIT;""",
        )
