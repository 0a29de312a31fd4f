#!/usr/bin/env python3
"""One process of a link outlasts every state of its remote cluster, and says why it waits."""

import contextlib
import os
import pathlib
import re
import shutil
import socketserver
import threading
from collections.abc import Iterator

from harness.cluster import Cluster, Member
from harness.fault_proxy import FaultProxy
from harness.link_tools import (
    SALES,
    SECONDS,
    bookmark,
    data,
    end,
    link,
    produce_numbered,
    reset_to,
    restore,
    start,
    wait_for,
    wait_for_state,
)
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

PRICES = ("--receive", "/prices/**")
# A HELLO without any features, as docs/protocol.md has it.
OLD_HELLO = (
    b"\x9b\x41\x01\x80\x01\xaaweir 1.0.0\x00\x01\xa4main" + (b"\xc4\x10" + b"u" * 16) * 2 + b"\x7f"
)


class Shop:
    """A site whose link has both directions, and a line that may lead anywhere."""

    def __init__(self, folder: str, line: FaultProxy, hub: Server, *options: str) -> None:
        self.site, self.line = start(folder, "site"), line
        self.sold: list[str] = []
        self.priced: list[str] = []
        self.env: dict[str, str] = {}
        self.process = link(self.site, [line.add("hub")], *SALES, *PRICES, *options)
        self.exchange(hub)
        wait_until(lambda: bookmark(self.site), "the bookmark", SECONDS)

    def lead_to(self, port: int) -> None:
        self.line.set_target("hub", port)
        self.line.cut_all()

    def sell(self) -> None:
        self.sold.append(f"sale {len(self.sold)}")
        self.site.produce("/sales/a", self.sold[-1])

    def reasons(self) -> dict[str, str]:
        rows = self.site.weir("followers", "--output", "json").json_lines()
        return {row["name"]: row["reason"] for row in rows if row["state"] == "stuck"}

    def expect_wait(self, port: int, send: str, receive: str | None = None) -> None:
        """Both directions say why they wait: in the log, and as followers at the site."""
        self.lead_to(port)
        self.sell()
        for word, name, pattern in ("send", "", send), ("receive", ".in", receive or send):
            self.expect_reason(word, f"link.shop{name}", pattern)

    def expect_reason(self, word: str, follower: str, pattern: str) -> None:
        self.process.stderr.wait_line(f"{word}: .*({pattern})", SECONDS)
        wait_until(lambda: re.search(pattern, self.reasons().get(follower, "")), pattern, SECONDS)

    def exchange(self, hub: Server) -> None:
        """A new event goes each way, and each side then has every event once."""
        self.lead_to(hub.port)
        self.sell()
        self.priced.append(f"price {len(self.priced)}")
        hub.weir("produce", "-n", "/prices/a", "-d", self.priced[-1], env=self.env)
        wait_for(hub, "/shop/**", self.sold, env=self.env)
        wait_for(self.site, "/prices/**", self.priced)
        wait_until(lambda: not self.reasons(), "followers that work", SECONDS)


@contextlib.contextmanager
def stranger(answer: bytes) -> Iterator[int]:
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError):
                self.request.sendall(answer)
                while self.request.recv(4096):
                    pass

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


@test
def something_else_answers_at_the_address(folder: str) -> None:
    hub = start(folder, "hub")
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub)
        with stranger(b"HTTP/1.1 503 Service Unavailable\r\n\r\n") as port:
            shop.expect_wait(port, "not the weir protocol")
        with stranger(len(OLD_HELLO).to_bytes(4, "big") + OLD_HELLO) as port:
            shop.expect_wait(port, "too old")
        shop.expect_wait(shop.site.port, "the same cluster")
        shop.exchange(hub)
        end(shop.process)


@test
def the_hub_is_lost_replaced_by_an_empty_one_and_restored(folder: str) -> None:
    hub, backup = start(folder, "hub"), os.path.join(folder, "backup")
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub)
        hub.weir("backup", backup)
        shop.exchange(hub)  # the backup lacks these events
        hub.kill()
        shop.expect_wait(hub.port, "closed the connection")
        joining = Member(os.path.join(folder, "joining")).start_with(hub)
        shop.expect_wait(joining.port, "has not founded or joined")
        empty = start(folder, "empty")
        empty.produce("/prices/a", "of another cluster")
        shop.expect_wait(empty.port, "has no position of it", "belongs to the cluster")
        expect_equal(data(empty, "**"), ["of another cluster"])
        restore(empty, backup)
        shop.exchange(empty)

        empty.weir("backup", backup + "2")  # now without a loss
        restore(empty, backup + "2")
        shop.exchange(empty)

        restore(empty, backup)  # the position names a cluster that this backup never knew
        shop.exchange(empty)
        end(shop.process)


@test
def a_backup_from_before_the_link_needs_a_reset_but_no_restart(folder: str) -> None:
    hub, backup = start(folder, "hub"), os.path.join(folder, "backup")
    hub.produce("/other", "x")
    hub.weir("backup", backup)
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub)
        restore(hub, backup)
        shop.lead_to(hub.port)
        shop.expect_reason("send", "link.shop", "has no position of it")
        reset_to(shop.site, hub, "beginning", *SALES)
        shop.exchange(hub)
        end(shop.process)


