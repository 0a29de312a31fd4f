#!/usr/bin/env python3
"""Redis clients whose consecutive commands reach different nodes, or a node that lags."""

import os
import subprocess

from harness.cluster import Cluster
from harness.redis_cluster import leader_and_followers
from harness.resp_client import Error, Resp
from harness.weir_test import Failure, deadline_in, expect, expect_equal, main, test, wait_until

LINEARIZABLE = {"WEIR_REDIS_READS": "linearizable"}

# Syncs hang while the file $STALLED exists.
STALLING_SYNC = r"""
#include <stdlib.h>
#include <unistd.h>

int fdatasync(int fd)
{
    while (access(getenv("STALLED"), F_OK) == 0) {
        usleep(10000);
    }
    return 0;
}
"""


def ask(node, *words):
    """A slow machine can cause an election, and TRYAGAIN is never a stale answer."""

    def reply():
        with Resp(node.port) as client:
            value = client.call(*words)
        return None if str(value).startswith("TRYAGAIN ") else [value]

    return wait_until(reply, f"an answer to {words}", 60)[0]


def add(node, key):
    def entry_id():
        reply = ask(node, "XADD", key, "*", "n", 1)
        return isinstance(reply, bytes) and reply

    return wait_until(entry_id, "a write", 60)


def delay_links_to(cluster, node, seconds):
    for other in cluster.nodes.keys() - {node.number}:
        cluster.proxy.rule(other, node.number, delay=seconds)


def expect_after_each(cluster, cases):
    """Each case writes at the leader, and at once asks a node whose links are slow. @ is its key.

    An overloaded machine can end these links, and a node without them answers from its own log.
    So a case gets three attempts, each with a new key."""
    leader, lagging, _ = leader_and_followers(cluster)
    delay_links_to(cluster, lagging, 0.15)
    for number, (write, read, is_right) in enumerate(cases):
        for attempt in range(3):
            key = f"k{number}.{attempt}"
            for command in write.replace("@", key).split("; "):
                ask(leader, *command.split())
            reply = ask(lagging, *read.replace("@", key).split())
            if is_right(reply):
                break
        expect(is_right(reply), f"{read} after {write}", reply)


def expect_in_a_new_cluster(folder, is_right):
    """There are three attempts, for the same reason."""
    for attempt in range(3):
        with Cluster(os.path.join(folder, str(attempt)), 3) as cluster:
            if is_right(cluster):
                return
    raise Failure("the answer is stale")


def equals(value):
    return lambda reply: reply == value


def fails_with(prefix):
    return lambda reply: isinstance(reply, Error) and reply.startswith(prefix)


def has_length(length):
    return lambda reply: isinstance(reply, list) and len(reply) == length


ADD = "XADD @ * n 1"
CREATE = "XGROUP CREATE @ g 0 MKSTREAM"


@test
def a_lagging_node_knows_which_keys_exist(folder):
    with Cluster(folder, 3) as cluster:
        cases = [
            (ADD, "EXISTS @", equals(1)),
            (ADD, "TYPE @", equals("stream")),
            (ADD, "KEYS @", has_length(1)),
            (ADD, "SCAN 0 MATCH @", lambda reply: len(reply[1]) == 1),
            (ADD, "XINFO STREAM @", has_length(20)),
            (ADD, "XINFO GROUPS @", equals([])),
            (ADD, "XINFO CONSUMERS @ g", fails_with("NOGROUP")),
            (ADD, "XGROUP DESTROY @ g", equals(0)),
            (ADD, "XGROUP SETID @ g 0", fails_with("NOGROUP")),
            (ADD, "DEL @", equals(1)),
            (f"{CREATE}; {ADD}; DEL @", "EXISTS @", equals(0)),
        ]
        expect_after_each(cluster, cases)


@test
def a_lagging_node_knows_the_first_key_of_a_cluster(folder):
    def exists(cluster):
        cluster.wait_equal()
        expect_equal(ask(cluster[3], "EXISTS", "a"), 0)
        delay_links_to(cluster, cluster[3], 0.15)
        add(cluster[1], "a")
        return ask(cluster[3], "EXISTS", "a")

    expect_in_a_new_cluster(folder, exists)


@test
def a_read_does_not_make_two_members_choose_voters(folder):
    with Cluster(folder, 2) as cluster:
        expect_equal(ask(cluster[2], "EXISTS", "a"), 0)
        expect_equal(cluster[2].cluster_status()["voters"], [], "voters")


