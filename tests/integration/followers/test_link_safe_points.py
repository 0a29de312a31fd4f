#!/usr/bin/env python3
"""A link commits at safe points: a reader at its target never sees half a transfer."""

import contextlib
import itertools
import json
import pathlib
import signal
from http.client import HTTPConnection

from harness.cluster import Cluster
from harness.fault_proxy import FaultProxy
from harness.link_tools import SECONDS, end, link, position, start, wait_for_state
from harness.pages import documented_fields
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until
from harness.wire import R_PRODUCED, Connection, event

SEND = ("--send", "/accounts/*")
SPLIT = "split a produce or transaction after event"


def entries(size: int, padding: int = 0) -> list[bytes]:
    """Events whose sum is 0 only if none is missing."""
    amounts = [1 - size, *[1] * (size - 1)]
    return [event("/accounts/a", str(cents).encode() + b" " * padding) for cents in amounts]


def produce(node: Server, *produces: list[bytes]) -> None:
    with Connection(node) as client:
        for events in produces:
            expect_equal(client.produce(*events)[0], R_PRODUCED)


def transfer(node: Server, size: int, times: int = 1) -> None:
    """Each produce ends with an event that the link's pattern leaves out."""
    produce(node, *[[*entries(size), event("/receipts")]] * times)


def transact(node: Server, amounts: list[tuple[str, list[int]]]) -> None:
    parts = (
        {"namespace": name, "expect": "any", "events": [{"data": str(n)} for n in cents]}
        for name, cents in amounts
    )
    node.weir("transact", "-", "--timeout", f"{SECONDS}s", stdin="\n".join(map(json.dumps, parts)))


def count(node: Server) -> int:
    rows = node.weir("namespaces", "--output", "json").json_lines()
    return sum(row["events"] for row in rows if row["namespace"].startswith("/accounts/"))


def commits(node: Server) -> list[tuple[int, int]]:
    """The number and the sum of the entries after each transaction."""
    found, number, total = {}, 0, 0
    with contextlib.closing(HTTPConnection("127.0.0.1", node.port, timeout=SECONDS)) as http:
        path = "/events?namespace=/accounts/*&safe-points=1"
        http.request("GET", path, headers={"Accept": "application/x-ndjson"})
        for line in map(json.loads, http.getresponse()):
            if "id" in line:
                number, total = number + 1, total + int(line["data"])
            elif line["mark"] in ("safe", "end"):
                found[number] = total
    return list(found.items())


def wait_for_halves(node: Server, number: int, commits_min: int = 1) -> list[int]:
    """Waits for so many entries, and returns the places at which a transfer was split."""
    wait_until(lambda: count(node) >= number, f"{number} copies", SECONDS)
    found = commits(node)
    expect_equal(found[-1][0], number, "copies")
    expect(len(found) >= commits_min, "too few transactions", found)
    return [place for place, total in found if total]


def expect_whole(node: Server, number: int, commits_min: int = 1) -> None:
    expect_equal(wait_for_halves(node, number, commits_min), [], "commits inside a transfer")


