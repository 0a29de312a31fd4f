#!/usr/bin/env python3
"""Every node shows the health of the whole cluster, and says so if it cannot know something."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor

from harness.browser import Browser
from harness.cluster import Cluster, Member, damage_tables
from harness.http_requests import ask
from harness.metrics import scrape, wait_for
from harness.resp_client import Resp
from harness.sick_node import adjustable_env, set_clock_offset, set_sync_ms
from harness.weir_test import expect, expect_equal, main, slow_test, test, wait_until

FULL = {"WEIR_DISK_RESERVE_MB": "100000000"}
NO_LEADER = ["numbered_produce", "linearizable_read"]


def start_with_faults(cluster, node):
    node.env = adjustable_env(cluster.folder)
    cluster.start()


def restart_with(node, env):
    node.stop()
    node.env = env
    node.start()


def row_of(node, actor):
    return next(row for row in node.cluster_status()["members"] if row["actor"] == actor)


def codes_of(node, actor):
    """The alarms that `node` shows for that member, or None if it does not know them."""
    alarms = row_of(node, actor)["alarms"]
    return alarms and sorted(alarm["code"] for alarm in alarms)


def wait_for_codes(node, actor, codes):
    wait_until(lambda: codes_of(node, actor) == codes, f"actor {actor} has the alarms {codes}", 30)


def status_text(node):
    return node.weir("cluster", "status").stdout


def elect(cluster):
    numbered = ("produce", "-n", "/numbered", "-d", "x", "--key", "first")
    wait_until(lambda: cluster[1].weir(*numbered, status=None).status == 0, "a leader", 30)
    for node in cluster.running():
        wait_until(lambda: len(node.cluster_status()["voters"]) == 3, "three voters", 30)


@test
def a_healthy_node_names_the_member_whose_disk_is_full_until_that_ends(folder):
    with Cluster(folder, 3) as cluster:
        node, series = cluster[1], 'weir_member_alarms{member="3",code="disk_full"}'
        restart_with(cluster[3], FULL)
        wait_for_codes(node, 3, ["disk_full"])
        wait_for_codes(node, 2, [])
        expect_equal(node.alarms(), [], "the node's own alarms")
        expect("ALARM:     actor 3: disk_full: the disk" in status_text(node), status_text(node))
        members = ask(node, "GET", "/cluster").json()["members"]
        expect_equal([[a["code"] for a in m["alarms"]] for m in members], [[], [], ["disk_full"]])
        wait_for(node, {series: 1, 'weir_alarms{code="disk_full"}': 0})
        expect("plain_produce" in cluster[3].cluster_status()["unavailable"], "it seems to work")

        cluster[3].stop()
        wait_for_codes(node, 3, None)
        seen = wait_for(node, {'weir_member_alarms_known{member="3"}': 0})
        expect(series not in seen and "ALARM" not in status_text(node), "a stale alarm")
        cluster[3].env = {}
        cluster[3].start()
        wait_for_codes(node, 3, [])


@test
def the_health_and_the_lag_of_a_stalled_member_are_unknown(folder):
    with Cluster(folder, 3) as cluster:
        node = cluster[1]
        cluster.wait_equal()
        wait_for_codes(node, 3, [])
        cluster[3].freeze()
        wait_for_codes(node, 3, None)
        wait_until(lambda: row_of(node, 3)["lag_ms"] is None, "an unknown lag", 30)
        text = status_text(node)
        expect("Unknown:   the health of actor 3 (no link)" in text, "not named", text)
        expect("down  unknown" in text, "the lag seems to be known", text)
        seen = wait_for(node, {'weir_member_lag_seconds{member="2"}': 0})
        expect('weir_member_lag_seconds{member="3"}' not in seen, "the lag has a sample")
        wait_until(lambda: node.cluster_status()["unavailable"] == [], "a leader without it", 30)
        cluster[3].thaw()
        wait_for_codes(node, 3, [])
        wait_until(lambda: row_of(node, 3)["lag_ms"] == 0, "a known lag", 30)


@test
def a_member_with_slow_syncs_is_named(folder):
    with Cluster(folder, 3, start=False) as cluster:
        start_with_faults(cluster, cluster[3])
        set_sync_ms(cluster[3].env, 2000)
        cluster[1].produce("/a", "x")
        wait_for_codes(cluster[1], 3, ["disk_slow"])
        set_sync_ms(cluster[3].env, 0)
        cluster[3].produce("/a", "x")
        wait_for_codes(cluster[1], 3, [])


@test
def only_the_member_with_the_wrong_clock_is_named(folder):
    with Cluster(folder, 3, start=False) as cluster:
        start_with_faults(cluster, cluster[3])
        for name, seconds in (("ahead", 3600), ("behind", -3600)):
            wait_for_codes(cluster[1], 2, [])
            cluster[3].produce("/a", "x")
            set_clock_offset(cluster[3].env, seconds)
            behind = ["clock_behind"] if seconds < 0 else []
            wait_for_codes(cluster[1], 3, [*behind, "clock_skew"])
            expect(f"a minute {name}" in status_text(cluster[1]), "the direction is not named")
            wait_for_codes(cluster[1], 1, [])
            wait_for_codes(cluster[1], 2, [])
            set_clock_offset(cluster[3].env, 0)
            wait_for_codes(cluster[1], 3, [])


@test
def a_node_that_boots_in_the_past_says_so_and_keeps_its_new_events(folder):
    two_weeks = 14 * 24 * 3600
    node = Member(folder, env=adjustable_env(folder))
    node.start_with()
    node.produce("/sales/1", "before")
    node.stop()
    set_clock_offset(node.env, -two_weeks)
    node.start()
    node.produce("/sales/1", "plain", options=("--ttl", "7d"))
    node.produce("/sales/2", "numbered", options=("--ttl", "7d", "--expect", "none"))
    wait_until(lambda: node.has_alarm("clock_behind"), "the alarm")
    expect("the clock is behind" in node.process.stderr.text(), "nothing is logged")
    set_clock_offset(node.env, 0)
    node.produce("/sales/1", "after")
    node.restart()
    expect(not node.has_alarm("clock_behind"), "the alarm stands")
    node.produce("/sales/1", "brief", options=("--ttl", "1s"))
    kept = ["before", "plain", "numbered", "after"]
    wait_until(lambda: [event["data"] for event in node.events()] == kept, "one expiry")


@test
def a_member_with_damage_that_nobody_can_repair_is_named(folder):
    with Cluster(folder, 2) as cluster:
        cluster[1].stop()
        cluster[2].produce_lines("/a", [os.urandom(500).hex() for _ in range(1000)])
        cluster[2].restart()
        cluster[2].stop()
        damage_tables(os.path.join(cluster[2].data, "log"))
        cluster[2].start()
        cluster[1].start()
        wait_until(lambda: "damaged_chunk" in (codes_of(cluster[1], 2) or []), "the alarm", 30)


@test
def a_member_that_was_reverted_to_an_earlier_run_is_named(folder):
    with Cluster(folder, 3) as cluster:
        node, snapshot = cluster[3], os.path.join(folder, "snapshot")
        node.stop()
        shutil.copytree(node.data, snapshot)
        wait_until(node.start().may_produce, "node 3 is back", 30)
        node.produce("/a", "x")
        cluster.wait_equal()
        node.stop()
        shutil.rmtree(node.data)
        os.rename(snapshot, node.data)
        node.start()
        wait_until(lambda: cluster[1].has_alarm("copy"), "the alarm", 30)
        expect("actor 3" in cluster[1].alarms()[0]["text"], "not named", cluster[1].alarms())
        expect(codes_of(cluster[1], 3) != [], "it is shown as healthy")


@slow_test
def members_that_both_wait_for_the_first_voters_blame_the_missing_member(folder):
    with Cluster(folder, 3) as cluster:
        restart_with(cluster[3], FULL)  # so no new voters are chosen after the seal
        wait_for_codes(cluster[1], 3, ["disk_full"])
        wait_for_codes(cluster[2], 3, ["disk_full"])
        cluster[1].weir("cluster", "retire", "60001", "--yes", seconds=60)
        cluster[3].kill()
        for node in (cluster[1], cluster[2]):
            cause = "actor 3 cannot be reached"
            wait_until(lambda n=node, c=cause: c in n.cluster_status()["why_no_leader"], cause)
            expect_equal(node.cluster_status()["unavailable"], NO_LEADER, "without voters")

        def produce(actor):
            words = ("produce", "-n", "/a", "-d", "x", "--key", "k", "--timeout", "8s")
            return cluster[actor].weir(*words, status=None, seconds=60)

        with ThreadPoolExecutor() as pool:
            for result in pool.map(produce, (1, 2)):
                expect(result.status != 0, "voters were chosen without a member", result)
                for wrong in ("same time", "actor 1", "actor 2"):
                    expect(wrong not in result.stderr, "a wrong cause", result)


@test
def a_node_without_a_majority_says_what_fails_and_what_works(folder):
    with Cluster(folder, 3) as cluster:
        node = cluster[1]
        elect(cluster)
        wait_until(lambda: node.cluster_status()["unavailable"] == [], "everything works", 30)
        cluster[2].kill()
        cluster[3].kill()
        wait_until(lambda: "1 of 3 voters" in node.cluster_status()["why_no_leader"], "why", 30)
        expect_equal(ask(node, "GET", "/cluster").json()["unavailable"], NO_LEADER)
        text = status_text(node)
        for words in ("Failing:   numbered produces", "XADD", "1 of 3", "Working:   plain"):
            expect(words in text, f"the status lacks {words!r}", text)
        expect("retire ACTOR --force" in text, "no remedy for a lost majority", text)
        seen = scrape(node)
        services = ["plain_produce", *NO_LEADER]
        expect_equal([seen[f'weir_unavailable{{service="{s}"}}'] for s in services], [0, 1, 1])
        node.produce("/plain", "x")
        for words in (("produce", "-d", "x", "--key", "k"), ("consume", "--linearizable")):
            expect(node.weir(*words, "-n", "/numbered", status=None).status != 0, "works", words)
        cluster[2].start()
        wait_until(lambda: node.cluster_status()["unavailable"] == [], "everything works", 30)


def lag_of(node, name="s"):
    [row] = node.weir("subscriptions", "show", name, "--output", "json").json_lines()
    return row["lag_events"]


def redis_lag(node):
    with Resp(node.port) as client:
        [group] = client.call("XINFO", "GROUPS", "stream")
        return dict(zip(group[::2], group[1::2]))[b"lag"]


@test
def a_node_that_is_cut_off_shows_an_unknown_lag_instead_of_none(folder):
    with Cluster(folder, 3) as cluster:
        node, series = cluster[1], 'weir_subscription_lag_{}{{subscription="{}"}}'.format
        elect(cluster)
        node.produce("/early", "x")
        node.weir("subscriptions", "create", "s", "-n", "/late")
        node.weir("subscriptions", "create", "behind", "-n", "/early")
        with Resp(node.port) as client:
            expect_equal(client.call("XGROUP", "CREATE", "stream", "g", "$", "MKSTREAM"), "OK")
        cluster.wait_equal()
        wait_until(lambda: (lag_of(node), redis_lag(node)) == (0, 0), "no lag", 30)

        cluster.proxy.part([1], [2, 3])
        cluster[2].produce("/late", "x")
        wait_until(lambda: lag_of(node) is None, "an unknown lag", 30)
        expect_equal(ask(node, "GET", "/subscriptions/s").json()["lag_events"], None, "over HTTP")
        expect("lag          unknown" in node.weir("subscriptions", "show", "s").stdout, "show")
        rows = [line.split() for line in node.weir("subscriptions", "list").lines]
        listed = {row[-1]: row[0] for row in rows}
        expect_equal((listed["s"], listed["behind"]), ("unknown", "1"), "lags in the list")
        expect_equal(redis_lag(node), None, "the lag in XINFO GROUPS")
        seen = wait_for(node, {series("exact", "s"): 0, series("events", "behind"): 1})
        expect(not {series("events", "s"), series("seconds", "s")} & set(seen), "has a sample")

        cluster.proxy.heal()
        wait_until(lambda: (lag_of(node), redis_lag(node)) == (1, 0), "known lags", 30)


@slow_test
def the_console_shows_the_alarms_of_others_and_what_fails(folder):
    with Cluster(folder, 3) as cluster, Browser(folder) as browser:
        elect(cluster)
        cluster[1].weir("subscriptions", "create", "s", "-n", "/late")
        browser.open(f"http://127.0.0.1:{cluster[1].port}/")
        browser.wait_for("h1", "Healthy")
        restart_with(cluster[3], FULL)
        browser.wait_for("h1", "1 alarm")
        browser.wait_for(".alarms li", "Node 3")
        browser.wait_for(".alarms code", "disk_full")
        browser.show_view("Cluster")
        browser.wait_for("td .badge", "disk_full")
        cluster[2].kill()
        cluster[3].kill()
        wait_until(lambda: browser.texts("td .badge").count("unknown") == 2, "unknown health", 30)
        browser.show_view("Overview")
        browser.wait_for("h1", "No leader")
        browser.wait_for(".health", "MQTT and local keys work")
        browser.wait_for(".health", "XADD")
        browser.wait_for(".health", "reaches 1 of 3 voters")
        expect_equal(browser.texts(".alarms code").count("disk_full"), 0, "stale alarms")
        browser.show_view("Subscriptions")
        # Only if this node was the coordinator does it know that there was no worker.
        wait_until(lambda: browser.texts("td .badge") in (["away"], ["unknown"]), "the state", 30)
        wait_until(lambda: browser.texts("td")[2:3] == ["\u2013"], "the lag is unknown", 30)
        expect_equal(browser.errors, [], "exceptions and violations of the security policy")


if __name__ == "__main__":
    main()
