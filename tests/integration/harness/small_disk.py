"""A small file system of its own, for a test that fills it."""

import contextlib
import json
import os
import shutil
import subprocess

from harness.weir_test import Skip, expect, processes, wait_until

EVENT_BYTES = 4000
RESERVE_BYTES = 20 * 1024 * 1024  # of a node on a disk of 64 MB


@contextlib.contextmanager
def small_disk(folder, size_mb):
    """A file system of that size."""
    if os.getuid() != 0:
        raise Skip("needs root, to mount")
    path = os.path.join(folder, f"disk-{size_mb}")
    os.mkdir(path)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={size_mb}m", "tmpfs", path]
    if subprocess.run(mount, capture_output=True, timeout=30, check=False).returncode:
        raise Skip("cannot mount here")
    try:
        yield path
    finally:
        for process in processes:
            process.kill()
        subprocess.run(["umount", "-l", path], check=False, timeout=30)


def fill(server, size_mb):
    """Produces until not even one event is accepted; returns how many were."""
    lines = [os.urandom(EVENT_BYTES // 2).hex() + "\n" for _ in range(size_mb * 20)]
    accepted = 0
    while lines:
        result = server.weir(
            "produce", "-n", "/a", "--lines", "-", stdin="".join(lines), status=None, seconds=60
        )
        accepted += len(result.lines)
        expect(server.process.is_running(), "the node has ended", server.process.stderr.text())
        if result.status != 0:
            lines = lines[: len(lines) // 4]
    return accepted


def says_so(server):
    """Whether the node says everywhere that it refuses: others may have made room meanwhile."""
    cluster = json.loads(server.weir("cluster", "status", "--output", "json").stdout)
    return (
        "no new events are accepted until there is more space" in server.process.stderr.text()
        and "reserve" in str(server.status()["alarms"])
        and not cluster["may_produce"]
        and "reserve" in cluster["why_not"]
    )


def fill_until_refused(server, size_mb):
    """Fills the disk with events of /a, and returns how many were accepted."""
    accepted = fill(server, size_mb)
    expect(accepted > 0, "nothing was accepted")
    while not says_so(server):
        accepted += fill(server, 1)
    return accepted


def fill_with_file(server, disk):
    """Leaves two thirds of the reserve, and waits until the node says that its disk is full.

    Events alone do not keep a disk full, because RocksDB may still be about to delete a file.
    """

    def is_refused():
        with open(os.path.join(disk, "filler"), "ab") as filler:
            excess = shutil.disk_usage(disk).free - RESERVE_BYTES * 2 // 3
            if excess > 0:
                os.posix_fallocate(filler.fileno(), filler.tell(), excess)
        return server.weir("produce", "-n", "/full", status=None).status != 0 and says_so(server)

    wait_until(is_refused, "a full disk")
