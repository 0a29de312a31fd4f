#!/usr/bin/env python3
"""Small disks of their own, filled to the end.

WEIR_TEST_DISKS="64 128 1024 2048" gives their sizes in MB.
"""

import contextlib
import os

from harness.small_disk import fill_until_refused, small_disk
from harness.weir_test import Process, Server, expect, expect_equal, main, test, wait_until

SIZES = [int(size) for size in os.environ.get("WEIR_TEST_DISKS", "64 300").split()]
MIB = 1 << 20


@test
def a_node_on_a_small_disk_refuses_in_time_and_starts_again(folder):
    for size_mb in SIZES:
        with small_disk(folder, size_mb) as disk:
            filler = os.path.join(disk, "filler")
            with open(filler, "wb") as file:
                os.posix_fallocate(file.fileno(), 0, size_mb * MIB // 8)
            server = Server(disk, memory=512, env={"WATCHDOG_USEC": "800000"})
            accepted = fill_until_refused(server, size_mb)
            for how in (server.kill, server.stop, server.kill):
                how()
                server.start()
            expect(server.status()["events"] >= accepted, "events are lost", accepted)
            os.unlink(filler)
            wait_until(
                lambda: server.weir("produce", "-n", "/b", "-d", "x", status=None).status == 0,
                "produce to go on",
            )
            server.stop()


@test
def a_start_on_a_full_disk_says_so(folder):
    with small_disk(folder, 100) as disk:
        server = Server(disk)
        server.produce_lines("/a", [os.urandom(500).hex() for _ in range(5000)])
        server.kill()
        filler = os.path.join(disk, "filler")
        with open(filler, "wb", buffering=0) as file, contextlib.suppress(OSError):
            while True:
                file.write(b"x" * 4096)
        process = Process(server.arguments())
        expect_equal(process.wait(20), 1, "exit status")
        text = process.stderr.text()
        expect("disk is full" in text and "--read-only" in text, "it does not say so", text)
        os.unlink(filler)
        server.start()
        expect_equal(len(server.events()), 5000, "events")
        server.stop()


if __name__ == "__main__":
    main()
