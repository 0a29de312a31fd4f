"""Released versions: what they have left in tests/data/released, and their programs, from git.

A version is known by its commit, which is also the name of its folder there.
"""

import fcntl
import os
import shutil
import subprocess
import tarfile

from weir_test import BUILD, ENVIRONMENT, ROOT, Failure, Skip, slow_test

DATA = os.path.join(ROOT, "tests", "data", "released")
VERSIONS = sorted(os.listdir(DATA))
FORMAT_1_VERSIONS = ("6bf7308", "b3eeece")  # they cannot read cluster format 2
FORMAT_2_VERSIONS = [version for version in VERSIONS if version not in FORMAT_1_VERSIONS]
EXAMPLES = ("produce", "consume", "respond", "worker")
TARGETS = ("server/weir-server", "client-cli/weir", *(f"examples/{n}" for n in EXAMPLES))


def each_version(check, versions=VERSIONS):
    """A test for each version that has left something."""
    for version in versions:

        def one(folder, version=version):
            check(folder, version)

        one.__name__ = f"{check.__name__}_{version}"
        slow_test(one)
    return check


def each_format_1_version(check):
    return each_version(check, FORMAT_1_VERSIONS)


def each_format_2_version(check):
    return each_version(check, FORMAT_2_VERSIONS)


def extract(version, folder, name="data"):
    """Unpacks an archive. In "data", clean/ and killed/ are nodes and *.json what they printed."""
    with tarfile.open(os.path.join(DATA, version, f"{name}.tar.xz")) as archive:
        archive.extractall(folder)
    return folder


def produce_of_everything(server, count):
    """Each kind of event, and `count` small ones."""
    server.produce("/food/breakfast/eggs", "I made some eggs", "two")
    server.produce("/empty", "")
    parent = server.produce_lines("/lines", ["a", "b", "", "c\r"])[-1]
    attributes = ("--attr", "type=x", "--attr", "type=y", "--attr", "user=ünï")
    server.produce("/parent", "child", options=("-P", parent, *attributes))
    server.weir("produce", "--json", "-", stdin='{"namespace":"/bin/ä","data_base64":"AAECA//+"}\n')
    server.produce_lines("/numbers", map(str, range(1, count + 1)))
    server.produce_lines("/big", ["z" * 900000])


class Programs:
    """The programs of a version, built once below the build directory."""

    def __init__(self, version):
        assert os.environ.get("WEIR_TESTS") != "quick", "building a version needs @slow_test"
        self.source = os.path.join(BUILD, "released", version)
        self.build = os.path.join(self.source, "build")
        os.makedirs(os.path.dirname(self.source), exist_ok=True)
        with open(self.source + ".lock", "w", encoding="utf-8") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # tests run side by side
            if not os.path.exists(os.path.join(self.build, "build.ninja")):
                self.take_source(version)
                options = ("--buildtype=debug", "-Dtests=false", "-Djson=disabled")
                self.call("meson", "setup", self.build, self.source, *options)
            self.call("ninja", "-C", self.build, *TARGETS)
        self.server = os.path.join(self.build, "server", "weir-server")
        self.weir = os.path.join(self.build, "client-cli", "weir")

    def take_source(self, version):
        if not shutil.which("git"):
            raise Skip(f"version {version} is built from git, which is not installed")
        archive = subprocess.run(
            ["git", "-C", ROOT, "archive", version],
            stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False,
        )  # fmt: skip
        if archive.returncode != 0:
            said = archive.stderr.decode("utf-8", "replace").strip()
            raise Skip(f"version {version} cannot be had from git: {said}")
        shutil.rmtree(self.source, ignore_errors=True)  # a build that was interrupted
        os.makedirs(self.source)
        subprocess.run(["tar", "-xC", self.source], input=archive.stdout, timeout=60, check=True)

    def call(self, *command):
        result = subprocess.run(
            command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True,
            text=True, timeout=300, check=False,
        )  # fmt: skip
        if result.returncode != 0:
            raise Failure(f"{' '.join(command)}:\n{result.stdout[-3000:]}{result.stderr[-3000:]}")

    def example(self, name):
        return os.path.join(self.build, "examples", name)
