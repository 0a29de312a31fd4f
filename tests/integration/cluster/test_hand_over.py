#!/usr/bin/env python3
"""What readers are told when the node that serves them is gone, or was not alone."""

import os
import signal
import subprocess

from harness.cluster import Cluster
from harness.weir_test import CLI, Output, expect, expect_equal, main, test, wait_until

COUNT = 1000


def hand_over(cluster, after):
    """Consumes from the first node, which is killed in the middle of it, while the second has
    nothing of it; calls `after` once the consumer waits. Returns its exit status and outputs, and
    what it was to print."""
    cluster.proxy.part([1], [2])
    lines = ["x" * 1000 + str(i) for i in range(COUNT)]
    cluster[1].produce_lines("/big", lines)
    hosts = ",".join(f"127.0.0.1:{cluster[number].port}" for number in (1, 2))
    words = ("-H", hosts, "consume", "-n", "/big", "-b", "100", "--output", "raw")
    with subprocess.Popen(
        [CLI, *words, "--after", cluster[1].cursor(), "-l", str(COUNT)],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
    ) as consumer:
        try:
            stderr = Output(consumer.stderr)
            first = os.read(consumer.stdout.fileno(), 1000)  # no more: so it is in the middle
            cluster[1].kill()
            stdout = Output(consumer.stdout)
            stderr.wait_line("waiting for the missing events")
            after()
            status = consumer.wait(60)
            stdout.thread.join(10)
            stderr.thread.join(10)
        finally:
            consumer.kill()
    return status, (first.decode() + stdout.text()).splitlines(), stderr.text(), lines


@test
def consume_ends_where_the_first_node_did(folder):
    """Also when the second does not hold that yet."""
    with Cluster(folder, 2) as cluster:

        def start_again():
            cluster.proxy.heal()
            cluster[1].start()

        status, printed, _, lines = hand_over(cluster, start_again)
        expect_equal(status, 0, "exit status")
        expect_equal(printed, lines, "what it printed")


@test
def consume_ends_with_an_error_if_nobody_has_the_rest(folder):
    with Cluster(folder, 2) as cluster:
        status, printed, text, lines = hand_over(cluster, lambda: None)
        expect_equal(status, 7, "exit status")
        expect("has the rest" in text, "the reason", text)
        expect_equal(printed, lines[: len(printed)], "what it printed")


@test
def a_consumer_is_told_when_another_subscription_of_the_name_was_first(folder):
    with Cluster(folder, 2) as cluster:
        cluster.proxy.part([1], [2])
        cluster[2].weir("subscriptions", "create", "s", "-n", "/other")
        cluster[1].produce_lines("/mine", [str(i) for i in range(100)])  # so its ids are higher
        consumers = [
            cluster[1].weir_start("consume", "--subscription", "s", "-n", "/mine"),
            cluster[1].weir_start("exec", "--subscription", "s", "-n", "/mine", "--", "cat"),
        ]

        def both_are_attached():
            shown = cluster[1].weir("subscriptions", "show", "s", status=None)
            return "consumers    2" in shown.stdout

        wait_until(both_are_attached, "both consumers")
        cluster.proxy.heal()
        for consumer in consumers:
            consumer.stderr.wait_line('another subscription "s" was created earlier', 30)
        # A reset is none.
        cluster[2].weir("subscriptions", "reset", "s", "--from", "end")
        cluster[2].produce("/other", "x")
        wait_until(lambda: any(c.stdout.data for c in consumers), "the event of the other one")
        for consumer in consumers:
            consumer.signal(signal.SIGTERM)
            consumer.wait()
            expect_equal(consumer.stderr.text().count("was created earlier"), 1, "how often")


if __name__ == "__main__":
    main()