@test
def a_lagging_node_knows_which_groups_exist(folder):
    with Cluster(folder, 3) as cluster:
        cases = [
            (CREATE, "XINFO GROUPS @", has_length(1)),
            (CREATE, CREATE, fails_with("BUSYGROUP")),
            (CREATE, "XGROUP DESTROY @ g", equals(1)),
            (CREATE, "XADD @ NOMKSTREAM * n 1", lambda reply: isinstance(reply, bytes)),
            (CREATE, "DEL @", equals(1)),
            (CREATE, "XPENDING @ g", has_length(4)),
            (f"{CREATE}; XGROUP DESTROY @ g", CREATE, equals("OK")),
            (f"{CREATE}; DEL @", "XREADGROUP GROUP g w STREAMS @ >", fails_with("NOGROUP")),
            (f"{CREATE}; {ADD}; XGROUP SETID @ g $", "XREADGROUP GROUP g w STREAMS @ >",
             equals(None)),
        ]
        expect_after_each(cluster, cases)


@test
def with_the_setting_every_read_is_linearizable(folder):
    with Cluster(folder, 3, env=LINEARIZABLE) as cluster:
        cases = [
            (ADD, "XLEN @", equals(1)),
            (ADD, "XRANGE @ - +", has_length(1)),
            (ADD, "XREVRANGE @ + -", has_length(1)),
            (ADD, "XREAD STREAMS @ 0", has_length(1)),
            (f"{CREATE}; {ADD}", "XREADGROUP GROUP g w STREAMS @ >", has_length(1)),
            (ADD, "last-event-number @", lambda reply: 0 in reply),
        ]
        expect_after_each(cluster, cases)
        cluster.proxy.part([1], [2, 3])
        with Resp(cluster[1].port) as client:
            reply = client.call("XLEN", "k0.0")
            expect(fails_with("TRYAGAIN ")(reply), "a read without a majority", reply)
            expect_equal(client.call("PING"), "PONG")


@test
def a_read_in_a_transaction_sees_the_writes_before_exec(folder):
    with Cluster(folder, 3, env=LINEARIZABLE) as cluster:
        leader, lagging, _ = leader_and_followers(cluster)
        delay_links_to(cluster, lagging, 0.15)
        with Resp(lagging.port) as client:
            client.pipeline([("XLEN", "a"), ("MULTI",), ("XLEN", "a")])
            add(leader, "a")
            (reply,) = client.call("EXEC")
            expect(reply != 0, "the read is stale", reply)


@test
def a_node_without_a_majority_answers_from_its_own_log(folder):
    with Cluster(folder, 3) as cluster:
        leader, follower, third = leader_and_followers(cluster)
        expect_equal(ask(leader, "XGROUP", "CREATE", "a", "g", 0, "MKSTREAM"), "OK")
        cluster.wait_equal()
        leader.freeze()
        third.freeze()
        expect_equal(ask(follower, "EXISTS", "a", "b"), 1)
        with Resp(follower.port) as client:
            # If each waited for a leader, these would take over 20 minutes.
            expect_equal({client.call("TYPE", "b") for _ in range(500)}, {"none"})
            expect_equal(client.call("XGROUP", "DESTROY", "a", "g"), 1)


@test
def a_member_that_stores_nothing_does_not_hold_up_groups(folder):
    with Cluster(folder, 3) as cluster:
        leader, full, _ = leader_and_followers(cluster)
        full.env = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # more than any disk has
        full.restart()
        wait_until(lambda: full.cluster_status()["leader"], "the full node follows", 60)
        deadline = deadline_in(120)
        for group in range(100):  # 200 s, if each waited for the full node
            expect_equal(ask(leader, "XGROUP", "CREATE", "a", group, 0, "MKSTREAM"), "OK")
            expect(deadline_in(0) < deadline, "the groups are held up")
        add(leader, "b")
        with Resp(full.port) as client:
            expect_equal(client.call("XLEN", "b"), 0, "a polling read does not wait")
            is_refusal = fails_with("TRYAGAIN ")
            wait_until(lambda: is_refusal(client.call("EXISTS", "b")), "it refuses to guess", 60)


