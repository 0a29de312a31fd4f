#!/usr/bin/env python3
"""Subscribers end with the newest retained value, and no older one comes back."""

from devices import meet, payloads, pending, retained, stored
from harness.cluster import Cluster, Member
from harness.metrics import scrape
from harness.mqtt import Mqtt, persistent
from harness.weir_test import Server, expect_equal, main, test, wait_until

PARTIAL = 9
WITHOUT_RETAINED = 2 << 4


def retain(node: Server, *values: str, topic: str = "lamp") -> None:
    with Mqtt(node.port) as client:
        for value in values:
            client.publish(topic, value, retain=True)


def remove_by_policy(node: Server) -> None:
    node.weir("retention", "set", "/lamp", "--age", "1s", "--yes")
    wait_until(lambda: not stored(node, "/lamp"), "the policy removes the messages", 30)


def remove_newest(node: Server, status: int) -> None:
    node.weir("rm", node.events("-n", "/lamp")[-1]["id"], "--yes", status=status, seconds=60)


def expect_next(client: Mqtt, *values: str) -> None:
    expect_equal([client.receive().payload.decode() for _ in values], list(values))
    expect_equal(pending(client), [], "the further messages")


def outrun(node: Server, other: Server) -> None:
    """Waits until the node's new events have higher ids than all of the other's."""

    def last_counter(member: Server) -> int:
        member.produce("/clock", "x")
        return int(member.events("-n", "/clock")[-1]["id"].split(".")[0])

    counter = last_counter(other)
    wait_until(lambda: last_counter(node) > counter, "the ids follow the time", 30)


def hide_values_at_holder(cluster: Cluster, *topics: str) -> tuple[Member, Member]:
    """Only node 2 gets the value "old" from node 3, and is stopped when node 1 retires that."""
    first, holder, lost = cluster.running()
    first.stop()
    for topic in topics:
        retain(lost, "old", topic=topic)
    meet(holder, lost)
    holder.stop()
    lost.stop()
    wait_until(first.start().may_produce, "node 1 produces alone", 60)
    first.weir("cluster", "retire", "3", "--force", "--yes", seconds=60)
    return first, holder


@test
def a_session_gets_the_value_whose_message_has_gone_while_it_was_offline(folder: str) -> None:
    server = Server(folder)
    token = server.weir("access", "add", "t", "--read", "/lamp", "--read", "/end").stdout.strip()
    with persistent(server.port, "panel", password=token) as panel:
        panel.subscribe("lamp", "end")
        retain(server, "old")
        expect_equal(panel.receive().payload, b"old")
        panel.disconnect()
    retain(server, "between", "new")
    remove_by_policy(server)
    with persistent(server.port, "panel", password=token) as panel:
        expect_equal(panel.receive().payload, b"new")
        server.produce("/end", "x")
        expect_equal(panel.receive_before("end"), [])


@test
def a_subscriber_gets_the_value_whose_message_has_gone_during_a_cut(folder: str) -> None:
    with Cluster(folder, 2) as cluster, Mqtt(cluster[1].port) as panel:
        panel.subscribe("lamp/#")
        for value in ("on", ""):
            cluster.proxy.part([1], [2])
            retain(cluster[2], value)
            remove_by_policy(cluster[2])
            cluster.proxy.heal()
            expect_next(panel, value)


@test
def a_late_message_is_corrected_also_for_a_filter_that_asked_for_no_values(folder: str) -> None:
    with Cluster(folder, 2) as cluster, Mqtt(cluster[1].port) as panel:
        cluster.proxy.part([1], [2])
        retain(cluster[2], "old")
        outrun(cluster[1], cluster[2])
        retain(cluster[1], "new")
        panel.subscribe("lamp", options=WITHOUT_RETAINED)
        cluster.proxy.heal()
        expect_next(panel, "old", "new")


@test
def a_replaced_value_is_neither_repeated_nor_counted_as_missed(folder: str) -> None:
    server = Server(folder)
    with persistent(server.port, "panel") as panel:
        panel.subscribe("#")
        panel.disconnect()
    retain(server, "a", "b")
    retain(server, "c", "d", topic="fan")
    wait_until(lambda: stored(server, "/$weir/retained/*") == ["b", "d"], "two values are left")
    with persistent(server.port, "panel") as panel:
        expect_next(panel, "a", "b", "c", "d")
    expect_equal(scrape(server)["weir_mqtt_missed_total"], 0)


@test
def a_member_that_was_away_brings_back_only_a_value_newer_than_the_removed_one(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        node, away = cluster.running()
        for values, expected in ((), {}), (("newer",), {"lamp": "newer"}):
            cluster.proxy.part([1], [2])
            retain(away, "old")
            outrun(node, away)
            retain(node, "removed")
            remove_newest(node, PARTIAL)
            outrun(away, node)
            retain(away, *values)
            cluster.proxy.heal()
            meet(node, away)
            expect_equal([retained(node, "lamp"), retained(away, "lamp")], [expected] * 2)


@test
def nothing_waits_for_the_older_values_of_a_member_that_never_returns(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        node, lost = cluster.running()
        lost.stop()
        retain(node, "removed")
        remove_newest(node, PARTIAL)
        node.weir("cluster", "retire", "2", "--force", "--yes", seconds=60)
        node.restart()
        wait_until(node.may_produce, "the node produces alone", 60)
        retain(node, "new")
        expect_equal(retained(node, "lamp"), {"lamp": "new"})
        node.weir("rm", "--namespace", "/lamp", "--now", "--yes", seconds=60)
        expect_equal(retained(node, "lamp"), {})


@test
def a_message_that_is_stored_again_leaves_subscribers_with_the_newer_value(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first, holder = hide_values_at_holder(cluster, "lamp", "cleared", "rescued")
        retain(first, "new")
        retain(first, "", topic="cleared")
        with Mqtt(first.port) as panel:
            panel.subscribe("lamp", "cleared", "rescued")
            expect_equal(payloads(pending(panel)), ["new"])
            holder.start()
            wait_until(lambda: stored(first, "/rescued"), "the messages are stored again", 60)
            shown = {m.topic: m.payload for m in (panel.receive() for _ in range(5))}
            expect_equal(shown, {"lamp": b"new", "cleared": b"", "rescued": b"old"})
            expect_equal(pending(panel), [], "the further messages")
        expect_equal(retained(first, "+"), {"lamp": "new", "rescued": "old"})


@test
def no_value_older_than_a_removed_one_is_stored_again(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first, holder = hide_values_at_holder(cluster, "lamp", "rescued")
        retain(first, "removed")
        remove_newest(first, PARTIAL)
        holder.start()
        wait_until(lambda: stored(first, "/rescued"), "the messages are stored again", 60)
        expect_equal(retained(first, "+"), {"rescued": "old"})


if __name__ == "__main__":
    main()
