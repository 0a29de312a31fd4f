#!/usr/bin/env python3
"""A forced retirement can cut off a removal for good. Readers must accept that only once."""

import os

from harness.cluster import Cluster, Member
from harness.link_tools import SALES, SECONDS, end, link, position, start
from harness.package_client import PACKAGES, Client
from readers import EXIT_GONE, GONE, Readers
from harness.weir_test import expect, expect_equal, main, test, wait_until

PATTERN = "/sales/**"
NOT_REACHED = 9


class Programs:
    """A processor of each package, a link and an archive. Each stores its own position."""

    def __init__(self, folder: str) -> None:
        self.hub = start(folder, "hub")
        self.archive = os.path.join(folder, "archive/")

    def run(self, node: Member, on_gone: str = "fail", fails: bool = False) -> None:
        for package in PACKAGES:
            self.run_processor(Client(package, node), on_gone, fails)
        self.run_link(node, on_gone, fails)
        options = ("-n", PATTERN, "--on-gone", on_gone)
        result = node.weir("export", self.archive, *options, status=EXIT_GONE if fails else 0)
        expect(not fails or "--on-gone continue" in result.stderr, "no remedy", result)

    def run_processor(self, client: Client, on_gone: str, fails: bool) -> None:
        options = {"position": f"/at/{client.package}", "patterns": [PATTERN], "into": "/out"}
        if fails:
            detail = client.fails("Gone", "process", **options, idle=0)["detail"]
            expect("on_gone" in detail or "onGone" in detail, "no remedy", detail)
        else:
            client.send("process", **options, idle=0, gone=on_gone == "continue").items()
        client.process.kill()

    def run_link(self, node: Member, on_gone: str, fails: bool) -> None:
        [marker] = node.produce("/unmatched", "x")
        process = link(node, self.hub, *SALES, "--on-gone", on_gone)

        def has_passed_marker() -> bool:
            cursor = position(self.hub).get("cursor", "@")
            left = node.events("-n", "/unmatched", "--from", cursor)
            return all(event["id"] != marker for event in left)

        if fails:
            expect_equal(process.wait(SECONDS), EXIT_GONE, "the link's exit status")
            expect("--on-gone continue" in process.stderr.text(), "the link names no remedy")
        else:
            wait_until(lambda: not process.is_running() or has_passed_marker(), "the link", SECONDS)
            expect(process.is_running(), "the link has stopped", process.stderr.text())
            end(process)


def make_hole(producer: Member, remover: Member, name: str) -> None:
    """Another member must be down, and later gets the hole."""
    producer.produce(name, "removed")
    wait_until(lambda: remover.events("-n", name), "the event")
    remover.weir("rm", "--namespace", name, "--yes", status=NOT_REACHED, seconds=30)
    wait_until(lambda: not producer.events("-n", name), "the removal")


@test
def a_removal_that_never_arrives_is_accepted_once(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first, holder, retired = cluster[1], cluster[2], cluster[3]
        readers, programs = Readers(PATTERN, folder), Programs(folder)
        first.produce("/sales/a", "1")
        readers.expect(first, ["1"])
        programs.run(first)
        cluster.wait_equal()
        first.stop()
        make_hole(holder, retired, "/sales/b")
        retired.kill()
        holder.stop()
        first.start()
        cluster.wait_ready()
        first.weir("cluster", "retire", "3", "--force", "--yes", seconds=40)
        holder.start()
        wait_until(lambda: holder.has_alarm("stored_again"), "the copy of the removal", 30)
        holder.restart()
        cluster.wait_ready()
        cluster.wait_equal()

        readers.expect(first, GONE)
        programs.run(first, fails=True)
        readers.expect(first, [GONE], goes_on=True)
        programs.run(first, "continue")

        def miss_removal(absent: Member, other: Member, name: str) -> None:
            absent.stop()
            make_hole(other, other, name)
            absent.start()
            cluster.wait_ready()
            cluster.wait_equal()

        for node, other in ((first, holder), (holder, first)):
            miss_removal(node, other, "/other")
            readers.expect(node, [])
            programs.run(node)
        miss_removal(first, holder, "/sales/c")
        readers.expect(first, GONE)
        programs.run(first, fails=True)


if __name__ == "__main__":
    main()
