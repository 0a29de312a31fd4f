#!/usr/bin/env python3
"""Aggregates of the packages in clients/, and their snapshots.

The adapters' aggregate adds up its events. `load` answers with the state, the version, and the
number of events that it has applied.
"""

from harness.cluster import Cluster
from harness.package_client import PACKAGES, Client, remove, scenario, texts
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, test

NAME = "/accounts/[7]"
SHELF = "/snapshots" + NAME
SNAPSHOTS = {"folder": "/snapshots", "revision": 1, "every": 3}


def deposit(client, count):
    client.ask("produce_batch", namespace=NAME, data=[10] * count, expect="any")


def load(client, **snapshots):
    return client.ask("load", namespace=NAME, snapshots=SNAPSHOTS | snapshots)


def load_is_gone(client, **snapshots):
    return client.fails("Gone", "load", namespace=NAME, snapshots=SNAPSHOTS | snapshots)["detail"]


def events_of(node, name):
    return node.events("-n", name.replace("[", "\\["))


def snapshots_of(node):
    return [int(event["attributes"]["last-number"]) for event in events_of(node, SHELF)]


def trim(client, before):
    client.ask("transact", parts=[{"namespace": NAME, "before": before}])


def warnings(client, text):
    """Ends the client, and counts its warnings with this text."""
    client.process.popen.stdin.close()
    client.process.wait()
    return client.process.stderr.text().count(text)


@scenario
def loads_from_a_snapshot_and_keeps_two(folder, package):
    node = Server(folder)
    client = Client(package, node)
    expect_equal(load(client), [0, 0, 0], "an empty aggregate")
    deposit(client, 2)
    expect_equal((load(client), snapshots_of(node)), ([20, 2, 2], []), "too few events")
    deposit(client, 2)
    expect_equal([load(client), load(client)], [[40, 4, 4], [40, 4, 0]])
    for version in (7, 10, 13):
        deposit(client, 3)
        expect_equal(load(client), [10 * version, version, 3])
    expect_equal(snapshots_of(node), [10, 13], "snapshots")
    expect_equal(client.ask("load", namespace=NAME), [130, 13, 13], "a load without snapshots")


@test
def the_packages_share_snapshots(folder):
    node = Server(folder)
    clients = [Client(package, node) for package in ("python", "javascript")]
    for version, (writer, reader) in ((3, clients), (6, reversed(clients))):
        deposit(writer, 3)
        load(writer)
        expect_equal(load(reader), [10 * version, version, 0], f"the load of {reader.package}")


@test
def a_named_aggregate_has_its_own_snapshots_in_both_packages(folder):
    node = Server(folder)
    python, javascript = (Client(package, node) for package in ("python", "javascript"))
    deposit(python, 4)
    loads = [(python, None, 4), (python, "fees", 4), (javascript, "audit", 4)]
    loads += [(javascript, None, 0), (javascript, "fees", 0), (python, "audit", 0)]
    for client, name, applied in loads:
        named = {"name": name} if name else {}
        loaded = client.ask("load", namespace=NAME, snapshots=SNAPSHOTS, **named)
        expect_equal(loaded, [40, 4, applied], f"the load of {name} by {client.package}")
    expect_equal(len(events_of(node, "/snapshots/fees" + NAME)), 1, "snapshots of fees")
    for client in (python, javascript):
        client.fails("Mistake", "load", namespace=NAME, name="a/b")
        unnamed = client.fails("Mistake", "load", namespace=NAME, snapshots=SNAPSHOTS, name=None)
        expect("needs a name" in unnamed["detail"], "the error has no remedy", unnamed)


@scenario
def a_plain_event_before_the_snapshot_fails_the_load(folder: str, package: str) -> None:
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 1)
    [plain] = node.produce(NAME, "-5")
    deposit(client, 3)
    asked = {"namespace": NAME, "snapshots": SNAPSHOTS}
    expect_equal(client.ask("load", **asked, skip_plain=True), [40, 4, 4])
    client.fails("Conflict", "load", **asked)
    trim(client, 4)
    client.fails("Conflict", "load", **asked)
    remove(node, plain)
    expect_equal([load(client), load(client)], [[40, 4, 0]] * 2)
    expect_equal(snapshots_of(node), [4, 4], "snapshots, of which the second has a cursor")


