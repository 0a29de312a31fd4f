#!/usr/bin/env python3
"""weir trace, the users' counts in weir status, and the checksum of weir cluster verify."""

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.weir_test import Server, event_key, expect, expect_equal, main, test, wait_until

NOT_FOUND = 5


def child(server, parent, name, data):
    return server.produce(name, data, options=("-P", parent))[0]


def tree(server, *arguments):
    """The lines of the trace without their ids and times."""
    lines = server.weir("trace", *arguments).lines
    return [line[: line.index("0000")] + line[line.index("  /") + 2 :] for line in lines]


@test
def trace_shows_ancestors_and_descendants_but_no_siblings(folder):
    server = Server(folder)
    [root] = server.produce("/cart", "filled")
    order = child(server, root, "/order", "placed")
    child(server, root, "/sibling", "no")
    paid = child(server, order, "/pay", "a\x1b[2J\n")
    mail = child(server, order, "/mail", "x" * 59 + "é")
    server.produce("/other", "no")
    ship = child(server, paid, "/ship", "sent")
    lines = tree(server, order)
    expect("\x1b" not in lines[2], "a control character is sent", lines)
    lines[2] = lines[2].split("  a")[0]
    expected = ["  /cart  filled", "*   /order  placed", "      /pay", "        /ship  sent"]
    expect_equal(lines, [*expected, "      /mail  " + "x" * 59 + "..."], "tree")
    events = server.weir("trace", order, "--output", "json").json_lines()
    expect_equal([each["id"] for each in events], [root, order, paid, mail, ship], "ids")
    expect_equal(len(tree(server, order, "-n", "/mail")), 3, "lines with -n")
    server.weir("rm", root, "--yes")
    result = server.weir("trace", ship)
    expect(len(result.lines) == 3 and root in result.stderr, "a removed ancestor", result)
    server.weir("trace", root, status=NOT_FOUND)


@test
def trace_is_the_same_for_a_few_descendants_and_for_very_many(folder):
    server = Server(folder)
    [root] = server.produce("/a", "root")
    expected = [root]
    for count in (40, 1100):  # lookups by parent, and then a scan
        lines = "".join(f"{number}\n" for number in range(count))
        options = ("-n", "/b", "-P", expected[-1], "--lines", "-")
        expected += server.weir("produce", *options, stdin=lines).lines
        server.produce("/b", "no")
        expected.append(child(server, expected[-2], "/c", "below"))
        events = server.weir("trace", root, "--output", "json").json_lines()
        expect_equal([each["id"] for each in events], expected, "ids")


@test
def trace_ends_at_a_cycle_of_parents(folder):
    server = Server(folder)
    counter, actor = event_key(server.produce("/a", "before")[0])
    first = child(server, f"{counter + 2}.{actor}", "/a", "first")
    second = child(server, first, "/a", "second")
    expect_equal(event_key(second), (counter + 2, actor), "the id that was foreseen")
    expect_equal(tree(server, second), ["  /a  first", "*   /a  second"], "tree")


def expect_user_counts(server, events, namespaces):
    def counts():
        status = server.status()
        return status["user_events"], status["user_namespaces"]

    wait_until(lambda: counts() == (events, namespaces), f"{events} events, {namespaces} names")


@test
def status_counts_the_events_of_users_apart(folder):
    server = Server(folder)
    expect_user_counts(server, 0, 0)
    ids = server.produce("/a", "1", "2", "3") + server.produce("/b", "4")
    server.weir("consume", "--subscription", "s", "-n", "/a", "-l", "3")
    expect_user_counts(server, 4, 2)
    status = ask(server, "GET", "/status").json()
    expect(status["events"] > status["user_events"] == 4, "events", status)
    wait_until(lambda: "4 events in 2 namespaces" in server.weir("status").stdout, "the line")
    server.weir("rm", ids[0], "--yes", "--now")
    expect_user_counts(server, 3, 2)
    server.restart()
    expect_user_counts(server, 3, 2)


@test
def status_gives_no_count_of_namespaces_that_lacks_the_newest_events(folder):
    server = Server(folder)
    for count in range(1, 21):
        ask(server, "POST", f"/events/{count}", b"x", status=201)
        text = server.weir("status").stdout
        line = next(line for line in text.splitlines() if line.startswith("User data:"))
        expect(" in " not in line or f" in {count} namespace" in line, "a wrong count", text)
        expect(" in " in line or "without the newest" in text, "an unmarked count", text)


@test
def equal_logs_have_equal_checksums(folder):
    def checksum(node):
        result = node.weir("cluster", "verify", "--wait", "20s", "--output", "json", seconds=40)
        return result.json_lines()[0]["checksum"]

    with Cluster(folder, 2) as cluster:
        before = checksum(cluster[1])
        cluster[2].produce("/a", "x")
        after = checksum(cluster[2])
        expect(after != before, "a new event left the checksum as it was")
        expect_equal(checksum(cluster[1]), after, "checksum of the other node")
        cluster[1].restart()
        expect_equal(checksum(cluster[1]), checksum(cluster[2]), "checksum after a restart")
        expect(checksum(cluster[1]) in cluster[1].weir("cluster", "verify").stdout, "no line")


if __name__ == "__main__":
    main()
