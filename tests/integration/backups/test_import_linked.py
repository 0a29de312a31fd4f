#!/usr/bin/env python3
"""`weir import` doubles no event in silence, beside links and archives."""

import os

from harness.archives import data_of, events_of
from harness.cluster import Member
from harness.weir_test import (
    Process,
    Result,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

FAILURE, SKIPPED = 1, 8
WARNING = "will have them twice"
BARE_WARNING = "may now be there twice"


def start_node(folder: str, name: str) -> Member:
    node = Member(os.path.join(folder, name))
    node.start_with()
    wait_until(node.may_produce, f"{name} has founded its cluster", 60)
    return node


def texts(node: Member, pattern: str = "/sales/*") -> list[str]:
    return [event["data"] for event in node.events("-n", pattern)]


def link_until(shop: Member, hub: Member, count: int, *options: str) -> Process:
    remote = ("--remote", f"127.0.0.1:{hub.port}", "--heartbeat", "500ms")
    link = shop.weir_start("link", "run", "shop", *remote, "--send", "/sales/*", *options)
    wait_until(lambda: len(texts(hub)) == count, "the copies", 60)
    return link


def import_from(source: Member, target: Member, *options: str, status: int = 0) -> Result:
    exported = source.weir("export", "-").stdout
    return target.weir("import", "-", *options, stdin=exported, status=status)


def restore_after_rm(folder: str, shop: Member, *names: str) -> Member:
    """Removes these namespaces or ids, and returns a node that has the state before that."""
    backup, before = os.path.join(folder, "backup"), Member(os.path.join(folder, "before"))
    shop.weir("backup", backup)
    for name in names:
        shop.weir("rm", *(("-n", name) if name.startswith("/") else (name,)), "--yes")
    run_weir("restore", backup, "--data-dir", before.data, seconds=60)
    before.start_with()
    wait_until(before.may_produce, "the restored node", 60)
    return before


@test
def events_that_a_link_has_brought_are_there_already(folder: str) -> None:
    shop, hub = start_node(folder, "shop"), start_node(folder, "hub")
    parent = shop.produce("/sales/1", "a")[0]
    shop.produce("/sales/1", "b", options=("--parent", parent, "--attr", "k=v", "--ttl", "1h"))
    shop.produce("/sales/2", "c", options=("--expect", "0", "--timeout", "15s"))
    link_until(shop, hub, 3).kill()
    shop.produce("/sales/1", "a")
    shop.produce("/sales/2", "d", options=("--expect", "1"))
    said = import_from(shop, hub).stderr
    expect("2 events imported, 3 were there already" in said, "counts", said)
    expect_equal(sorted(texts(hub)), ["a", "a", "b", "c", "d"])
    said = import_from(hub, shop).stderr
    expect("0 events imported, 5 were there already" in said, "counts on the way back", said)


@test
def bare_copies_are_counted_by_their_content(folder: str) -> None:
    shop, hub = start_node(folder, "shop"), start_node(folder, "hub")
    shop.produce("/sales/1", "a", "a", "b")
    link_until(shop, hub, 3, "--bare").kill()
    shop.produce("/sales/1", "a", "c")
    for _ in range(2):
        said = import_from(shop, hub, status=SKIPPED).stderr
        expect("3 events were skipped" in said and "--bare" in said, "no cause", said)
        expect("--allow-duplicates" in said and BARE_WARNING not in said, "no remedy", said)
        expect_equal(texts(hub), ["a", "a", "b", "a", "c"])
    said = import_from(shop, hub, "--allow-duplicates").stderr
    expect("3 events imported" in said and BARE_WARNING in said, "no warning", said)
    expect("5 were there already" in import_from(shop, hub).stderr, "counts of the next run")


@test
def a_removed_bare_copy_comes_back_from_a_backup(folder: str) -> None:
    shop, hub = start_node(folder, "shop"), start_node(folder, "hub")
    shop.produce("/sales/1", *["coffee"] * 3)
    link_until(shop, hub, 3, "--bare").kill()
    before = restore_after_rm(folder, hub, hub.events("-n", "/sales/1")[0]["id"])
    said = import_from(before, hub, "--with-removed").stderr
    expect(BARE_WARNING not in said, "a needless warning", said)
    expect_equal(texts(hub), ["coffee"] * 3)


@test
def bare_copies_hide_only_events_that_their_link_has_passed(folder: str) -> None:
    shop, hub, other = (start_node(folder, name) for name in ("shop", "hub", "other"))
    other.produce("/sales/1", "coffee", "tea")
    (copied,) = shop.produce("/sales/1", "coffee")
    link_until(shop, hub, 1, "--bare").kill()
    said = import_from(other, hub).stderr
    expect("up to 1 of them " + BARE_WARNING in said, "no warning", said)
    shop.weir("rm", copied, "--yes")
    shop.produce("/sales/1", "coffee")
    import_from(shop, hub)
    expect_equal(texts(hub), ["coffee", "coffee", "tea", "coffee"])


@test
def the_undo_of_rm_stops_before_a_link_doubles_an_event(folder: str) -> None:
    shop, hub = start_node(folder, "shop"), start_node(folder, "hub")
    shop.produce("/notes/1", "not linked")
    shop.produce("/sales/1", "a", "b")
    link_until(shop, hub, 2)
    wait_until(lambda: "link.shop" in shop.weir("subscriptions", "list").stdout, "the bookmark", 60)
    before = restore_after_rm(folder, shop, "/notes/1", "/sales/1")
    for options in ((), ("--with-removed",), ("--force",)):
        said = import_from(before, shop, *options, status=FAILURE).stderr
        expect("link.shop" in said and "--allow-duplicates" in said, "no remedy", said)
        expect_equal((texts(shop), texts(shop, "/notes/*")), ([], ["not linked"]))
    said = import_from(before, shop, "--allow-duplicates").stderr
    expect_equal(said.count("link.shop"), 1, f"warnings in {said}")
    wait_until(lambda: texts(hub) == ["a", "b", "a", "b"], "the second copies", 60)

    before.produce("/sales/2", "never at the shop")
    said = import_from(before, shop).stderr
    expect("1 event imported" in said and WARNING not in said, "a needless warning", said)
    shop.weir("rm", "-n", "/sales/2", "--yes")
    said = import_from(before, shop, "--with-removed", status=FAILURE).stderr
    expect("link.shop" in said, "an imported event came back in silence", said)


@test
def the_undo_of_rm_warns_of_archives(folder: str) -> None:
    shop, archive = start_node(folder, "shop"), os.path.join(folder, "archive/")
    shop.produce("/sales/1", "a")
    shop.weir("export", archive, "-n", "/sales/*", "--bookmark", "export.sales")
    before = restore_after_rm(folder, shop, "/sales/1")
    said = import_from(before, shop, status=FAILURE).stderr
    expect("the archive with the bookmark export.sales" in said, "no cause", said)
    shop.weir("subscriptions", "delete", "export.sales", "--yes")
    expect(WARNING in import_from(before, shop).stderr, "no warning without a bookmark")
    shop.weir("export", archive, "-n", "/sales/*")
    expect_equal(data_of(events_of(archive)), ["a", "a"])


@test
def an_export_without_the_mark_of_a_restore_gets_a_warning(folder: str) -> None:
    shop = start_node(folder, "shop")
    shop.produce("/sales/1", "a", "b")
    shop.weir("export", f"{folder}/archive/", "-n", "/sales/*", "--bookmark", "export.sales")
    lines = restore_after_rm(folder, shop, "/sales/1").weir("export", "-").lines
    as_released = "".join(f"{line}\n" for line in lines if '"mark":"restored"' not in line)
    said = shop.weir("import", "-", stdin=as_released).stderr
    expect_equal(said.count("export.sales"), 1, f"warnings in {said}")
    expect_equal(texts(shop), ["a", "b"])


if __name__ == "__main__":
    main()
