#!/usr/bin/env python3
"""`weir link`: copies between two clusters, and each case in which it waits or stops."""

import contextlib
import json
import os
import resource

from harness.cluster import Cluster
from harness.fault_proxy import FaultProxy
from link_faults import run_links
from harness.link_tools import (
    FAILURE,
    GONE,
    NO_RESOURCES,
    NOT_FOUND,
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
from harness.pages import Section, documented_fields
from harness.weir_test import (
    REDUCED,
    ROOT,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    test_seed,
    wait_until,
)

REGIONS = ("--send", "/x", "--receive", "/x")
WELL = ("link", "list", "--stale", "1h")


@test
def a_copy_has_its_origin_its_number_and_the_end_of_its_life(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    (first,) = site.produce("/sales/a", "one", options=("--attr", "k=v", "--ttl", "1h"))
    site.produce("/sales/a", "two", options=("--parent", first))
    produce_numbered(site, "/sales/n", "-d", "three")
    produce_numbered(hub, "/shop/sales/n", "-d", "own")
    site.produce("/other", "stays")
    link(site, hub, *SALES)
    wait_for(hub, "/shop/**", ["own", "one", "two", "three"])
    _, one, two, three = hub.events("-n", "/shop/**")
    time = site.events("-n", "/sales/a")[0]["timestamp"]
    expected = {"k": "v", "copied-via": "shop", "original-time": time, "original-id": first}
    expect_equal(one["attributes"], expected)
    expect(0 < one["ttl_ms"] < 3600000, "the time to live", one)
    expect_equal(two["attributes"]["original-parent"], first)
    expect_equal((three["number"], three["attributes"]["original-number"]), (2, "1"))


@test
def both_directions_copy_everything_without_an_echo(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    process = link(site, hub, "--send", "**", "--receive", "**", "--bare", "--on-gone", "fail")
    site.produce("/x", "a")
    wait_for(hub, "/x", ["a"])
    hub.produce("/x", "b")
    wait_for(site, "/x", ["a", "b"])
    site.produce("/x", "c")
    wait_for(hub, "/x", ["a", "b", "c"])
    hub.produce("/x", "d")
    wait_for(site, "/x", ["a", "b", "c", "d"])
    expect_equal(hub.events("-n", "/x")[0]["attributes"], {"copied-via": "shop"})
    end(process)


@test
def kills_and_a_rival_lose_and_double_nothing(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    lines = []
    processes = [link(site, hub, *SALES), link(site, hub, *SALES)]
    for turn in range(6):
        new = [f"{turn}-{n}" for n in range(5000)]
        site.produce_lines("/sales/a", new)
        lines += new
        processes.pop(0).kill()
        processes.append(link(site, hub, *SALES))
    wait_for(hub, "/shop/**", lines)
    site.produce("/sales/a", "last")
    wait_for(hub, "/shop/**", [*lines, "last"])


@test
def a_policy_removes_what_is_copied_and_a_silent_link_is_stale(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    hub.weir("link", "list", "--stale", "1h", status=NOT_FOUND)
    site.weir("retention", "set", "/sales/**", "--done-by", "link.shop", "--yes")
    site.produce("/sales/a", "one")
    process = link(site, hub, *SALES)
    wait_until(lambda: not data(site, "/sales/**"), "the original is removed", SECONDS)
    expect_equal(data(hub, "/shop/**"), ["one"])
    expect("'/sales/**' into /shop" in hub.weir("link", "list", "--stale", "1h").stdout, "no row")
    end(process)
    expect("gone" not in process.stderr.text(), "a needless notice", process.stderr.text())
    stale = ("link", "list", "--stale", "1ms")  # a last heartbeat may still be under way
    wait_until(lambda: hub.weir(*stale, status=None).status == FAILURE, "a failure", SECONDS)
    wait_until(lambda: "stale" in hub.weir(*stale, status=None).stdout, "the state", SECONDS)


@test
def the_example_of_the_manual_works(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    with Section("links.md", "An edge site", folder, {3000: site.port, 3001: hub.port}) as section:
        section.run_examples()
    row = hub.weir("link", "list", "--output", "json").json_lines()[0]
    expect_equal(set(row) - documented_fields("link list"), set(), "undocumented fields")


@test
def a_link_waits_at_an_event_that_its_token_may_not_store(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    admin = {"WEIR_TOKEN": hub.weir("access", "add", "admin", "--admin").lines[0]}
    token = os.path.join(folder, "token")
    with open(token, "w", encoding="ascii") as file:
        rights = ("--link", "shop", "--produce", "/shop/sales/a")
        file.write(hub.weir("access", "add", "shop", *rights).stdout)
    hub.weir("access", "on", env=admin)
    before = [str(n) for n in range(100)]
    site.produce_lines("/sales/a", before)
    site.produce("/sales/b", "denied")
    site.produce("/sales/a", "after")
    options = (*SALES, "--remote-token-file", token)
    process = link(site, hub, *options)
    remedies = "weir access change.*--on-misfit skip"
    process.stderr.wait_line(rf"cannot copy event \d+\.1 of /sales/b: .*{remedies}", SECONDS)
    expect_equal(data(hub, "/shop/**", env=admin), before)
    listed = hub.weir("link", "list", "--stale", "1h", env=admin, status=FAILURE).stdout
    expect("stuck" in listed and "/sales/b" in listed, "the hub is not told", listed)
    end(process)
    process = link(site, hub, *options, "--on-misfit", "skip")
    process.stderr.wait_line(r"skipped event \d+\.1 of /sales/b", SECONDS)
    wait_for(hub, "/shop/**", [*before, "after"], env=admin)
    hub.weir("link", "list", "--stale", "1h", env=admin)


@test
def a_link_names_the_setting_that_an_event_exceeds(folder):
    site, hub = start(folder, "site"), Server(folder, env={"WEIR_MAX_EVENT_BYTES": "4096"})
    site.produce("/sales/a", "x" * 5000)
    link(site, hub, *SALES)
    wait_for_state(hub, "stuck", "raise max_event_bytes at the target")


@test
def a_link_waits_at_a_circle_until_the_event_is_removed(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    (circle,) = site.produce("/sales/a", "round", options=("--attr", "copied-via=shop,other"))
    site.produce("/sales/a", "next")
    process = link(site, hub, *SALES)
    process.stderr.wait_line("form a circle.*Retire one link", SECONDS)
    site.weir("rm", circle, "--yes")
    wait_for(hub, "/shop/**", ["next"])
    expect_equal(position(hub)["state"], "ok")


@test
def a_removal_before_the_copy_is_logged_or_stops_the_link(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    process = link(site, hub, *SALES)
    wait_until(lambda: position(hub), "the first position", SECONDS)
    end(process)
    _, lost, _ = site.produce("/sales/a", "one", "lost", "three")
    site.weir("rm", lost, "--yes")
    expect_stop(link(site, hub, *SALES, "--on-gone", "fail"), GONE, "--on-gone continue")
    expect("three" not in data(hub, "/shop/**"), "it has passed the removal")
    link(site, hub, *SALES).stderr.wait_line("gone at the source", SECONDS)
    wait_for(hub, "/shop/**", ["one", "three"])


@test
def other_options_or_a_wiped_source_need_a_reset(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/sales/a", "one")
    process = link(site, hub, *SALES)
    wait_for(hub, "/shop/**", ["one"])
    end(process)
    wider = (*SALES, "--send", "/stock/**")
    expect_wait(link(site, hub, *wider), "weir link reset")
    site.weir(*arguments("reset", hub, *wider))
    expect("/stock/**" in json.dumps(bookmark(site)), "the bookmark has the old patterns")
    site.produce("/stock/a", "two")
    process = link(site, hub, *wider)
    wait_for(hub, "/shop/**", ["one", "two"])
    end(process)
    wiped = start(folder, "wiped")
    wiped.produce("/sales/a", "three")
    expect_wait(link(wiped, hub, *wider), "belongs to the cluster")
    wiped.weir(*arguments("reset", hub, *wider), status=FAILURE)
    reset_to(wiped, hub, "beginning", *wider)
    link(wiped, hub, *wider)
    wait_for(hub, "/shop/**", ["one", "two", "three"])


@test
def a_link_goes_on_after_a_restore_of_its_source(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    backup = os.path.join(folder, "backup")
    site.produce("/sales/a", "one")
    site.weir("backup", backup)
    site.produce("/sales/a", "two")
    process = link(site, hub, *SALES)
    wait_for(hub, "/shop/**", ["one", "two"])
    end(process)
    restore(site, backup)
    site.produce("/sales/a", "three")
    process = link(site, hub, *SALES)
    wait_for(hub, "/shop/**", ["one", "two", "three"])
    end(process)
    restore(site, backup)
    site.produce("/sales/a", "four")
    link(site, hub, *SALES)
    wait_for(hub, "/shop/**", ["one", "two", "three", "four"])


@test
def an_idle_link_notices_that_its_target_was_restored(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    backup = os.path.join(folder, "backup")
    link(site, hub, *SALES, "--heartbeat", "5m")
    wait_until(lambda: bookmark(site), "the bookmark", SECONDS)
    hub.weir("backup", backup)
    site.produce("/sales/a", "one")
    wait_for(hub, "/shop/**", ["one"])
    restore(hub, backup)
    wait_until(lambda: data(hub, "/shop/**") == ["one"], "the copy, before the next bookmark", 40)


def exchange(east, west, before, first, second):
    """Each region writes one event. Any echo or double would arrive before these."""
    east.produce("/x", first)
    wait_for(west, "/x", [*before[west], first])
    west.produce("/x", second)
    wait_for(east, "/x", [*before[east], first, second])
    wait_for(west, "/x", [*before[west], first, second])


@test
def a_restored_region_gets_back_the_events_that_its_backup_lacks(folder):
    east, west = start(folder, "east"), start(folder, "west")
    backup = os.path.join(folder, "backup")
    process = link(east, west, *REGIONS)
    wait_until(lambda: bookmark(east) and bookmark(west), "the bookmarks", SECONDS)
    end(process)
    west.produce("/x", "saved")
    west.weir("backup", backup)
    west.produce("/x", "lost")
    west.weir("produce", "-n", "/x", "-d", "imported", "--attr", "original-id=1.1")
    process = link(east, west, *REGIONS)
    old = ["saved", "lost", "imported"]
    wait_for(east, "/x", old)
    restore(west, backup)
    wait_for_state(west, "stuck", "--on-lost return")
    expect_equal(data(west, "/x"), ["saved"])
    end(process)
    link(east, west, *REGIONS, "--on-lost", "return")
    wait_for(west, "/x", old)
    exchange(east, west, {east: old, west: old}, "a", "b")
    wait_for_state(west, "ok")


@test
def a_restored_region_gets_no_event_back_that_it_has_removed(folder):
    east, west = start(folder, "east"), start(folder, "west")
    backup = os.path.join(folder, "backup")
    process = link(east, west, *REGIONS)
    wait_until(lambda: bookmark(east) and bookmark(west), "the bookmarks", SECONDS)
    end(process)
    west.produce("/x", "removed", "saved")
    west.weir("backup", backup)
    west.produce("/x", "lost")
    process = link(east, west, *REGIONS)
    wait_for(east, "/x", ["removed", "saved", "lost"])
    end(process)
    restore(west, backup)
    west.weir("rm", west.events("-n", "/x")[0]["id"], "--yes")
    link(east, west, *REGIONS, "--on-lost", "return")
    wait_for(west, "/x", ["saved", "lost"])


@test
def each_region_in_turn_is_wiped_and_gets_all_events_back(folder):
    east, west = start(folder, "east"), start(folder, "west")
    process = link(east, west, *REGIONS)
    exchange(east, west, {east: [], west: []}, "a", "b")
    end(process)
    west = start(folder, "new-west")
    reset_to(east, west, "beginning", "--send", "/x")
    reset_to(east, west, "beginning", "--receive", "/x")
    process = link(east, west, *REGIONS, "--on-lost", "return")
    wait_for(west, "/x", ["a", "b"])
    exchange(east, west, {east: ["a", "b"], west: ["a", "b"]}, "c", "d")
    end(process)
    for action, old in (("return", ["a", "b", "c", "d"]), ("skip", ["d", "f"])):
        east = start(folder, f"{action}-east")
        held = data(west, "/x")
        reset_to(east, west, "beginning", "--send", "/x")
        reset_to(east, west, "beginning", "--receive", "/x")
        process = link(east, west, *REGIONS, "--on-lost", action)
        process.stderr.wait_line(f"receive: the target has lost .*--on-lost {action}", SECONDS)
        wait_for(east, "/x", old)
        exchange(east, west, {east: old, west: held}, "e", "f")
        end(process)


@test
def two_opposite_links_with_different_names_do_not_echo(folder):
    east, west = start(folder, "east"), start(folder, "west")
    east.produce("/x", "a")
    link(east, west, "--send", "/x")
    wait_for(west, "/x", ["a"])
    east.weir_start("link", "run", "back", "--remote", f"127.0.0.1:{west.port}", "--receive", "/x")
    wait_for_state(east, "stuck", "one link with both --send and --receive")
    expect_equal(data(east, "/x"), ["a"])


@test
def a_link_tells_which_names_its_patterns_skip(folder):
    site = start(folder, "site")
    expect_wait(link(site, site, "--receive", "/**"), "use '**'")
    process = link(site, site, "--send", "**", "--send", "/**")
    expect_wait(process, "same cluster")
    expect("slash" not in process.stderr.text(), "a needless warning", process.stderr.text())


@test
def a_refusal_names_the_option_that_mends_it(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    token = os.path.join(folder, "token")
    with_token = (*SALES, "--remote-token-file", token)
    with open(token, "w", encoding="ascii") as file:
        file.write("hello\n")
    expect_stop(link(site, hub, *with_token), FAILURE, f"{token}: the token is not valid")
    mistaken = link(site, hub, *SALES, "--remote-token-file", "weir_secret")
    expect_stop(mistaken, FAILURE, "--remote-token-file wants the name of a file")
    expect("WEIR_TOKEN" not in mistaken.stderr.text(), "the advice is for the local cluster")
    with open(token, "w", encoding="ascii") as file:
        file.write(hub.weir("access", "add", "shop", "--produce", "/shop/**").stdout)
    admin = {"WEIR_TOKEN": hub.weir("access", "add", "admin", "--admin").lines[0]}
    hub.weir("access", "on", env=admin)
    link(site, hub, *SALES).stderr.wait_line("needs a token: .*--remote-token-file", SECONDS)
    link(site, hub, *with_token).stderr.wait_line("the token needs --link shop", SECONDS)
    link(site, hub, *SALES, "--remote-tls").stderr.wait_line("without --remote-tls,", SECONDS)


@test
def the_bookmark_replaces_a_removed_position(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/sales/a", "old")
    # A heartbeat that is under way when the link ends could be stored after the removal.
    process = link(site, hub, *SALES, "--from", "end", "--heartbeat", "1h")
    wait_until(lambda: bookmark(site), "the bookmark", SECONDS)
    end(process)
    hub.weir("rm", "-n", "/.links/shop", "--yes")
    site.produce("/sales/a", "new")
    expect_stop(link(site, hub, *SALES, "--on-gone", "fail"), GONE, "position")
    link(site, hub, *SALES, "--from", "end").stderr.wait_line("from the bookmark", SECONDS)
    wait_for(hub, "/shop/**", ["new"])


@test
def the_end_is_that_of_the_start_although_the_hub_is_away(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/sales/a", "old")
    hub.produce("/prices/a", "old")
    proxy = FaultProxy()
    with contextlib.closing(proxy):
        port = proxy.add(1)
        process = link(site, [port], *SALES, "--receive", "/prices/**", "--from", "end")
        for direction in "send", "receive":
            process.stderr.wait_line(f"{direction}: .*127.0.0.1:{port}", SECONDS)
        site.produce("/sales/a", "new")
        hub.produce("/prices/a", "new")
        proxy.set_target(1, hub.port)
        wait_for(hub, "/shop/**", ["new"])
        wait_for(site, "/prices/**", ["new"])


@test
def a_link_that_began_at_the_end_skips_nothing_for_a_wiped_target(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    hub.produce("/sales/a", "old")
    options = ("--receive", "/sales/**", "--from", "end")
    process = link(site, hub, *options)
    wait_until(lambda: bookmark(hub), "the bookmark", SECONDS)
    end(process)
    hub.produce("/sales/a", "backlog")
    wiped = start(folder, "wiped")
    expect_wait(link(wiped, hub, *options), "the bookmark's cursor")
    reset_to(wiped, hub, bookmark(hub)["cursor"], *options[:2])
    link(wiped, hub, *options)
    wait_for(wiped, "/sales/**", ["backlog"])


@test
def another_remote_cluster_gets_nothing_until_a_reset(folder):
    site, hub, other = start(folder, "site"), start(folder, "hub"), start(folder, "other")
    site.produce("/sales/a", "one")
    process = link(site, hub, *SALES)
    wait_until(lambda: bookmark(site), "the bookmark", SECONDS)
    end(process)
    link(site, other, *SALES).stderr.wait_line("has run before.*weir link reset", SECONDS)
    said = site.weir(*arguments("reset", other, *SALES), status=NOT_FOUND).stderr
    expect("--from beginning" in said, "no way out", said)
    said = site.weir(*arguments("reset", other, *SALES, "--from", "beginning"), status=USAGE).stderr
    expect("twice" in said and "--yes" in said, "no question", said)
    expect_equal(other.events(), [])
    reset_to(site, other, "beginning", *SALES)
    wait_for(other, "/shop/**", ["one"])


@test
def an_address_of_another_cluster_is_named_and_passed_over(folder):
    site, hub, other = start(folder, "site"), start(folder, "hub"), start(folder, "other")
    both = (*SALES, "--receive", "/prices/**")
    process = link(site, [hub.port, other.port], *both)
    process.stderr.wait_line("belong to different clusters", SECONDS)
    end(process)
    expect_equal((position(site), position(hub), position(other)), ({}, {}, {}))
    process = link(site, hub, *both)
    wait_until(lambda: bookmark(site) and bookmark(hub), "the bookmarks", SECONDS)
    end(process)
    hub.stop(SECONDS)
    process = link(site, [hub.port, other.port], *both)
    process.stderr.wait_line("send: .*has run before", SECONDS)
    process.stderr.wait_line("receive: .*belongs to the cluster", SECONDS)
    hub.start_with()
    wait_until(hub.may_produce, "the hub", SECONDS)
    site.produce("/sales/a", "sold")
    hub.produce("/prices/a", "cheap")
    wait_for(hub, "/shop/**", ["sold"])
    wait_for(site, "/prices/**", ["cheap"])
    expect_equal(other.events(), [])


@test
def a_source_node_that_is_cut_off_is_shown_and_left(folder):
    with Cluster(folder, 3) as hub, contextlib.closing(FaultProxy()) as line:
        site = start(folder, "site")
        produce_numbered(hub[1], "/voters")
        ports = [line.add(1), line.add(2)]
        line.set_target(1, hub[1].port)
        link(site, ports, "--receive", "/prices/**")
        wait_for_state(site, "ok")
        hub.proxy.part([1], [2, 3])
        hub[2].produce("/prices/a", "far")
        wait_for_state(site, "partial", "cut off")
        hub[1].produce("/prices/a", "near")
        wait_for(site, "/prices/**", ["near"])
        wait_until(lambda: site.weir(*WELL, status=None).status == 0, "no error", SECONDS)
        line.set_target(2, hub[2].port)
        wait_for(site, "/prices/**", ["near", "far"])
        wait_for_state(site, "partial", "has not reached this node")
        hub.proxy.rejoin()
        wait_for_state(site, "ok")


@test
def a_wait_of_stable_order_is_shown(folder):
    with Cluster(folder, 3) as hub:
        site = start(folder, "site")
        produce_numbered(hub[1], "/voters")
        link(site, hub[1], "--receive", "/prices/**", "--order", "stable")
        hub[3].kill()
        hub[1].produce("/prices/a", *map(str, range(3)))
        wait_for_state(site, "stuck", "stable order waits for actor 3")
        hub[3].start()
        wait_for(site, "/prices/**", ["0", "1", "2"])
        wait_for_state(site, "ok")


@test
def trimmed_positions_of_other_links_are_not_a_loss(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    process = link(site, hub, "--receive", "**", "--on-gone", "fail")
    wait_for_state(site, "ok")
    end(process)
    path = os.path.join(folder, "export.json")
    hub.produce("/x", "before")
    hub.weir("export", path)
    for name in ("/.links/a", "/.links/b"):
        produce_numbered(hub, name, "-d", "1", "-d", "2")
        trim = json.dumps([{"namespace": name, "trim": {"keep": 1}}])
        hub.weir("transact", "--timeout", f"{SECONDS}s", stdin=trim, seconds=SECONDS + 10)
    hub.produce("/x", "after")
    expect("gone" not in hub.weir("export", path).stderr, "the export has a needless notice")
    process = link(site, hub, "--receive", "**", "--on-gone", "fail")
    wait_for(site, "/x", ["before", "after"])
    end(process)
    (lost,) = hub.produce("/x", "lost")
    hub.weir("rm", "-n", "/.links/a", "--yes")
    hub.weir("rm", lost, "--yes")
    hub.weir("rm", "-n", "/.links/b", "--yes")
    expect_stop(link(site, hub, "--receive", "**", "--on-gone", "fail"), GONE, "of /x")


@test
def a_link_without_memory_ends_so_that_its_unit_restarts_it(folder):
    if REDUCED:
        raise Skip("a sanitizer ends a process that gets no memory")
    site, hub = start(folder, "site"), start(folder, "hub")
    process = link(site, hub, *SALES)
    wait_until(lambda: bookmark(site), "the bookmark", SECONDS)
    resource.prlimit(process.pid, resource.RLIMIT_DATA, (4096, 4096))
    site.produce_lines("/sales/a", [os.urandom(500_000).hex()])
    expect_stop(process, NO_RESOURCES, "Give the link more memory")
    with open(os.path.join(ROOT, "deploy/systemd/weir-link@.service"), encoding="utf-8") as unit:
        expect("RestartPreventExitStatus=1 2 12\n" in unit.read(), "the unit may not restart it")


@test
def numbered_events_become_plain_in_a_namespace_of_plain_events(folder):
    site, hub = start(folder, "site"), start(folder, "hub")
    hub.produce("/shop/sales/n", "plain")
    hub.stop(SECONDS)  # the leader looks at its index, which is complete after this
    hub.start(SECONDS)
    produce_numbered(site, "/sales/n", "-d", "numbered")
    link(site, hub, *SALES).stderr.wait_line("/shop/sales/n has only plain events", SECONDS)
    wait_for(hub, "/shop/**", ["plain", "numbered"])
    expect("number" not in hub.events("-n", "/shop/**")[1], "the copy has a number")


@test
def mistakes_are_refused(folder):
    site = start(folder, "site")
    expect_wait(link(site, site, *SALES), "same cluster")
    expect_stop(link(site, site, *SALES, "--remote-token-file", folder + "/no"), FAILURE, "token")
    both = ("--send", "/a", "--receive", "/b")
    for options in ((), ("--send", "/$weir/**"), (*both, "--send-into", "x/"), ("--stale", "1m")):
        site.weir(*arguments("run", site, *options), status=USAGE)
    site.weir(*arguments("reset", site, *both, "--from", "end"), status=USAGE)
    produce_numbered(site, "/.links/odd", "-d", "\x1b[2J")
    expect_equal(position(site)["state"], "invalid")


@slow_test
def a_hub_and_three_sites_hold_each_event_once_despite_faults(folder):
    """link_loop runs this for longer."""
    seed = test_seed(1)
    print(f"# seed {seed}", flush=True)
    run_links(folder, seed, 30, lambda text: print(f"# {text}", flush=True))


if __name__ == "__main__":
    main()