@test
def a_backlog_and_new_transactions_are_copied_whole(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    transfer(site, 701, 30)
    transfer(site, 20000)
    process = link(site, hub, *SEND)
    expect_whole(hub, 41030, 4)
    transact(site, [("/accounts/b", [-1] * 9000), ("/accounts/c", [1] * 9000)])
    expect_whole(hub, 59030)
    process.signal(signal.SIGSTOP)
    transfer(site, 3001, 10)
    process.signal(signal.SIGCONT)
    expect_whole(hub, 89040, 8)
    expect(SPLIT not in process.stderr.text() and "splits" not in position(hub), "a split is told")


@test
def overlapping_transfers_stay_whole_over_kills_and_cuts_in_both_orders(folder: str) -> None:
    with Cluster(folder, 3) as cluster, contextlib.closing(FaultProxy()) as line:
        cluster.proxy.part([1], [2], [3])
        for number, size in (1, 701), (2, 1009), (3, 1290):
            transfer(cluster[number], size, 3)
        cluster.proxy.heal()
        cluster.wait_equal()
        ports = []
        for number, node in cluster.nodes.items():
            transfer(node, 2000, 4)
            cluster.wait_equal()
            ports.append(line.add(number))
            line.set_target(number, node.port)
        for order in "arrival", "stable":
            site = start(folder, order)
            options = ("--receive", "/accounts/*", "--order", order)
            process = link(site, ports, *options)
            for turn in itertools.count():
                if (copied := count(site)) == 33000:
                    break
                wait_until(lambda s=site, c=copied: count(s) > c, "further copies", SECONDS)
                line.cut_all()
                if turn % 2 == 0:
                    process.kill()
                    process = link(site, ports, *options)
            expect_whole(site, 33000, 3)
            end(process)
            cluster[1].weir("subscriptions", "delete", "link.shop", "--yes", status=None)
            cluster.wait_equal()


@test
def only_a_produce_that_exceeds_a_transaction_is_split_and_the_link_says_so(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    produce(site, *[entries(2)] * 200, entries(64900), entries(65536))
    process = link(site, hub, *SEND, "--bare")
    expect_equal(wait_for_halves(hub, 130836), [65300 + 65000], "splits by the number of events")
    process.stderr.wait_line(SPLIT, SECONDS)
    expect_equal(process.stderr.text().count(SPLIT), 1, "warnings")
    end(process)

    produce(site, entries(15, 1_000_000))
    transact(site, [(f"/accounts/{n % 2}", [1 if n else -16383]) for n in range(16384)])
    link(site, hub, *SEND, "--bare")
    halves = wait_for_halves(hub, 147235)
    expect_equal(halves[1:], [130836 + 13, 130851 + 16000], "splits by bytes and by parts")
    row = position(hub)
    expect_equal((row["state"], row["splits"]), ("ok", 3))
    expect_equal(set(row) - documented_fields("link list"), set(), "undocumented fields")
    expect("too large, 3 times" in hub.weir("link", "list").stdout, "the list does not tell")


def with_misfit(site: Server, misfit: bytes) -> None:
    """Stores 900 entries, a transfer of 1,000 with the misfit, and 900 further entries."""
    transfer(site, 30, 30)
    whole = entries(1000)
    produce(site, [*whole[:700], misfit, *whole[700:]])
    transfer(site, 30, 30)


@test
def a_refused_event_holds_back_exactly_its_own_transfer(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    rights = ("--link", "shop", "--produce", "/accounts/a")
    token = pathlib.Path(folder, "token")
    token.write_text(hub.weir("access", "add", "shop", *rights).stdout, "ascii")
    with_misfit(site, event("/accounts/denied", b"0"))
    link(site, hub, *SEND, "--remote-token-file", str(token))
    wait_for_state(hub, "stuck", "of /accounts/denied")
    expect_whole(hub, 900)
    hub.weir("access", "change", "shop", *rights, "--produce", "/accounts/denied")
    expect_whole(hub, 2801)


@test
def an_event_that_has_no_copy_holds_back_exactly_its_own_transfer(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    with_misfit(site, event("/accounts/circle", b"0", ["copied-via", "shop,other"]))
    link(site, hub, *SEND)
    wait_for_state(hub, "stuck", "of /accounts/circle")
    expect_whole(hub, 900)
    site.weir("rm", "--namespace", "/accounts/circle", "--yes")
    expect_whole(hub, 2800)


@test
def skipping_a_refused_event_splits_no_other_transfer(folder: str) -> None:
    site, hub = start(folder, "site"), Server(folder, env={"WEIR_MAX_EVENT_BYTES": "4096"})
    with_misfit(site, event("/accounts/large", b"0" * 5000))
    link(site, hub, *SEND, "--on-misfit", "skip")
    halves = wait_for_halves(hub, 2800)
    expect(all(900 < place < 1900 for place in halves), "another transfer is split", halves)
    expect_equal(position(hub)["skipped"], 1)


if __name__ == "__main__":
    main()
