#!/usr/bin/env python3
"""Transactions of the packages in clients/."""

from harness.answer_cutter import AnswerCutter
from harness.package_client import Client, numbers, scenario, texts
from harness.weir_test import Server, expect, expect_equal, main


def part(namespace, *events, **members):
    return {"namespace": namespace, **({"events": events} if events else {}), **members}


def place_of(error):
    return error["part"], error["namespace"], error["version"]


@scenario
def stores_all_parts_once_or_names_the_part_that_fails(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("transact", parts=[part("/a", 100, expect="none"), part("/limit", 5, 6, expect=0)])
    withdrawn = {"data": -30, "type": "withdrawn", "attributes": {"to": "b"}}
    parts = [
        part("/a", withdrawn, expect=1),
        part("/b", 10, 20, expect="any"),
        part("/limit", expect=1),
        part("/mail", "sent", {"data": "copy", "namespace": "/archive"}),
    ]
    conflict = client.fails("VersionConflict", "transact", parts=parts, key="t")
    expect_equal(place_of(conflict), (2, "/limit", 2), "part, namespace and version")
    expect_equal(texts(node, "/*"), ["100", "5", "6"], "events after the conflict")

    parts[2]["expect"] = 2
    first = client.ask("transact", parts=parts, key="t")
    results = [(each["count"], each["number"], each["version"]) for each in first["parts"]]
    expect_equal(results, [(1, 2, 2), (2, 1, 2), (0, None, 2), (2, None, None)], "results")
    again = client.ask("transact", parts=parts, key="t")
    expect_equal((first["repeated"], again["repeated"], again["parts"]), (False, True, []))
    stored = node.events()[3:]
    for each in (first, again):
        expect_equal((each["id"], each["number"]), (stored[0]["id"], 2), "the first event")
    expect_equal([event["namespace"] for event in stored], ["/a", "/b", "/b", "/mail", "/archive"])
    expect_equal(stored[0]["attributes"], {"to": "b", "type": "withdrawn"}, "attributes")


@scenario
def checks_and_trims_without_events(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("produce_batch", namespace="/a", data=numbers(5), expect=0)
    expect_equal(client.ask("transact", parts=[part("/a", expect=5)])["id"], None, "id")
    for bound, removed, left in (({"before": 2}, 1, "2345"), ({"keep": 1}, 3, "5")):
        (result,) = client.ask("transact", parts=[part("/a", **bound)])["parts"]
        expect_equal((result["removed"], texts(node, "/a")), (removed, list(left)), f"{bound}")
    client.fails("Mistake", "transact", parts=[part("/a", keep=1, before=2)])
    unconditional = client.send("transact", parts=[part("/a", expect=None)]).line()
    expect("error" in unconditional, "a Check without a version has passed", unconditional)


@scenario
def repeats_a_transaction_whose_answer_is_lost(folder, package):
    node = Server(folder)
    with AnswerCutter(node, 0) as cutter:
        for parts in (
            [part("/mail", "plain"), part("/a", "numbered", expect=0)],
            [part("/a", expect=1)],
            [part("/mail", "trimmed"), part("/a", keep=1)],
        ):
            Client(package, cutter, node).ask("transact", parts=parts)
        client = Client(package, cutter, timeout=1)
        client.fails("UnknownOutcome", "transact", parts=[part("/mail", "unanswered")])
        client.fails("UnknownOutcome", "transact", parts=[part("/a", keep=1)])
        client.fails("Unavailable", "transact", parts=[part("/a", expect=1)])
    expect_equal(texts(node, "/*"), ["plain", "numbered", "trimmed", "unanswered"], "events")


@scenario
def sends_a_trim_without_events_only_once(folder, package):
    """After a successful repeat, the late first attempt would remove the caller's next events."""
    node = Server(folder)
    node.produce("/a", "1", "2", options=("--expect", "0"))
    with AnswerCutter(node, 0) as cutter:
        client = Client(package, cutter, node)
        error = client.fails("UnknownOutcome", "transact", parts=[part("/a", keep=0)])
    expect("trim" in error["detail"] and "key" not in error["detail"], "wrong advice", error)
    expect_equal(client.ask("transact", parts=[part("/a", keep=0)])["parts"][0]["removed"], 0)


@scenario
def names_a_part_that_is_bad_or_lacks_a_right(folder, package):
    node = Server(folder)
    token = node.weir("access", "add", "shop", "--produce", "/a").lines[0]
    client = Client(package, node, token=token)
    for error, bad in (("Denied", part("/b", "x")), ("BadRequest", part("/a", expect="some"))):
        expect_equal(client.fails(error, "transact", parts=[part("/a", "x"), bad])["part"], 1)
    expect_equal(node.events("-n", "/*"), [], "events")


main()
