#!/usr/bin/env python3
"""A link copies exactly from a source that lags, is restored again, or has a slow clock."""

import os
import pathlib

from harness.cluster import Cluster, Member, wait_for_one_cluster
from harness.cursors import bare
from harness.http_requests import ask
from harness.link_tools import (
    SALES,
    SECONDS,
    bookmark,
    end,
    expect_wait,
    link,
    position,
    reset_to,
    restore,
    start,
    wait_for,
)
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import expect, expect_equal, main, test, wait_until

DAY_SECONDS = 24 * 3600


def bookmark_coordinator(site: Cluster) -> int:
    path = "/subscriptions/link.shop"
    wait_for_one_cluster(site[1], site[2])
    ask(site[1], "PUT", path, '{"namespace": "/none"}', status=201)
    ask(site[1], "POST", f"{path}/next?wait=0s", "{}", status=None)
    actor = wait_until(lambda: ask(site[1], "GET", path).json()["coordinator"], "a coordinator")
    site[1].weir("subscriptions", "delete", "link.shop", "--yes")
    wait_for_one_cluster(site[1], site[2])
    return actor


@test
def a_first_run_goes_on_when_its_node_has_reached_the_start(folder: str) -> None:
    with Cluster(folder, 2, "--cluster-timeout", "20s") as site:
        hub = start(folder, "hub")
        lagging = site[bookmark_coordinator(site)]  # the other node would wait for it
        leading = site[3 - lagging.number]
        site.proxy.rule(leading.number, lagging.number, stopped=True)
        leading.produce("/sales/a", "before the start")
        process = link(lagging, hub, *SALES, "--from", leading.cursor())
        process.stderr.wait_line("although that actor is connected", SECONDS)
        leading.produce("/sales/a", "after it")
        site.proxy.heal()
        wait_for(hub, "/shop/**", ["after it"])


@test
def a_start_that_the_source_passes_later_waits_for_a_reset(folder: str) -> None:
    with Cluster(folder, 2, "--cluster-timeout", "20s") as site:
        hub = start(folder, "hub")
        wait_for_one_cluster(site[1], site[2])
        site[2].produce("/sales/a", "after the wipe")
        ahead = "@100.2"
        process = link(site[1], hub, *SALES, "--from", ahead)
        process.stderr.wait_line("although that actor is connected", SECONDS)
        site[2].produce_lines("/other", ["passed"] * 200)
        process.stderr.wait_line("ahead of its source.*after the link began", SECONDS)
        expect_equal(position(hub), {})
        reset_to(site[1], hub, ahead, *SALES)
        site[2].produce("/sales/a", "after the reset")
        wait_for(hub, "/shop/**", ["after the reset"])
        expect(bare(bookmark(site[1])["cursor"]) != "@", "the link has undone the reset")


@test
def a_source_is_restored_from_its_backups_in_any_order(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    sold: list[str] = []

    def sell(*backups: str) -> None:
        """Makes the backups between two sales, and copies these."""
        for names in backups, ():
            sold.append(f"sale {len(sold)}")
            site.produce("/sales/a", sold[-1])
            for name in names:
                site.weir("backup", os.path.join(folder, name))
        process = link(site, hub, *SALES)
        wait_for(hub, "/shop/**", sold)
        end(process)

    sell("older")
    sell("newer")
    for name, *backups in ("older", "branch"), ("newer",), ("branch",), ("older",):
        restore(site, os.path.join(folder, name))
        sell(*backups)


@test
def events_that_were_copied_after_one_restore_count_after_the_next(folder: str) -> None:
    site, hub, backup = start(folder, "site"), start(folder, "hub"), os.path.join(folder, "backup")
    reset_to(site, hub, "beginning", *SALES)
    site.produce("/sales/a", "one")
    site.weir("backup", backup)
    first, second = start(folder, "first"), start(folder, "second")
    for node, sales in (first, ["one", "two"]), (second, ["one", "two", "three"]):
        restore(node, backup)
        node.produce("/sales/a", sales[-1])
        process = link(node, hub, *SALES)
        wait_for(hub, "/shop/**", sales)
        end(process)
    for left in site, first:
        expect_wait(link(left, hub, *SALES), "belongs to the cluster")


@test
def the_copies_of_a_slow_clock_do_not_expire_early(folder: str) -> None:
    site, hub = start(folder, "site"), Member(folder, env=adjustable_env(folder))
    set_clock_offset(hub.env, -4 * DAY_SECONDS)
    wait_until(hub.start_with().may_produce, "the hub", SECONDS)
    hub.produce("/prices/a", "old", options=("--ttl", "7d"))
    token = os.path.join(folder, "token")
    added = hub.weir("access", "add", "shop", "--link", "shop", "--consume", "/prices/**")
    pathlib.Path(token).write_text(added.stdout, "ascii")
    admin = {"WEIR_TOKEN": hub.weir("access", "add", "admin", "--admin").lines[0]}
    hub.weir("access", "on", env=admin)
    hub.stop(SECONDS)
    set_clock_offset(hub.env, -6 * DAY_SECONDS)
    hub.start()

    def copy(data: str) -> None:
        process = link(site, hub, "--receive", "/prices/**", "--remote-token-file", token)
        wait_until(lambda: site.events("-n", f"/prices/{data}"), "the copy", SECONDS)
        end(process)

    def days_left(data: str) -> int:
        return round(site.events("-n", f"/prices/{data}")[0]["ttl_ms"] / DAY_SECONDS / 1000)

    def misdatings() -> int:
        read = ("consume", "-n", "/$weir/clocks", "--output", "json")
        return len(hub.weir(*read, env=admin).lines)

    produce = ("produce", "-d", "x", "--ttl", "7d", "-n")
    hub.weir(*produce, "/prices/in-doubt", env=admin)
    copy("in-doubt")
    expect_equal((days_left("in-doubt"), days_left("a")), (7, 3))
    for name, behind_days, expected in ("half-set", 5, 7), ("set", 2, 5):
        hub.weir(*produce, f"/prices/{name}", env=admin)
        before = misdatings()
        set_clock_offset(hub.env, -behind_days * DAY_SECONDS)
        wait_until(lambda before=before: misdatings() > before, "the step of the clock", SECONDS)
        copy(name)
        expect_equal(days_left(name), expected, name)


if __name__ == "__main__":
    main()