@scenario
def a_plain_event_that_arrives_after_the_snapshot_fails_the_load(folder: str, package: str) -> None:
    with Cluster(folder, 3) as cluster:
        client = Client(package, cluster[1])
        deposit(client, 1)
        cluster.wait_equal()
        cluster[1].stop()
        cluster[2].stop()
        cluster[3].produce(NAME, "-5", options=("--replicas", "1"))
        cluster[3].stop()
        cluster[1].start()
        cluster[2].start()
        deposit(client, 3)
        expect_equal(load(client), [40, 4, 4], "the load without that event")
        cluster[3].start()
        cluster.wait_equal()
        client.fails("Conflict", "load", namespace=NAME, snapshots=SNAPSHOTS)


@scenario
def a_plain_event_fails_each_load_and_no_snapshot_hides_it(folder, package):
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 3)
    load(client)
    node.produce(NAME, "-30")
    deposit(client, 3)
    for do, more in ("load", {}), ("execute", {"amount": 50}):
        client.fails("Conflict", do, namespace=NAME, snapshots=SNAPSHOTS, **more)
    expect_equal(snapshots_of(node), [3], "snapshots")
    expect_equal(client.ask("load", namespace=NAME, skip_plain=True), [60, 6, 6])


@scenario
def two_revisions_use_their_own_snapshots(folder, package):
    client = Client(package, Server(folder))
    deposit(client, 4)
    expect_equal([load(client, revision=each)[2] for each in (1, "b", 1, "b")], [4, 4, 0, 0])


@scenario
def a_snapshot_counts_only_while_its_last_event_exists(folder, package):
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 4)
    load(client)
    deposit(client, 2)
    trim(client, 4)
    expect_equal(load(client), [60, 6, 2], "the load after the beginning was trimmed")
    detail = load_is_gone(client, revision=2)
    expect("cannot be loaded" in detail and "may still hold" in detail, "a wrong text", detail)
    client.fails("Gone", "load", namespace=NAME)
    client.fails("Gone", "execute", namespace=NAME, amount=1)
    last, _, newest = (event["id"] for event in events_of(node, NAME))
    remove(node, newest)
    expect("at number 6" in load_is_gone(client), "the error does not name the gap")
    remove(node, last)
    load_is_gone(client)
    node.weir("rm", "--yes", "--namespace", NAME)
    expect("new namespace" in load_is_gone(client), "the error has no remedy")


@scenario
def ignores_a_snapshot_that_it_cannot_decode_and_names_one_that_it_may_not_read(folder, package):
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 2)
    attributes = {"revision": "1", "last-number": "2", "last-id": events_of(node, NAME)[1]["id"]}
    client.ask("produce", namespace=SHELF, data="garbage", expect=0, attributes=attributes)
    expect_equal(load(client), [20, 2, 2])
    expect_equal(warnings(client, SHELF), 1, "warnings")
    token = node.weir("access", "add", "few", "--consume", "/accounts/**").lines[0]
    error = Client(package, node, token=token).fails(
        "Denied", "load", namespace=NAME, snapshots=SNAPSHOTS
    )
    expect(SHELF in error["detail"], "the snapshots are not named", error)


@scenario
def refuses_functions_of_the_wrong_form(folder, package):
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 1)
    for mistake, words in (("part", "Append"), ("nothing", "decide must"), ("async", "async")):
        error = client.fails("Mistake", "misuse", namespace=NAME, mistake=mistake)
        expect(words in error["detail"], "the error does not name its cause", error)
    expect_equal(len(events_of(node, NAME)), 1, "events")


@scenario
def ignores_a_snapshot_of_another_history(folder, package):
    """As after a restore: the number was issued again, or does not exist yet."""
    node = Server(folder)
    client = Client(package, node)
    deposit(client, 3)
    other = client.ask("produce", namespace="/other", data="x")["id"]
    for number in (2, 9):
        attributes = {"revision": 1, "last-number": number, "last-id": other}
        client.ask("produce", namespace=SHELF, data=999, expect="any", attributes=attributes)
    expect_equal([load(client), load(client)], [[30, 3, 3], [30, 3, 0]])


