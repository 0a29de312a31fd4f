"""Released versions: what they left in tests/data/released, and the last one's programs, from git.

A version is known by its commit, which is also the name of its folder there.
As a script, this file builds the last release in build-released/, so that no test waits for that.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import tarfile

if __name__ != "__main__":  # weir_test needs a build of this tree, and the script does not
    from harness.weir_test import Skip, test

ROOT = os.path.realpath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
DATA = os.path.join(ROOT, "tests", "data", "released")
RECORDED = ("6bf7308", "b3eeece", "3ccab51", "c074c96", "a123281b", "0cfb3e91", "6a843107")
PREVIOUS = RECORDED[-1]  # the last release; only its programs are built and run
EXAMPLES = ("produce", "consume", "respond", "worker")
TARGETS = ("server/weir-server", "client-cli/weir", *(f"examples/{n}" for n in EXAMPLES))
OPTIONS = ("-Dbuildtype=debug", "-Ddebug=false", "-Dtests=false", "-Djson=disabled")
# Without CC, meson uses ccache. The flags and the locale are part of ccache's keys.
NOT_INHERITED = ("CC", "CC_LD", "CFLAGS", "CPPFLAGS", "LDFLAGS", "LANG", "LC_CTYPE", "LC_MESSAGES")


def each_recording(check, versions=RECORDED):
    """Registers a quick test for each version. It may use only the recorded data."""
    for version in versions:

        def one(folder, version=version):
            check(folder, version)

        one.__name__ = f"{check.__name__}_{version}"
        test(one)
    return check


def each_recording_since(first):
    """The same decorator, for this version and the later ones."""
    return lambda check: each_recording(check, RECORDED[RECORDED.index(first) :])


def extract(version, folder, name="data"):
    """Unpacks an archive. tests/data/released/README.md says what each one holds."""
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


class Unavailable(Exception):
    """The source of a version cannot be taken from git."""


def take_source(version, source):
    if not shutil.which("git"):
        raise Unavailable(f"version {version} is built from git, which is not installed")
    archive = subprocess.run(
        ["git", "-C", ROOT, "archive", version],
        stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False,
    )  # fmt: skip
    if archive.returncode != 0:
        said = archive.stderr.decode("utf-8", "replace").strip()
        raise Unavailable(f"version {version} cannot be had from git: {said}")
    shutil.rmtree(source, ignore_errors=True)  # a build that was interrupted
    os.makedirs(source)
    subprocess.run(["tar", "-xC", source], input=archive.stdout, timeout=60, check=True)


def run_build_tool(source, *command):
    env = {name: value for name, value in os.environ.items() if name not in NOT_INHERITED}
    env.update(LC_ALL="C.UTF-8", CCACHE_DEPEND="1", CCACHE_NOHASHDIR="1")
    result = subprocess.run(
        command, cwd=source, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=1200, check=False,
    )  # fmt: skip
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(command)} failed in {source}:\n{result.stdout[-6000:]}")


def build():
    """Builds the last release if necessary. Returns its source folder, which contains build/."""
    source = os.path.join(ROOT, "build-released", PREVIOUS)
    os.makedirs(os.path.dirname(source), exist_ok=True)
    with open(source + ".lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests run side by side
        if not os.path.exists(os.path.join(source, "build", "build.ninja")):
            take_source(PREVIOUS, source)
            run_build_tool(source, "meson", "setup", "build", *OPTIONS)
        run_build_tool(source, "ninja", "-C", "build", *TARGETS)
    return source


class Programs:
    """The programs of the last release. The tests of all build directories share them."""

    def __init__(self):
        assert os.environ.get("WEIR_TESTS") != "quick", "building a version needs @slow_test"
        try:
            self.source = build()
        except Unavailable as error:
            raise Skip(str(error)) from None
        self.build = os.path.join(self.source, "build")
        self.server = os.path.join(self.build, "server", "weir-server")
        self.weir = os.path.join(self.build, "client-cli", "weir")

    def example(self, name):
        return os.path.join(self.build, "examples", name)


def main():
    try:
        print(f"built {os.path.relpath(build(), ROOT)}", flush=True)
    except Unavailable as error:
        print(f"skipped: {error}", flush=True)
    except RuntimeError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
