#!/usr/bin/env python3
"""Runs each recipe of docs/recipes.md from the page, and then the failures that it must survive.

systemd does not run: the tests run the commands of its units.
"""

import json
import os
import re
import shlex
import shutil
from collections import Counter
from pathlib import Path

from harness.alerts import expect_alerts_later, watched_node
from harness.cluster import Cluster
from harness.pages import Section, read_page
from harness.redis_cluster import leader_and_followers
from harness.weir_test import READY, ROOT, SERVER, Process, Server
from harness.weir_test import expect, expect_equal, free_port, main, run_weir, slow_test, test
from harness.weir_test import wait_until

PAGE = "recipes.md"
CLIENTS = os.path.join(ROOT, "clients")


def recipe(heading, folder, server, env=None, other_ports=None):
    """The section, with a shell that has the scripts, which can import both packages."""
    for script in Path(ROOT, "examples", "recipes").iterdir():
        text = script.read_text("utf-8").replace(":3000", f":{server.port}")
        Path(shutil.copy(script, folder)).write_text(text, "utf-8")
    os.mkdir(os.path.join(folder, "node_modules"))
    os.symlink(os.path.join(CLIENTS, "js"), os.path.join(folder, "node_modules", "weir-client"))
    python = {"PYTHONPATH": os.path.join(CLIENTS, "python"), "PYTHONDONTWRITEBYTECODE": "1"}
    ports = {3000: server.port, **(other_ports or {})}
    return Section(PAGE, heading, folder, ports, {**python, **(env or {})})


def data_of(server, namespace):
    return [event["data"] for event in server.events("-n", namespace)]


def unit_text(name):
    with open(os.path.join(ROOT, "deploy", "systemd", name), encoding="utf-8") as file:
        text = re.sub(r"(?m)^Requires=weir-.*\n", "", file.read())  # that unit is not installed
    scripts = os.path.join(ROOT, "deploy", "systemd")
    return text.replace("/usr/bin/weir-server", SERVER).replace("/usr/share/weir", scripts)


@test
def every_recipe_has_a_test(_):
    with open(__file__, encoding="utf-8") as file:
        tested = re.findall(r'with recipe\("(.*?)"', file.read())
    expect_equal(set(re.findall(r"^## (.*)", read_page(PAGE), re.M)), set(tested), "recipes")


@test
def the_recipes_that_follow_the_log_raise_no_alert(folder):
    for heading in "A processor", "A handler with state", "A program's lines, both ways":
        place = os.path.join(folder, heading.split()[1].replace("'", ""))
        os.mkdir(place)
        node = watched_node(place)
        with recipe(heading, place, node) as section:
            section.run_examples()
            expect_alerts_later(node)


@test
def the_aggregate_sells_each_item_once_while_copies_and_the_node_are_killed(folder):
    server = Server(folder)
    with recipe("An aggregate", folder, server) as section:
        section.run_examples()
        section.run("{ echo delivery 100; seq -f 'order-%g -1' 120; } > changes")
        start = "./stock milk < changes > /dev/null &"
        section.run(f"{start} first=$!")
        for sold in (10, 40, 70):
            section.run(start)
            wait_until(lambda: len(data_of(server, "/stock/milk")) > sold, f"{sold} sales", 30)
            section.run("kill -9 $! || true")
            server.kill()
            server.start()
        said = section.run("./stock milk < changes && wait $first").splitlines()
    orders = [f"order-{n} {'done' if n <= 100 else 'sold out'}" for n in range(1, 121)]
    expect_equal(said, ["delivery done", *orders, "0 left"], "the output")
    expect_equal(data_of(server, "/stock/milk"), ["100"] + ["1"] * 100, "the events")
    expect(data_of(server, "/snapshots/count/stock/milk"), "there is no snapshot")


@test
def the_rules_across_streams_have_the_traps_that_the_page_names(folder):
    server = Server(folder)
    with recipe("Rules across streams", folder, server) as section:
        section.run_examples()
        uncopied = [json.dumps({"student": f"s{n}", "course": "music"}) for n in (5, 6, 7)]
        server.produce("/enrolments", *uncopied, options=("--expect", "any"))
        expect_equal(section.run("echo s8 music | ./enrol"), "s8 music enrolled", "a fourth seat")
        server.weir("rm", server.events("-n", "/tags/course/art")[0]["id"], "--yes")
        expect("Gone" in section.run("! ./enrol <<<'s9 art' 2>&1"), "the erasure is not noticed")


def race_for_seats(folder, nodes, wishes, writers=6):
    """Kills the first node during the race, and returns the writers' lines of output."""
    urls = [f"http://127.0.0.1:{node.port}" for node in nodes]
    with recipe("Rules across streams", folder, nodes[1]) as section:
        for n in range(writers):
            Path(folder, f"wishes{n}").write_text("".join(f"{w}\n" for w in wishes(n)), "utf-8")
            own = " ".join(urls[n % 3 :] + urls[: n % 3])
            section.run(f"./enrol {own} < wishes{n} > said{n} & writer{n}=$!")
        wait_until(lambda: len(data_of(nodes[1], "/enrolments")) >= 10, "ten enrolments", 60)
        nodes[0].kill()
        for n in range(writers):
            section.run(f"wait $writer{n}")
        return section.run("cat said?").splitlines()