@test
def a_receiving_link_is_stuck_from_its_first_look_at_an_emptied_hub(folder: str) -> None:
    """The process has not written the position, and it sees the empty hub only once."""
    site, hub, empty = start(folder, "site"), start(folder, "hub"), start(folder, "empty")
    reset_to(site, hub, "beginning", *PRICES, "--heartbeat", "1h")
    hub.weir("subscriptions", "delete", "link.shop", "--yes")
    with contextlib.closing(FaultProxy()) as line:
        process = link(site, [line.add("hub")], *PRICES, "--heartbeat", "1h")
        line.set_target("hub", hub.port)
        wait_until(lambda: bookmark(hub), "the bookmark", SECONDS)
        line.set_target("hub", empty.port)
        line.cut_all()
        process.stderr.wait_line("belongs to the cluster", SECONDS)
        line.part([None], ["hub"])
        wait_for_state(site, "stuck", "belongs to the cluster")


@test
def the_hub_has_no_majority_or_is_read_only(folder: str) -> None:
    with Cluster(folder, 3) as hub, contextlib.closing(FaultProxy()) as line:
        produce_numbered(hub[1], "/voters")
        shop = Shop(folder, line, hub[1])
        hub.proxy.part([1], [2, 3])
        shop.sell()
        shop.expect_reason("send", "link.shop", "reaches 1 of 3 voters")
        hub.proxy.rejoin()
        shop.exchange(hub[1])
        hub[1].stop(SECONDS)
        reader = Server(folder, "--read-only", hub[1].data)
        shop.lead_to(reader.port)
        shop.sell()
        shop.expect_reason("send", "link.shop", "read-only")
        shop.exchange(hub[2])
        end(shop.process)


@test
def the_hub_forgets_the_token(folder: str) -> None:
    hub, token = start(folder, "hub"), pathlib.Path(folder, "token")
    add = ("access", "add", "shop", "--link", "shop", "--produce", "/shop/**")
    add += ("--consume", "/prices/**")
    token.write_text(hub.weir(*add).stdout, "ascii")
    admin = {"WEIR_TOKEN": hub.weir("access", "add", "admin", "--admin").lines[0]}
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub, "--remote-token-file", str(token), "--on-misfit", "skip")
        shop.env = admin
        hub.weir("access", "on", env=admin)
        hub.weir("access", "remove", "shop", env=admin)
        shop.expect_wait(hub.port, "token")
        token.write_text(hub.weir(*add, env=admin).stdout, "ascii")
        shop.exchange(hub)
        end(shop.process)


@test
def the_hub_is_full(folder: str) -> None:
    with small_disk(folder, 64) as disk, contextlib.closing(FaultProxy()) as line:
        hub = Server(disk, memory=512)
        shop = Shop(folder, line, hub)
        fill_with_file(hub, disk)
        shop.sell()
        shop.expect_reason("send", "link.shop", "disk|space")
        os.remove(os.path.join(disk, "filler"))
        wait_for(hub, "/shop/**", shop.sold)
        shop.exchange(hub)
        end(shop.process)


def restart_beyond(node: Member, counter: int) -> int:
    """Ids jump by a random amount at each start. Returns the counter that the node has reached."""
    while True:
        wait_until(node.start_with().may_produce, "the node", SECONDS)
        node.produce("/other", "x")
        reached = max(member["held"] for member in node.cluster_status()["members"])
        if reached > counter:
            return reached


def return_from_copy(folder: str, shop: Shop, hub: Member) -> Member:
    """Leads the link to an old copy of the hub's disk, which then passes the position."""
    shop.line.part([None], ["hub"])
    hub.stop(SECONDS)
    old = Member(os.path.join(folder, "old"))
    shutil.copytree(hub.data, old.data, ignore=shutil.ignore_patterns("*.sock"))
    old_counter = restart_beyond(old, 0)
    hub_counter = restart_beyond(hub, old_counter + 1000)
    shop.line.rejoin()
    shop.exchange(hub)
    old.produce("/prices/a", "below the position")
    shop.lead_to(old.port)
    shop.expect_reason("receive", "link.shop.in", "ahead of its source")
    restart_beyond(old, hub_counter + 1000)
    old.produce("/prices/a", "above the position")
    shop.expect_reason("receive", "link.shop.in", "has found its position ahead")
    expect(data(shop.site, "/prices/**") == shop.priced, "the link has skipped an event")
    return old


@test
def the_hub_returns_from_a_copy_of_its_disk_and_passes_the_position(folder: str) -> None:
    hub = start(folder, "hub")
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub)
        return_from_copy(folder, shop, hub)
        shop.exchange(hub)
        end(shop.process)


@test
def a_copy_of_the_disk_needs_a_reset_but_no_restart(folder: str) -> None:
    hub = start(folder, "hub")
    with contextlib.closing(FaultProxy()) as line:
        shop = Shop(folder, line, hub)
        old = return_from_copy(folder, shop, hub)
        reset_to(shop.site, old, "end", *PRICES)
        shop.exchange(old)
        end(shop.process)


if __name__ == "__main__":
    main()