@scenario
def goes_on_after_snapshots_were_removed(folder, package):
    node = Server(folder)
    client = Client(package, node)
    for _ in range(2):
        deposit(client, 3)
        load(client)
    remove(node, events_of(node, SHELF)[-1]["id"])
    expect_equal([load(client), load(client)], [[60, 6, 3], [60, 6, 0]], "without the newest")
    node.weir("rm", "--yes", "--namespace", SHELF)
    expect_equal([load(client), load(client)], [[60, 6, 6], [60, 6, 0]], "without any")


@scenario
def warns_once_if_it_cannot_store_or_trim_snapshots(folder, package):
    node = Server(folder)
    admin = Client(package, node)
    reader, writer = (
        Client(package, node, token=node.weir("access", "add", *rights, "--consume", "**").lines[0])
        for rights in (["reader"], ["writer", "--produce", "/snapshots/**"])
    )
    for version in (3, 6, 9, 12):
        deposit(admin, 3)
        expect_equal([load(reader), load(writer)], [[10 * version, version, 3]] * 2)
    expect_equal(snapshots_of(node), [3, 6, 9, 12], "snapshots")
    expect_equal((warnings(reader, "no snapshot"), warnings(writer, "--last 2")), (1, 1))

    admin.ask("produce_batch", namespace="/taken" + NAME, data=["a", "b", "c"], expect=0)
    expect_equal(load(admin, folder="/taken"), [120, 12, 12])
    expect_equal(texts(node, "/taken/**"), ["a", "b", "c"], "events that are not snapshots")
    expect_equal(warnings(admin, "another folder"), 1, "warnings")


@scenario
def a_snapshot_that_a_full_disk_refuses_does_not_hold_up_the_load(folder, package):
    with small_disk(folder, 64) as disk:
        node = Server(disk, memory=512)
        client = Client(package, node, timeout=3600)
        deposit(client, 3)
        fill_with_file(node, disk)
        expect_equal(load(client), [30, 3, 3])
        expect_equal(warnings(client, "no snapshot"), 1, "warnings")


@scenario
def never_stores_a_state_that_json_would_change(folder, package):
    node = Server(folder)
    client = Client(package, node)
    for kind in "aba":
        client.ask("produce", namespace=NAME, data="", expect="any", attributes={"type": kind})
    for converts, stored in ((False, []), (True, [3]), (True, [3])):
        state = client.ask("load_types", namespace=NAME, snapshots=SNAPSHOTS, converts=converts)
        expect_equal((state, snapshots_of(node)), (["a", "b"], stored), "state and snapshots")
    expect_equal(warnings(client, "encode and decode"), 1, "warnings")


@scenario
def decides_again_after_a_conflict_and_honours_its_key(folder, package):
    node = Server(folder)
    client, rival = Client(package, node), Client(package, node)
    asked = {"namespace": NAME, "snapshots": SNAPSHOTS, "amount": 50, "key": "w1"}
    deposit(rival, 5)
    expect_equal(client.send("execute", **asked, hold=True).take("item"), 50, "the first state")
    deposit(rival, 1)
    expect_equal(client.send("go on").take("item"), 60, "the state after a conflict")
    deposit(rival, 3)
    load(rival)
    trim(rival, 9)
    expect_equal(client.send("go on").take("item"), 90, "the state after a trim")
    expect_equal(client.ask("go on"), {"number": 10, "repeated": False})
    expect_equal(client.ask("execute", **asked), {"number": 10, "repeated": True})
    expect_equal(client.ask("execute", **asked | {"key": "w2"}), None, "a second withdrawal")


@test
def rivals_at_all_nodes_never_overdraw_and_a_stale_node_gives_no_state(folder):
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        clients = [Client(package, node) for package, node in zip(PACKAGES, nodes)]
        deposit(clients[0], 40)
        for client in clients * 20:
            client.send("execute", namespace=NAME, snapshots=SNAPSHOTS, amount=10)
        numbers = [result["number"] for client in clients * 20 if (result := client.take("ok"))]
        expect_equal(sorted(numbers), list(range(41, 81)), "the numbers of the withdrawals")
        expect_equal([load(client)[:2] for client in clients], [[0, 80]] * 3, "states")

        cluster.proxy.part([1], [2, 3])
        deposit(clients[1], 1)
        stale = [Client(package, nodes[0], timeout=1) for package in PACKAGES]
        for client in stale:
            client.send("load", namespace=NAME)
        expect_equal([client.take("error") for client in stale], ["Unavailable"] * 3, "errors")


main()
