"""A real MinIO and a real SeaweedFS on loopback, and programs from conda-forge."""

import atexit
import fcntl
import http.client
import os
import pathlib

from harness.conda import conda_install
from harness.s3_server import ACCESS_KEY, SECRET_KEY, signed_headers, store_env
from harness.weir_test import ROOT, Process, expect, free_port, wait_until

CONDA = os.path.join(ROOT, "build-conda")
PACKAGES = ("minio-server", "seaweedfs", "duckdb-cli")


def conda_program(name: str) -> str:
    """Installs the packages into the tree on first use. Raises Skip without micromamba."""
    done = os.path.join(CONDA, ".installed-" + "+".join(PACKAGES))
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(done):
            conda_install(CONDA, *PACKAGES)
            with open(done, "wb"):
                pass
    return os.path.join(CONDA, "bin", name)


class Store:
    """Has the bucket acme, and ends with the test."""

    process: Process
    region = "eu-west-1"

    def __init__(self) -> None:
        self.port = free_port()

    def status_of(self, method: str, path: str, body: bytes = b"") -> int | None:
        outputs = self.process.stdout.text(), self.process.stderr.text()
        expect(self.process.is_running(), "the store has ended", *outputs)
        headers = signed_headers(method, f"http://127.0.0.1:{self.port}{path}", self.region, body)
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request(method, path, body, headers if path.startswith("/acme") else {})
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def url(self, prefix: str = "") -> str:
        return f"s3://acme/{prefix}"

    def env(self, **more: str) -> dict[str, str]:
        return {**store_env(f"http://127.0.0.1:{self.port}", self.region), **more}


class Minio(Store):
    """It has no console, and looks for no updates."""

    def __init__(self, folder: str) -> None:
        super().__init__()
        self.data = os.path.join(folder, "minio")
        os.makedirs(os.path.join(self.data, "acme"))  # a folder is a bucket
        self.start()

    def start(self) -> None:
        settings = {
            "HOME": os.path.dirname(self.data),
            "MINIO_ROOT_USER": ACCESS_KEY,
            "MINIO_ROOT_PASSWORD": SECRET_KEY,
            "MINIO_SITE_REGION": self.region,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
            "MINIO_CALLHOME_ENABLE": "off",
        }
        command = [conda_program("minio"), "server", "--quiet"]
        command += ["--address", f"127.0.0.1:{self.port}", self.data]
        self.process = Process(command, {**self.env(), **settings})
        wait_until(lambda: self.status_of("GET", "/minio/health/cluster") == 200, "MinIO", 120)


class Seaweed(Store):
    """All its parts run in one process, without telemetry. It takes its keys from AWS_*."""

    def __init__(self, folder: str) -> None:
        super().__init__()
        self.data = os.path.join(folder, "seaweed")
        os.mkdir(self.data)
        self.ports = ["-s3.port.iceberg=0"]
        for part in ("master", "volume", "filer", "s3"):
            port, grpc = self.port if part == "s3" else free_port(), free_port()
            self.ports += [f"-{part}.port={port}", f"-{part}.port.grpc={grpc}"]
            left = pathlib.Path(f"/tmp/seaweedfs-{part}-grpc-{grpc}.sock")  # no option moves it
            atexit.register(left.unlink, missing_ok=True)
        self.start()

    def start(self) -> None:
        command = [conda_program("weed"), "-logtostderr", "server", "-s3", f"-dir={self.data}"]
        command += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", *self.ports]
        command += ["-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32"]
        command += ["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]
        self.process = Process(command, self.env(HOME=self.data), cwd=self.data)
        wait_until(lambda: self.status_of("PUT", "/acme") in (200, 409), "the bucket", 120)
        wait_until(lambda: self.status_of("PUT", "/acme/.ready", b"x") == 200, "a volume", 120)
