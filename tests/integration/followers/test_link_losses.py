#!/usr/bin/env python3
"""`weir link` refuses or reports whatever would lose, double or renumber events."""

import json
import os
import shutil

from harness.cluster import Cluster, Member
from harness.cursors import bare
from harness.http_requests import ask
from harness.link_tools import (
    FAILURE,
    GONE,
    SALES,
    SECONDS,
    USAGE,
    arguments,
    bookmark,
    data,
    end,
    expect_stop,
    expect_wait,
    link,
    position,
    produce_numbered,
    reset_to,
    restore,
    start,
    wait_for,
    wait_for_state,
)
from harness.weir_test import expect, expect_equal, main, test, wait_until

WIDER = (*SALES, "--send", "/stock/**")
PRICES = ("--receive", "/prices/**")


def expect_words(text: str, *words: str) -> None:
    expect(all(word in text for word in words), f"it does not say {words}", text)


def reset(site: Member, hub: Member, *options: str, status: int = 0) -> str:
    return site.weir(*arguments("reset", hub, *options), status=status).stderr


def has_moved(source: Member) -> bool:
    return bare((bookmark(source) or {}).get("cursor", "@")) != "@"


def is_bookmark_past(source: Member, namespace: str) -> bool:
    cursor = (bookmark(source) or {}).get("cursor", "@")
    return not source.events("-n", namespace, "--from", cursor)


def copy_all(source: Member, target: Member, *options: str) -> None:
    """Runs the link until its bookmark has passed all events that the source has now."""
    source.produce("/unmatched", "x")
    ends = (target, source) if "--receive" in options else (source, target)
    process = link(*ends, *options)
    wait_until(lambda: is_bookmark_past(source, "/unmatched"), "the bookmark", SECONDS)
    end(process)


def uuid_of(node: Member) -> str:
    return node.cluster_status()["cluster"]["uuid"]


def clone(folder: str, node: Member, name: str) -> Member:
    """Stops the node, and starts it and a copy of its data directory."""
    node.stop(SECONDS)
    other = Member(os.path.join(folder, name))
    shutil.copytree(node.data, other.data, ignore=shutil.ignore_patterns("*.sock"))
    for each in (node, other):
        each.start_with()
        wait_until(each.may_produce, "the node", SECONDS)
    return other


