#!/usr/bin/env python3
"""Damaged tables of the log: a node goes on, starts again, and serves all that is whole."""

import os
import random
import re
import shutil

from harness.cluster import Cluster
from harness.data_files import files, flip
from harness.weir_test import Failure, Server, expect, expect_equal, main, run_weir, test
from harness.weir_test import wait_until


def lines(count, size, seed):
    """Lines that cannot be made smaller, so that tables grow as large as what is in them."""
    source = random.Random(seed)
    return [source.randbytes(size // 2).hex() for _ in range(count)]


def largest_table(server):
    return max(files(server.folder, "log", ".sst"), key=os.path.getsize)


def damaged_files(server):
    return [alarm for alarm in server.status()["alarms"] if ".sst is damaged" in alarm]


def to_give_up(server):
    return re.search(r"weir cluster lost (\d+) (\d+\.\.\d+)", str(server.status()["alarms"]))


def produce(server, namespace, seed):
    """Produces 1000 events; returns what they hold by their ids."""
    data = lines(1000, 2000, seed)
    ids = server.produce_lines(namespace, data)
    expect_equal(len(ids), len(data), "events produced")
    return dict(zip(ids, data))


def unreadable(server, events):
    """The ids of events that cannot be read; what can be is what was produced."""
    gone = set()
    for event in events:
        result = server.weir("get", "--output", "json", event, status=None)
        if result.status == 0:
            expect_equal(result.json_lines()[0]["data"], events[event], "an event's data")
        else:
            expect(" is damaged or missing" in result.stderr, "the reason", result)
            gone.add(event)
    return gone


@test
def a_start_that_a_damaged_table_stops_names_it_and_the_remedy(folder):
    """Chunks can be missing; the heads of the strands and the newest arrivals cannot."""
    whole = Server(folder)
    produce(whole, "/n", 0)
    whole.restart()  # what the last run wrote is in tables then
    whole.stop()
    tables = [os.path.basename(path) for path in files(whole.folder, "log", ".sst")]
    refusals = 0
    for number, table in enumerate(tables * 2):
        server = Server(os.path.join(folder, str(number)), start=False)
        shutil.copytree(whole.data, server.data)
        path = os.path.join(server.data, "log", table)
        if number < len(tables):
            flip(path, 20.5 / os.path.getsize(path))  # in the first block
        else:
            os.unlink(path)
        try:
            server.start()
            server.stop()
        except Failure:
            expect_equal(server.process.wait(), 1, "exit status")
            last = server.process.stderr.text().strip().splitlines()[-1]
            expect(f"{path} is damaged" in last and "restore" in last, "no remedy", last)
            refusals += 1
    expect(0 < refusals < 2 * len(tables), f"{refusals} refusals")


@test
def a_node_alone_goes_on_beside_a_damaged_table(folder):
    server = Server(folder)
    events = produce(server, "/old", 0)
    server.stop()
    flip(largest_table(server), 0.5)
    server.start()
    lost = unreadable(server, events)
    expect(0 < len(lost) <= 2 * 64, f"{len(lost)} events cannot be read")
    for turn in range(1, 6):
        new = produce(server, "/new", turn)
        events.update(list(new.items())[::50])
        server.stop() if turn % 2 else server.kill()
        server.start()
        some = {event: events[event] for event in list(events)[turn::10]}
        expect_equal(unreadable(server, some), lost & set(some), "events that cannot be read")
    unreadable(server, {event: events[event] for event in lost})
    expect(damaged_files(server), "no file is named")
    server.stop()


@test
def a_damaged_table_of_what_leads_to_events_stops_no_start_after_a_crash(folder):
    whole = Server(folder)
    events = produce(whole, "/n", 0)
    whole.stop()
    named = 0
    for number, table in enumerate(files(folder, "log", ".sst")):
        server = Server(os.path.join(folder, str(number)), start=False)
        shutil.copytree(whole.data, server.data)
        path = os.path.join(server.data, "log", os.path.basename(table))
        os.truncate(path, 190)
        try:
            server.start()
        except Failure:
            continue  # the node cannot do without it: then nothing was accepted
        new = []
        for turn in range(3):
            new += server.produce("/new", str(turn))
            server.kill()
            server.start()
        result = server.weir("consume", "--no-reconnect", status=1)
        named += f"{path} is damaged: restore" in result.stderr
        server.stop()
        shutil.copy(table, path)
        server.start()
        expect_equal([event["id"] for event in server.events()], [*events, *new], "all events")
        server.stop()
    expect(named > 0, "no table of strands was damaged")


@test
def events_that_cannot_be_given_up_have_an_alarm_that_says_what_to_do(folder):
    """Beside the chunks, a table that leads to them is damaged."""
    whole = Server(folder)
    produce(whole, "/n", 0)
    whole.stop()
    chunks = largest_table(whole)
    stuck = 0
    for number, table in enumerate(sorted({*files(folder, "log", ".sst")} - {chunks})):
        server = Server(os.path.join(folder, str(number)), start=False)
        shutil.copytree(whole.data, server.data)
        flip(os.path.join(server.data, "log", os.path.basename(chunks)), 0.5)
        server.start()
        server.weir("consume", "--no-reconnect", status=1)
        lost = wait_until(lambda: to_give_up(server), "a range to give up")
        server.stop()
        os.truncate(os.path.join(server.data, "log", os.path.basename(table)), 190)
        try:
            server.start()
        except Failure:
            continue  # the node cannot do without it
        server.weir("consume", "--no-reconnect", status=None)
        if damaged_files(server):
            server.weir("cluster", "lost", *lost.groups(), "--yes", status=1)
            text = "cannot be given up: replace"
            wait_until(lambda: text in str(server.status()["alarms"]), "an alarm that says it")
            stuck += 1
        server.stop()
    expect(stuck > 0, "no table that leads to events was damaged")


@test
def a_table_that_was_repaired_and_is_merged_later_ends_nothing(folder):
    with Cluster(folder, 3) as cluster:
        for number in (1, 2, 3):
            cluster[number].produce_lines(f"/n/{number}", lines(3000, 3000, number))
        cluster.wait_equal()
        third = cluster[3]
        third.stop()
        table = largest_table(third)
        flip(table, 0.5)
        third.start()
        third.weir("consume", "--output", "json", status=None)
        wait_until(lambda: third.cluster_status()["repaired_chunks"] > 0, "a repair")
        for turn in range(4):
            cluster.wait_ready()
            for number in (1, 2, 3):
                cluster[number].produce_lines(f"/m/{number}", lines(1000, 3000, 10 * turn + number))
            cluster.wait_equal()
            third.restart()
        cluster.wait_equal()
        expect_equal(len(cluster.check_same_events()), 21000, "events")
        wait_until(lambda: not os.path.exists(table), "the damaged table to go", 60)
        expect_equal(damaged_files(third), [], "damaged files")
        cluster[1].produce_lines("/o", lines(3000, 3000, 99))
        for _ in range(3):
            third.restart()
            cluster.wait_ready()
            third.produce_lines("/o", lines(1000, 3000, 99))
        cluster.wait_equal()
        expect_equal(len(cluster.check_same_events()), 27000, "events")
        expect_equal(damaged_files(third), [], "damaged files")


@test
def a_node_with_a_repaired_table_starts_after_it_has_stored_events_again(folder: str) -> None:
    """The damaged table holds older chunks than the cut, or newer ones."""
    for is_damage_newer in (False, True):
        with Cluster(os.path.join(folder, str(is_damage_newer)), 3) as cluster:
            first, holder, retired = cluster[1], cluster[2], cluster[3]
            if not is_damage_newer:
                produce(retired, "/large", 0)
            retired.produce("/a", "common")
            cluster.wait_equal()
            first.stop()
            retired.produce("/a", "alone")
            if is_damage_newer:
                produce(retired, "/large", 0)
            wait_until(lambda: holder.cursor() == retired.cursor(), "node 2 has the events")
            holder.stop()
            flip(largest_table(holder), 0.5)
            holder.start()
            holder.weir("consume", "--output", "json", status=None)
            wait_until(lambda: holder.cluster_status()["repaired_chunks"] > 0, "a repair")
            wait_until(lambda: holder.weir("consume", status=None).status == 0, "all repairs")
            retired.kill()
            holder.stop()
            first.start_with(options=["--start-wait=500ms"])
            wait_until(first.may_produce, "node 1 produces alone")
            first.weir("cluster", "retire", "3", "--force", "--yes", seconds=30)
            holder.start()
            wait_until(lambda: holder.has_alarm("stored_again"), "the events are stored again", 30)
            holder.restart()
            cluster.wait_equal()
            expect_equal(len(cluster.check_same_events()), 1002, "events")


@test
def a_producer_gets_its_epoch_beside_a_node_that_awaits_a_repair(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        damaged, other = cluster[3], cluster[1]
        producer = ("produce", "-n", "/n", "--producer", "p", "--lines", "-", "--quiet")
        other.weir(*producer, stdin="\n".join(lines(1000, 2000, 0)), seconds=60)
        cluster.wait_equal()
        damaged.stop()
        flip(largest_table(damaged), 0.5)
        shutil.rmtree(os.path.join(damaged.data, "index"))
        damaged.env = {"WEIR_DISK_RESERVE_MB": str(1 << 30)}  # a full node cannot repair
        damaged.start()
        wait_until(lambda: "damaged" in str(damaged.alarms()), "the node finds the damage")
        addresses = f"127.0.0.1:{damaged.port},127.0.0.1:{other.port}"
        run_weir("--host", addresses, *producer, stdin="next\n", seconds=60)
        waiting = damaged.weir_start("produce", "-n", "/m", "--producer", "p", "-d", "x")
        waiting.stderr.wait_line(".*trying again", 30)
        damaged.env = {}
        damaged.restart()
        expect_equal(waiting.wait(60), 0, "the exit status after the repair")


if __name__ == "__main__":
    main()