@test
def a_full_node_does_not_deny_a_group_that_it_cannot_store(folder):
    with Cluster(folder, 3) as cluster:
        leader, full, _ = leader_and_followers(cluster)
        cluster.wait_equal()
        full.env = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}
        full.restart()
        wait_until(lambda: full.cluster_status()["leader"], "the full node follows", 60)
        expect_equal(ask(leader, "XGROUP", "CREATE", "a", "g", 0, "MKSTREAM"), "OK")
        with Resp(full.port) as client:

            def names_the_disk(*words):
                reply = client.call(*words)
                return fails_with("TRYAGAIN ")(reply) and "the disk is full" in reply

            wait_until(lambda: names_the_disk("XINFO", "GROUPS", "a"), "a refusal", 30)
            add(leader, "b")
            wait_until(lambda: names_the_disk("EXISTS", "b"), "a refusal of the barrier", 30)


@test
def a_node_that_returns_knows_the_groups_that_it_has_missed(folder):
    def exists(cluster):
        leader, away, third = leader_and_followers(cluster)
        cluster.proxy.part([away.number], [leader.number, third.number])
        wait_until(lambda: not away.cluster_status()["leader"], "the node is cut off", 60)
        expect_equal(ask(third, "XGROUP", "CREATE", "a", "g", 0, "MKSTREAM"), "OK")
        cluster.proxy.rule(third.number, away.number, stopped=True)
        cluster.proxy.rule(leader.number, away.number, delay=0.15)
        cluster.proxy.rejoin()
        wait_until(lambda: away.cluster_status()["leader"], "the node is back", 60)
        return ask(away, "EXISTS", "a")

    expect_in_a_new_cluster(folder, exists)


@test
def a_node_without_a_link_to_the_creator_catches_up_before_it_answers_nogroup(folder):
    def finds_all_groups(cluster):
        leader, asked, creator = leader_and_followers(cluster)
        cluster.proxy.part([asked.number], [creator.number])
        # A node tries an unknown group for half a second anyway.
        cluster.proxy.rule(leader.number, asked.number, delay=0.6)

        def finds(group):
            expect_equal(ask(creator, "XGROUP", "CREATE", "a", group, 0, "MKSTREAM"), "OK")
            return ask(asked, "XREADGROUP", "GROUP", group, "w", "STREAMS", "a", ">") is None

        # The events of the creator must first take the way through the leader.
        creator.produce("/plain", "x")
        wait_until(lambda: asked.events("-n", "/plain"), "the other way", 60)
        return all(map(finds, range(6)))  # the asked node coordinates about half of them

    expect_in_a_new_cluster(folder, finds_all_groups)


@test
def a_missing_group_is_reported_once_in_a_pipeline_and_a_transaction(folder):
    commands = [
        "XREADGROUP GROUP g w BLOCK 0 NOACK STREAMS a >",
        "XREADGROUP GROUP g w NOACK STREAMS a b > 0",
        "XPENDING a g",
        "XCLAIM a g w 0 1-1 1-2",
        "XAUTOCLAIM a g w 0 0",
    ]
    pipeline = [command.split() for command in commands]
    with Cluster(folder, 3) as cluster:
        _, follower, _ = leader_and_followers(cluster)
        with Resp(follower.port) as client:

            def are_all_missing():
                replies = client.pipeline([*pipeline, ["MULTI"], pipeline[0], ["EXEC"], ["PING"]])
                expect_equal(replies[-1], "PONG")
                return all(map(fails_with("NOGROUP "), replies[: len(pipeline)] + replies[-2]))

            wait_until(are_all_missing, "NOGROUP for each command", 60)


@test
def a_connection_never_reads_past_its_own_write(folder):
    library, stalled = os.path.join(folder, "stall.so"), os.path.join(folder, "stalled")
    command = ["cc", "-shared", "-fPIC", "-w", "-xc", "-", "-o", library]
    subprocess.run(command, input=STALLING_SYNC, text=True, timeout=60, check=True)
    with Cluster(folder, 3) as cluster:
        _, slow, _ = leader_and_followers(cluster)
        slow.env = {"LD_PRELOAD": library, "STALLED": stalled}
        slow.restart()
        add(slow, "b")
        with Resp(slow.port) as client:
            with open(stalled, "w", encoding="utf-8"):
                write = ("XADD", "a", "*", "n", 1)
                wait_until(lambda: isinstance(client.call(*write), bytes), "a write", 60)
            reply = client.call("XLEN", "a")
            expect(fails_with("TRYAGAIN ")(reply), "a read that lacks the write", reply)
            os.unlink(stalled)
            wait_until(lambda: isinstance(client.call("XLEN", "a"), int), "a read", 60)
            expect(client.call("XLEN", "a") > 0, "the entry is missing")


if __name__ == "__main__":
    main()