@test
def a_new_pattern_with_older_events_needs_a_choice(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.weir("retention", "set", "/stock/**", "--done-by", "link.shop", "--yes")
    site.produce("/stock/a", "old1", "old2")
    site.produce("/sales/a", "one")
    copy_all(site, hub, *SALES)
    said = reset(site, hub, *WIDER, "--yes", status=FAILURE)
    expect_words(said, "2 events, the first in /stock/a", "--older copy", "--older skip")
    expect_equal(position(hub)["patterns"], ["/sales/**"])
    expect("/stock/**" not in json.dumps(bookmark(site)), "the bookmark has changed")
    reset(site, hub, *WIDER, "--older", "copy", "--from", "end", status=USAGE)
    for _ in range(2):
        reset(site, hub, *WIDER, "--older", "copy")
    expect_words(hub.weir("link", "list").stdout, "catching up")
    stored = hub.events("-n", "/.links/shop")[-1]["data"]
    expect_words(json.dumps(stored), "need a newer weir")  # so 1.0.0 stops, and doubles nothing
    site.produce("/sales/a", "two")
    link(site, hub, *WIDER)
    wait_for(hub, "/shop/**", ["one", "old1", "old2", "two"])
    wait_until(lambda: not data(site, "/stock/**"), "the policy", SECONDS)
    wait_until(lambda: "catching_up" not in position(hub), "the end of that", SECONDS)
    expect_equal(position(hub)["missed"], 0)


@test
def a_pattern_that_returns_or_widens_doubles_nothing(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/stock/a", "copied")
    site.produce("/other", "other")
    copy_all(site, hub, *WIDER)
    reset(site, hub, *SALES)
    site.produce("/stock/a", "passed")
    site.produce("/sales/a", "sold")
    copy_all(site, hub, *SALES)
    expect_words(reset(site, hub, *WIDER, status=FAILURE), "1 event, in /stock/a")
    everything = ("--send", "/stock/**", "--send", "/s*/**", "--send", "/other", *SALES[2:])
    expect_words(reset(site, hub, *everything, status=FAILURE), "2 events")
    reset(site, hub, *everything, "--older", "copy")
    copy_all(site, hub, *everything)
    expect_equal(data(hub, "/shop/**"), ["copied", "sold", "other", "passed"])


@test
def a_reset_says_what_it_skips_and_a_refusal_changes_no_direction(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    hub.produce("/news", "old")
    process = link(site, hub, *SALES, *PRICES)
    wait_until(lambda: has_moved(hub), "the bookmark", SECONDS)
    wait_until(lambda: bookmark(site), "the other bookmark", SECONDS)
    end(process)
    both = (*WIDER, *PRICES, "--receive", "/news")
    reset(site, hub, *both, status=FAILURE)
    expect_equal(position(hub)["patterns"], ["/sales/**"])
    expect_words(reset(site, hub, *both, "--older", "skip"), "skipped for good: 1 event, in /news")
    site.produce("/sales/a", "1", "2", "3")
    words = ("skipped for good: 3 events", "--done-by link.shop")
    expect_words(reset(site, hub, *WIDER, "--from", "end", status=USAGE), *words, "--yes")
    expect_words(reset(site, hub, *WIDER, "--from", "end", "--yes"), *words)
    said = reset(site, hub, *WIDER, "--from", "end", "--yes")
    expect("skipped" not in said and "twice" not in said, "a needless warning", said)
    expect_words(reset(site, hub, *WIDER, "--from", "beginning", "--yes"), "twice")
    expect_words(reset(site, hub, *WIDER, "--send-into", "/moved"), "the prefix changes")


@test
def a_removed_position_does_not_let_a_new_pattern_pass_its_history(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/stock/a", "old")
    site.produce("/sales/a", "one")
    copy_all(site, hub, *SALES)
    reset(site, hub, *SALES)  # so that a late heartbeat cannot bring the position back
    hub.weir("rm", "-n", "/.links/shop", "--yes")
    expect_wait(link(site, hub, *WIDER), "--older copy")
    reset(site, hub, *WIDER, "--older", "copy")
    copy_all(site, hub, *WIDER)
    expect_equal(data(hub, "/shop/**"), ["one", "old"])


@test
def a_bookmark_serves_one_target_until_a_reset_hands_it_over(folder: str) -> None:
    hub, first, second = (start(folder, name) for name in ("hub", "first", "second"))
    backup = os.path.join(folder, "backup")
    hub.produce("/prices/a", "one")
    copy_all(hub, first, *PRICES)
    hub.weir("subscriptions", "delete", "link.shop", "--yes")
    keyless = ("subscriptions", "create", "link.shop", "-n", "/prices/**", "--from", "end")
    hub.weir(*keyless)  # as from 1.0.0
    expect_wait(link(second, hub, *PRICES), "a name of its own")
    copy_all(hub, first, *PRICES)
    expect_wait(link(second, hub, *PRICES), uuid_of(first))
    expect_equal(second.events("-n", "**"), [])
    first.weir("backup", backup)
    restore(first, backup)
    copy_all(hub, first, *PRICES)
    process = link(first, hub, *PRICES)
    said = reset(second, hub, *PRICES, "--from", "beginning", "--yes")
    expect_words(said, uuid_of(first), "takes it over")
    hub.produce("/prices/a", "two")
    expect_wait(process, uuid_of(second))
    expect_words(reset(first, hub, *PRICES, status=USAGE), "takes it over")
    copy_all(hub, second, *PRICES)
    expect_equal(data(second, "/prices/**"), ["one", "two"])


@test
def a_hub_that_is_restored_twice_from_one_backup_keeps_its_bookmarks(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    backup = os.path.join(folder, "backup")
    copy_all(site, hub, *SALES)
    hub.weir("backup", backup)
    site.produce("/sales/a", "one")
    for _ in range(2):
        restore(hub, backup)
        copy_all(site, hub, *SALES)
        expect_equal(data(hub, "/shop/**"), ["one"])


@test
def a_clone_of_the_target_does_not_share_the_bookmark(folder: str) -> None:
    hub, first = start(folder, "hub"), start(folder, "first")
    second = clone(folder, first, "second")
    copy_all(hub, first, *PRICES)
    link(second, hub, *PRICES).stderr.wait_line("belongs to a clone of the target", SECONDS)
    expect_equal(position(second), {})


@test
def a_right_that_is_missing_for_a_whole_pattern_is_never_skipped(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    admin = {"WEIR_TOKEN": hub.weir("access", "add", "admin", "--admin").lines[0]}
    token = os.path.join(folder, "token")
    rights = ("shop", "--link", "shop", "--produce")
    with open(token, "w", encoding="ascii") as file:
        file.write(hub.weir("access", "add", *rights, "/shop/sales/b").stdout)
    options = ("--send", "/sales/**", "--remote-token-file", token, "--on-misfit", "skip")
    process = link(site, hub, *options, "--send-into", "/shpo")
    wait_until(lambda: position(hub).get("unmatched"), "the first position", SECONDS)
    expect_words(hub.weir("link", "list").stdout, "no event has matched yet")
    site.produce("/sales/a", "denied1", "denied2")
    site.produce("/sales/b", "one")
    wait_for_state(hub, "stuck", "missing for all of '/sales/**'")
    end(process)
    reset(site, hub, *options, "--send-into", "/shop")
    process = link(site, hub, *options, "--send-into", "/shop")
    wait_for(hub, "/shop/**", ["one"])
    expect_equal((position(hub)["skipped"], "unmatched" in position(hub)), (2, False))
    hub.weir("access", "change", *rights, "/elsewhere", env=admin)
    site.produce("/sales/b", "two")
    wait_for_state(hub, "stuck", "missing for all")
    hub.weir("access", "change", *rights, "/shop/**", env=admin)
    site.produce("/sales/b", "expiring", options=("--ttl", "1h"))
    wait_for_state(hub, "stuck", "right to trim")
    expect_equal(data(hub, "/shop/**"), ["one", "two"])
    expect_words(hub.weir("link", "list").stdout, "skipped 2 events")


@test
def the_list_counts_removals_that_the_link_has_missed(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    copy_all(site, hub, *SALES)
    lost, _ = site.produce("/sales/a", "lost", "kept")
    site.weir("rm", lost, "--yes")
    for _ in range(2):
        copy_all(site, hub, *SALES)
        expect_equal(position(hub)["missed"], 1)
    expect_words(hub.weir("link", "list").stdout, "missed events", "1 time")
    expect_words(reset(site, hub, *SALES, "-q"), "clears", "missed events 1 time")
    expect_equal(position(hub)["missed"], 0)
    expect("clears" not in reset(site, hub, *SALES), "a needless warning")


@test
def a_mirror_reports_the_first_number_that_differs(folder: str) -> None:
    site, mirror = start(folder, "site"), start(folder, "mirror")
    produce_numbered(site, "/whole", "-d", "1", "-d", "2")
    produce_numbered(site, "/account", "-d", "1490", "-d", "10", "-d", "5")
    site.weir("transact", stdin=json.dumps([{"namespace": "/account", "trim": {"keep": 2}}]))
    process = link(mirror, site, "--receive", "**")
    words = "first in /account: the copy of number 2 has number 1"
    process.stderr.wait_line(words, SECONDS)
    wait_for(mirror, "/account", ["10", "5"])
    row = position(mirror)
    expect_equal([row[f"renumbered{key}"] for key in ("", "_from", "_to")], ["/account", 2, 1])
    end(process)
    copy_all(site, mirror, "--receive", "**")
    expect_words(mirror.weir("link", "list").stdout, words)
    for start_options in ((), ("--from", "end", "--yes")):
        reset(mirror, site, "--receive", "**", *start_options)
        expect_words(mirror.weir("link", "list").stdout, words)
    expect_words(reset(mirror, site, "--receive", "**", "--receive-into", "/new"), "clears", words)
    expect("renumbered" not in position(mirror), "the new prefix has no copies yet")


def named(name: str, far: Member, *options: str) -> tuple[str, ...]:
    return ("link", "run", name, *arguments("run", far, *options)[3:])


@test
def closing_a_triangle_stores_nothing_twice(folder: str) -> None:
    a, b, c = (start(folder, name) for name in "abc")
    both = ("--send", "/x", "--receive", "/x")
    a.weir_start(*named("ab", b, *both))
    b.weir_start(*named("bc", c, *both))
    held = []
    for node in (a, b, c):
        node.produce("/x", os.path.basename(node.folder))
        held.append(os.path.basename(node.folder))
        for other in (a, b, c):
            wait_for(other, "/x", held)
    for options in (both, both[:2], both[2:], (*both, "--on-misfit", "skip")):
        expect_wait(c.weir_start(*named("ca", a, *options)), "through other links")
    for node in (a, b, c):
        expect_equal(data(node, "/x"), held)
    late = c.weir_start(*named("ca", a, *both[:2], "--from", "end", "--on-misfit", "skip"))
    late.stderr.wait_line("before the start, but the target already has", SECONDS)
    a.produce("/x", "round")
    late.stderr.wait_line(r"send: the target already has .*\(ab,bc\)", SECONDS)
    expect_equal(data(a, "/x"), [*held, "round"])


def next_counter(node: Member) -> int:
    node.produce("/unmatched", "x")
    return max(member["held"] for member in node.cluster_status()["members"])


@test
def a_clone_that_is_behind_the_position_waits_for_a_reset(folder: str) -> None:
    hub, site = start(folder, "hub"), start(folder, "site")
    behind, ahead = sorted((site, clone(folder, site, "clone")), key=next_counter)
    behind.weir("retention", "set", "/sales/**", "--done-by", "link.shop", "--yes")
    for node, sale in ((behind, "first"), (ahead, "second")):  # this order skips nothing
        node.produce("/sales/a", sale)
        copy_all(node, hub, *SALES)
    before = bare(bookmark(behind)["cursor"])
    behind.produce("/sales/a", "third")
    expect_wait(link(behind, hub, *SALES), f"It stood at {before}")
    expect_words(reset(behind, hub, *SALES, status=FAILURE), "disk image")
    while next_counter(behind) < next_counter(ahead):  # ids jump at each start
        behind.stop(SECONDS)
        behind.start_with()
        wait_until(behind.may_produce, "the node", SECONDS)
    expect_wait(link(behind, hub, *SALES), "has found its position ahead")
    expect(not is_bookmark_past(behind, "/sales/a"), "the bookmark covers the new sale")
    reset_to(behind, hub, before, *SALES)
    copy_all(behind, hub, *SALES)
    expect_equal(data(hub, "/shop/**"), ["first", "second", "third"])


@test
def a_clone_waits_instead_of_standing_by(folder: str) -> None:
    hub, site = start(folder, "hub"), start(folder, "site")
    behind, ahead = sorted((site, clone(folder, site, "clone")), key=next_counter)
    process = link(behind, hub, *SALES, "--heartbeat", "1h")
    wait_until(lambda: bookmark(behind), "the bookmark", SECONDS)
    ahead.produce("/sales/a", "ahead")
    link(ahead, hub, *SALES)
    wait_for(hub, "/shop/**", ["ahead"])
    behind.produce("/sales/a", "behind")
    expect_wait(process, "ahead of its source")


@test
def the_bookmark_waits_at_a_node_that_lags(folder: str) -> None:
    with Cluster(folder, 2) as hub:
        site = start(folder, "site")
        process = link(site, hub[1], *PRICES)
        wait_until(lambda: bookmark(hub[2]), "the bookmark", SECONDS)
        hub.proxy.part([1], [2])
        hub[1].produce("/prices/a", "near")
        wait_for(site, "/prices/**", ["near"])
        end(process)
        process = link(site, hub[2], *PRICES)
        process.stderr.wait_line("the source's node lags", SECONDS)
        hub[2].produce("/prices/a", "far")
        wait_for(site, "/prices/**", ["near", "far"])
        process.stderr.wait_line("cannot move the bookmark.*has not reached this node", SECONDS)
        wait_for_state(site, "partial")
        hub.proxy.rejoin()
        wait_until(lambda: is_bookmark_past(hub[2], "/prices/a"), "the bookmark", SECONDS)
        wait_for_state(site, "ok")


@test
def a_cursor_from_before_a_wipe_is_refused(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce_lines("/sales/a", ["old"] * 50)
    copy_all(site, hub, *SALES)
    wiped, before = start(folder, "wiped"), position(hub)
    said = reset(wiped, hub, *SALES, "--from", before["cursor"], "--yes", status=FAILURE)
    expect_words(said, "ahead of its source", "--from beginning")
    expect_equal((position(hub)["source"], bookmark(wiped)), (before["source"], None))
    other = start(folder, "other")
    expect_wait(link(wiped, other, *SALES, "--from", before["cursor"]), "ahead")
    expect_equal((position(other), bookmark(wiped)), ({}, None))


def move_position(hub: Member, cursor: str) -> None:
    """Writes the position that a reset of version 1.0.0 would write."""
    row = position(hub)
    stored = {key: row[key] for key in ("source", "patterns", "into")} | {"cursor": cursor}
    hub.weir("produce", "-n", "/.links/shop", "-d", json.dumps(stored), "--expect", "any")


@test
def a_position_ahead_of_another_member_is_refused(folder: str) -> None:
    with Cluster(folder, 2) as site:
        hub, other = start(folder, "hub"), start(folder, "other")
        copy_all(site[1], hub, *SALES)
        reset(site[1], hub, *SALES)
        move_position(hub, "@5000.2")
        expect_wait(link(site[1], hub, *SALES), "ahead of its source")
        site[1].weir("subscriptions", "delete", "link.shop", "--yes")
        expect_wait(link(site[1], other, *SALES, "--from", "@5000.2"), "before a wipe")
        expect_equal(position(other), {})


@test
def a_halted_bookmark_covers_no_event(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    for action in ("run", "reset"):
        reset_to(site, hub, "beginning", *SALES)
        move_position(hub, "@5000.1")
        site.weir("subscriptions", "delete", "link.shop", "--yes")
        ask(site, "PUT", "/subscriptions/link.shop?namespace=/sales/**&from=@5000.1", status=201)
        if action == "run":
            expect_wait(link(site, hub, *SALES), "ahead of its source")
        else:
            reset(site, hub, *SALES, status=FAILURE)
        site.produce("/sales/a", "new")
        expect(not is_bookmark_past(site, "/sales/a"), "the bookmark covers the new sale", action)


@test
def a_second_route_is_noticed_by_the_originals_of_the_source(folder: str) -> None:
    a, b, c = (start(folder, name) for name in "abc")
    send = ("--send", "/x/*")
    direct = a.weir_start(*named("ac", c, *send))
    wait_until(lambda: position(c), "the first position", SECONDS)
    end(direct)
    a.weir_start(*named("ab", b, *send))
    b.weir_start(*named("bc", c, *send))
    a.produce("/x/a", "one")
    wait_for(c, "/x/a", ["one"])
    c.produce_lines("/x/c", ["own"] * 1000)
    expect_wait(a.weir_start(*named("new", c, *send)), "through other links (ab,bc)")
    direct = a.weir_start(*named("ac", c, *send))
    direct.stderr.wait_line(r"the target already has .*\(ab,bc\)", SECONDS)
    expect_equal(data(c, "/x/a"), ["one"])


@test
def going_back_reports_only_removals_of_events_that_were_not_copied(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    strict = ("--on-gone", "fail")
    for namespace in ("/sales/a", "/sales/b", "/stock/a", "/stock/b"):
        site.produce(namespace, namespace)
    site.weir("rm", "-n", "/stock/b", "--yes")
    copy_all(site, hub, *SALES)
    site.weir("rm", "-n", "/sales/a", "--yes")
    reset(site, hub, *WIDER, "--older", "copy")
    copy_all(site, hub, *WIDER, *strict)
    site.produce("/sales/c", "never copied")
    site.weir("rm", "-n", "/sales/c", "--yes")
    widest = (*WIDER, "--send", "/other")
    reset(site, hub, *widest, "--older", "copy")
    expect_stop(link(site, hub, *widest, *strict), GONE, "are gone at the source")


@test
def a_reset_with_a_start_remembers_dropped_patterns(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/stock/a", "copied")
    copy_all(site, hub, *WIDER)
    reset_to(site, hub, "beginning", *SALES)
    site.produce("/stock/a", "passed")
    copy_all(site, hub, *SALES)
    reset(site, hub, *WIDER, "--older", "copy")
    copy_all(site, hub, *WIDER)
    expect_equal(data(hub, "/shop/**"), ["copied", "passed"])
    narrow = ("--send", "/stock/a", *SALES[2:], "--from", "beginning", "--yes")
    expect_words(reset(site, hub, *narrow), "forgets", "'/stock/**'")


@test
def a_first_run_adopts_a_bookmark_that_has_not_moved(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    hub.produce("/other", "x")
    hub.weir("subscriptions", "create", "link.shop", "-n", "/prices/**")
    hub.produce("/prices/a", "one")
    copy_all(hub, site, *PRICES)
    expect_equal(data(site, "/prices/**"), ["one"])


@test
def older_skip_ends_an_unfinished_copy_and_a_removed_position_stops_it(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/stock/a", "old")
    site.produce("/sales/a", "one")
    copy_all(site, hub, *SALES)
    reset(site, hub, *WIDER, "--older", "copy")
    expect_words(reset(site, hub, *WIDER, "--older", "skip"), "skipped for good: 1 event")
    copy_all(site, hub, *WIDER)
    widest = (*WIDER, "--send", "/other")
    reset(site, hub, *widest, "--older", "copy")
    hub.weir("rm", "-n", "/.links/shop", "--yes")
    expect_wait(link(site, hub, *widest), "copying older events")
    expect_equal(data(hub, "/shop/**"), ["one"])


@test
def only_a_wider_pattern_is_searched_and_both_have_matched(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/sales/a", "one")
    copy_all(site, hub, *SALES)
    for pattern, is_searched in (("/sales/a", False), ("/s*/**", True)):
        said = reset(site, hub, "--send", pattern, *SALES[2:])
        expect_equal(("searching" in said, "unmatched" in position(hub)), (is_searched, False))


@test
def older_skip_with_a_further_pattern_ends_an_unfinished_copy(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    for namespace in ("/stock/a", "/other", "/sales/a"):
        site.produce(namespace, namespace)
    copy_all(site, hub, *SALES)
    reset(site, hub, *WIDER, "--older", "copy")
    widest = (*WIDER, "--send", "/other")
    expect_words(reset(site, hub, *widest, "--older", "skip"), "skipped for good: 2 events")
    site.produce("/other", "new")
    copy_all(site, hub, *widest)
    expect_equal(data(hub, "/shop/**"), ["/sales/a", "new"])


@test
def a_first_run_refuses_a_start_that_lets_a_policy_remove_events(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.weir("retention", "set", "/sales/**", "--done-by", "link.shop", "--yes")
    site.produce_lines("/sales/a", ["old"] * 7)
    site.produce("/stock/a", "no policy")
    token = os.path.join(folder, "token")
    with open(token, "w", encoding="ascii") as file:
        rights = ("--link", "shop", "--consume", "/sales/**")
        file.write(site.weir("access", "add", "shop", *rights).stdout)
    receive = ("--receive", "/sales/**", "--remote-token-file", token)
    for near, far, options in ((site, hub, WIDER), (hub, site, receive)):
        for where in (("--from", "end"), ("--since", "0s")):
            process = link(near, far, *options, *where)
            expect_wait(process, "remove 7 events")
            expect_words(process.stderr.text(), "weir link reset", "--yes")
    expect_equal((position(hub), bookmark(site), len(data(site, "/sales/**"))), ({}, None, 7))
    reset_to(site, hub, "end", *WIDER)
    site.produce("/sales/a", "new")
    copy_all(site, hub, *WIDER, "--from", "end")
    expect_equal(data(hub, "/shop/**"), ["new"])


@test
def a_first_run_may_skip_events_that_no_policy_removes(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.weir("retention", "set", "/sales/**", "--done-by", "link.shop", "--yes")
    site.produce("/stock/a", "old")
    copy_all(site, hub, *WIDER, "--from", "end")
    expect_equal((data(hub, "/shop/**"), data(site, "/stock/**")), ([], ["old"]))


@test
def a_reset_says_that_it_takes_the_position_of_another_source(folder: str) -> None:
    hub, first, second = (start(folder, name) for name in ("hub", "first", "second"))
    copy_all(first, hub, *SALES)
    process = link(second, hub, *SALES)
    expect_wait(process, "belongs to the cluster")
    said = process.stderr.text()
    expect("a name of its own" in said.split("weir link reset")[0], "the wrong advice", said)
    words = (f"position belongs to the cluster {uuid_of(first)}", "takes it over", "then stops")
    expect_words(reset(second, hub, *SALES, "--from", "beginning", status=USAGE), *words)
    expect_equal(position(hub)["source"], uuid_of(first))
    expect_words(reset(second, hub, *SALES, "--from", "beginning", "--yes"), *words)
    said = reset(second, hub, *SALES, "--from", "beginning", "--yes")
    expect("takes it over" not in said, "a needless warning", said)


if __name__ == "__main__":
    main()