@test
def students_race_for_seats_at_three_nodes_while_the_leader_is_killed(folder):
    def wishes(writer):
        for n in range(25):
            yield f"rival{n}-{writer} popular{n}"  # only the course's tag is contested
            yield f"eager{n} quiet{n}-{writer}"  # only the student's tag
            yield f"s{n}-{writer % 2} c{n}-{writer // 2}"  # both
            yield f"twin{n} single{n}"  # the same wish at every writer

    with Cluster(folder, 3) as cluster:
        nodes = leader_and_followers(cluster)
        said = [line.split(maxsplit=2) for line in race_for_seats(folder, nodes, wishes)]
        events = nodes[1].events("-n", "/enrolments", "-n", "/tags/**", "--linearizable")
    held = Counter((e["namespace"], *json.loads(e["data"]).values()) for e in events)
    pairs = {(student, course) for student, course, answer in said if answer == "enrolled"}
    places = ("/enrolments", "/tags/student/{0}", "/tags/course/{1}")
    expected = Counter((place.format(*pair), *pair) for pair in pairs for place in places)
    expect_equal((held - expected, expected - held), ({}, {}), "the extra and the missing events")
    courses_of, students_of = (Counter(pair[side] for pair in pairs) for side in (0, 1))
    expect_equal(max(students_of.values()), 3, "the most students in a course")
    expect_equal(max(courses_of.values()), 2, "the most courses of a student")
    expect_equal(len(said), 600, "the number of answers")
    for student, course, answer in said:
        is_true = {
            "enrolled": True,
            "refused: the course is full": students_of[course] == 3,
            "refused: too many courses": courses_of[student] == 2,
        }
        expect(is_true[answer], "a refusal has no reason", student, course, answer)
        expect_equal((student, course) in pairs, answer == "enrolled", f"{student} in {course}")


@test
def the_processor_invoices_each_order_once_while_copies_and_the_node_are_killed(folder):
    server = Server(folder)
    with recipe("A processor", folder, server) as section:
        section.run_examples()
        section.run("sed 's/, { idle: 1000 }//' invoices.mjs > service.mjs")
        section.run("node service.mjs &")
        for first in (1, 3001, 6001):
            section.run("older=$!; node service.mjs &")
            paid = "weir produce -n /orders/9 --attr type=paid --lines - --quiet"
            section.run(f"seq {first} {first + 2999} | {paid}")
            wait_until(lambda: len(data_of(server, "/invoices")) > first + 1, "an invoice", 30)
            section.run("kill -9 $older")
            server.kill()
            server.start()
        section.run("node invoices.mjs")
    amounts = [json.loads(data)["amount"] for data in data_of(server, "/invoices")]
    expect(amounts == [30, 12, *range(1, 9001)], "the invoices differ", len(amounts))
    expect_equal(len(data_of(server, "/letters")), len(amounts), "the number of letters")


@test
def lines_flow_through_a_program(folder):
    with recipe("A program's lines, both ways", folder, Server(folder)) as section:
        section.run_examples()


@slow_test
def the_handler_counts_repeated_payments_once_and_takes_no_account_for_a_pattern(folder):
    server = Server(folder)
    with recipe("A handler with state", folder, server) as section:
        section.run_examples()
        server.produce("/payments/7", "1")
        server.produce("/payments/[9]", "1", "2")
        server.weir("subscriptions", "reset", "totals", "--from", "beginning")
        section.run(section.command("node"))
    expect_equal(data_of(server, "/totals/8"), ["5"], "totals of account 8")
    expect_equal(data_of(server, "/totals/7"), ["100", "70", "71"], "totals of account 7")
    expect_equal(data_of(server, r"/totals/\[9]"), ["1", "3"], "totals of account [9]")


@test
def the_projection_commits_rows_and_cursor_together(folder):
    server = Server(folder)
    with recipe("A projection in code", folder, server) as section:
        section.run_examples()
        before = section.run("sqlite3 balances.db .dump")
        server.produce("/payments/7", "1", "not a number")
        expect("ValueError" in section.run("! ./project 2>&1"), "the script does not fail")
        expect_equal(section.run("sqlite3 balances.db .dump"), before, "the database")
        server.weir("rm", "--namespace", "/payments/7", "--yes")
        server.produce("/payments/8", "5")
        expect("Gone" in section.run("! ./project 2>&1"), "the removal is not noticed")
        section.run("rm balances.db && ./project")
        expect_equal(section.run(section.command("sqlite3")), "/payments/8|5", "the new table")


@test
def a_snapshot_replaces_the_events_before_it(folder):
    with recipe("Snapshots", folder, Server(folder)) as section:
        section.run_examples()


@test
def a_reference_leads_to_its_event(folder):
    with recipe("References to events", folder, Server(folder)) as section:
        section.run_examples()


@test
def an_instance_keeps_its_store_apart(folder):
    port = free_port()
    with recipe("Several stores", folder, Server(folder), other_ports={3001: port}) as section:
        section.run("weir produce -n /shop/orders -d eggs --quiet")
    command = re.search(r"^ExecStart=(.*)$", unit_text("weir-server@.service"), re.M)[1]
    instance = Process(shlex.split(command.replace("/etc/weir/%i", "blog")), cwd=folder)
    expect_equal(int(instance.stderr.wait_line(READY, 20)[1]), port, "the port of the instance")
    expect_equal(run_weir("-p", str(port), "consume").stdout, "", "the events of the instance")


if __name__ == "__main__":
    main()
