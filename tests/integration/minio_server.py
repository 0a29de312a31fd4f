"""A real MinIO on loopback, and programs from conda-forge."""

import fcntl
import http.client
import os
import shutil
import subprocess

from s3_server import ACCESS_KEY, SECRET_KEY, store_env
from weir_test import ROOT, Process, Skip, expect, free_port, wait_until

CONDA = os.path.join(ROOT, "build-conda")
PACKAGES = ("minio-server", "duckdb-cli")


def conda_program(name: str) -> str:
    """Installs the packages into the tree on first use. Raises Skip without micromamba."""
    done = os.path.join(CONDA, ".installed")
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(done):
            if not shutil.which("micromamba"):
                raise Skip(f"micromamba is not installed, so there is no {name}")
            shutil.rmtree(CONDA, ignore_errors=True)
            command = ["micromamba", "create", "--yes", "--quiet", "--prefix", CONDA]
            command += ["--override-channels", "--channel", "conda-forge", *PACKAGES]
            result = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
            )
            expect(result.returncode == 0, f"micromamba cannot install {name}:\n{result.stderr}")
            with open(done, "wb"):
                pass
    return os.path.join(CONDA, "bin", name)


class Minio:
    """Has the bucket acme, and ends with the test. It has no console, and looks for no updates."""

    def __init__(self, folder: str, region: str = "eu-west-1") -> None:
        self.port = free_port()
        self.region = region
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
        wait_until(self.is_ready, "MinIO is ready", 120)

    def is_ready(self) -> bool:
        expect(self.process.is_running(), "MinIO has ended", self.process.stdout.text())
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def url(self, prefix: str = "") -> str:
        return f"s3://acme/{prefix}"

    def env(self, **more: str) -> dict[str, str]:
        return {**store_env(f"http://127.0.0.1:{self.port}", self.region), **more}
