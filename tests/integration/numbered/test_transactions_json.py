#!/usr/bin/env python3
"""Transactions in JSON: POST /transactions and `weir transact`."""

import gzip
import json
import os

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.metrics import scrape
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, run_weir, test, wait_until

PATH = "/transactions"
JSON = ("--output", "json")
FAILED, USAGE, NOT_STORED, CONFLICT = 1, 2, 7, 10


def append(name, version, *data):
    return {"namespace": name, "expect": version, "events": [{"data": each} for each in data]}


def plain(name, *data):
    return {"namespace": name, "events": [{"data": each} for each in data]}


def lines(*parts):
    return "".join(json.dumps(part) + "\n" for part in parts)


def send(server, parts, status=201, headers=None):
    return post(server, PATH, json.dumps(parts), headers, status).json()


def transact(server, parts, *options, **how):
    return server.weir("transact", *options, stdin=lines(*parts), **how)


def stored(server):
    return [(e["namespace"], e.get("number"), e["data"]) for e in server.events()]


def expect_words(text, *words):
    expect(all(word in text for word in words), f"{words} are not all said", text)


EVERY_KIND = [
    append("/a", "none", "1", "2", "3"),
    {"namespace": "/a", "expect": 3},
    {"namespace": "/mail", "events": [{"data": {"n": 1}}, {"namespace": "/log", "data": "x"}]},
    append("/a", "exists", "4"),
    {"namespace": "/a", "trim": {"before": 2}},
    {"namespace": "/a", "trim": {"keep": 1}},
]


def check_result_of_every_kind(server, result):
    expect_equal(stored(server), [("/mail", None, '{"n":1}'), ("/log", None, "x"), ("/a", 4, "4")])
    mail, _, last = server.events()
    expect_equal(
        (result["number"], result["timestamp"], result["repeated"]), (1, last["timestamp"], False)
    )
    nothing = {"id": None, "number": None, "count": 0}
    expected = [
        {"id": result["id"], "number": 1, "count": 3, "version": 3},
        {**nothing, "version": 3},
        {"id": mail["id"], "number": None, "count": 2, "version": None},
        {"id": last["id"], "number": 4, "count": 1, "version": 4},
        {**nothing, "version": None, "removed": 1},
        {**nothing, "version": None, "removed": 2},
    ]
    expect_equal(result["parts"], expected, "the results of the parts")


@test
def http_stores_every_kind_of_part_once(folder):
    server = Server(folder)
    first = send(server, EVERY_KIND, headers={"Idempotency-Key": '"k"'})
    check_result_of_every_kind(server, first)
    parts = [append("/b", "none", "x"), plain("/c", "y")]
    first, again = (send(server, parts, headers={"Idempotency-Key": "k"}) for _ in range(2))
    expect_equal(again, {**first, "repeated": True, "parts": None, "cursor": again["cursor"]})
    checked = post(server, f"{PATH}?wait-for={first['cursor']}", lines(append("/b", 1)), status=200)
    expect_equal((checked.json()["id"], checked.json()["parts"][0]["version"]), (None, 1))


@test
def the_command_stores_every_kind_of_part_once(folder):
    server = Server(folder)
    check_result_of_every_kind(server, transact(server, EVERY_KIND, *JSON).json_lines()[0])
    parts = [append("/b", 0, "x"), append("/a", 4), plain("/c", "y", "z"), EVERY_KIND[-1]]
    expected = [
        "/b: stored 1 event, now at version 1",
        "/a: at version 4",
        "stored 2 plain events",
        "/a: removed 0 events",
    ]
    expect_equal(transact(server, parts, "--key", "k").lines, expected)
    expect_words(transact(server, parts, "--key", "k").stdout, "stored by an earlier attempt")
    (again,) = transact(server, parts, "--key", "k", *JSON).json_lines()
    expect_equal((again["number"], again["repeated"], again["parts"]), (1, True, None))
    quiet = transact(server, parts[1:], "--quiet", "-")
    expect_equal((quiet.stdout, quiet.stderr), ("", ""))


@test
def events_are_the_same_as_those_of_a_produce(folder):
    server = Server(folder)
    (parent,) = server.produce("/parent", "x")
    attributes = {"type": "ü", "tags": ["a", "b"], "raw": {"base64": "AP8="}, "n": 1.5}
    events = [
        {"data_base64": "AP8=", "parent": parent, "attributes": attributes, "ttl_ms": 3600000},
        {},
        {"data": [1, {"a": None}], "attributes": {"k": "v"}},
    ]
    server.weir("produce", "-n", "/produced", "--json", "-", stdin=lines(*events))
    send(server, [{"namespace": "/http", "expect": 0, "events": events}])
    transact(server, [{"namespace": "/command", "expect": 0, "events": events}])

    def contents(name):
        own = ("id", "namespace", "timestamp", "number")
        return [{k: v for k, v in e.items() if k not in own} for e in server.events("-n", name)]

    expect_equal([contents("/http"), contents("/command")], [contents("/produced")] * 2)


@test
def a_failed_part_is_named_and_nothing_is_stored(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    send(server, [append("/a", 0, "1")])
    before = stored(server)
    good = [append("/a", 1, "2"), plain("/mail", "x")]
    conflict = {"namespace": "/a", "version": 2, "type": "urn:weir:version_conflict"}
    for bad, status, members in (
        (append("/a", 1, "3"), 412, {**conflict, "expectation": "too_low"}),
        (append("/a", 5), 412, {**conflict, "expectation": "too_high"}),
        (append("/new", "exists"), 412, {"namespace": "/new", "version": 0}),
        (append("/plain", "any", "x"), 409, {"namespace": "/plain", "type": "urn:weir:refused"}),
        (append("/$weir/x", 0), 400, {}),
        (plain("/\n", "x"), 400, {}),
        ({"events": [{"namespace": "/\n"}]}, 400, {}),
        (plain("/large", "x" * (2 << 20)), 413, {}),
        ({**append("/a", 2), "expect": None}, 400, {}),
    ):
        problem = send(server, [*good, bad], status)
        expect_equal({key: problem.get(key) for key in ("part", *members)}, {"part": 2, **members})
        expect_words(problem["detail"], "part 3")
        said = transact(server, [*good, bad], status=CONFLICT if status == 412 else FAILED)
        expect_words(said.stderr, "part 3")
    expect_equal(stored(server), before)


@test
def a_trim_of_plain_events_is_refused_with_advice_that_fits(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    detail = send(server, [{"namespace": "/plain", "trim": {"keep": 0}}], 409)["detail"]
    expect_words(detail, "only plain events", "weir rm")


@test
def the_remarks_of_a_produce_are_made_too(folder):
    server = Server(folder)
    expect("remark" not in send(server, [plain("/a", "x")]), "a needless remark")
    expect_equal(transact(server, [plain("/a", "x")]).stderr, "")
    orphan = {"namespace": "/a", "events": [{"parent": "99999.7"}]}
    for way, say in (
        ("http", lambda parts: send(server, parts).get("remark", "")),
        ("command", lambda parts: transact(server, parts).stderr),
    ):
        expect_words(say([orphan]), "not ordered after its parent")
        expect(say([plain("/a", "x"), plain(way, "x")]), f"{way} is silent about the missing /")


@test
def mistakes_in_the_text_are_explained(folder):
    server = Server(folder)
    good = lines(append("/a", 0, "x"))
    for text, words in (
        ('{"namespace":"/a","expcet":1}', 'line 2, part 2: unknown key "expcet"'),
        ('{"namespace":"/a","expect":1,"Expect":2}', "duplicate key"),
        ('{"namespace":"/a","expect":"1"}', 'part 2 (/a): expect is "1", not a version'),
        ('{"namespace":"/a","expect":-1}', "not a version"),
        ('{"namespace":"/a","expect":1.5}', "not a version"),
        ('{"namespace":"/a","expect":9007199254740992}', "not a version"),
        ('{"expect":1}', "missing namespace"),
        ('{"namespace":7,"expect":1}', "namespace is not a string"),
        ('{"namespace":"/a","events":[]}', "nothing to do"),
        ('{"namespace":"/a","events":{"data":1}}', "events is not an array"),
        ('{"namespace":"/a","events":[{},\n30]}', "line 3, part 2 (/a): event 2: not an event"),
        ('{"namespace":"/a","events":[{"mark":"end"}]}', "not an event"),
        ('{"namespace":"/a","events":[{"id":"order-7"}]}', "omit these keys"),
        ('{"namespace":"/a","events":[{"timestamp":5}]}', "omit these keys"),
        ('{"namespace":"/a","events":[{"data":1,"number":2}]}', "omit these keys"),
        ('{"events":[{"data":1}]}', "event 1: missing namespace"),
        ('{"namespace":"/a","expect":1,"events":[{"namespace":"/b"}]}', "its own part"),
        ('{"namespace":"/a","expect":1,"trim":{"keep":1}}', "their own part"),
        ('{"namespace":"/a","trim":{"keep":1,"before":2}}', "trim is not"),
        ('{"namespace":"/a","trim":1}', "trim is not"),
        ('{"namespace":"/a",\n"expect":one}', "line 3, part 2: not JSON"),
        ('{"namespace":"/a","expect":1,}', "a comma too many"),
        ('{"namespace":"/a","expect":1', "the text ends"),
        ("[]", "not a JSON object"),
    ):
        problem = post(server, PATH, good + text, status=400).json()
        expect_words(problem["detail"], words)
        expect_equal(problem["part"], 1)
    for text, words in (
        ("", "no parts"),
        (" [ ] ", "no parts"),
        ("[" + good, "missing , or ] after part 1"),
        (f"[{good}] {good}", "text follows the array"),
    ):
        problem = post(server, PATH, text, status=400).json()
        expect(words in problem["detail"] and "part" not in problem, "wrong problem", problem)
    expect_equal(stored(server), [])


@test
def the_text_may_be_saved_in_many_ways(folder):
    server = Server(folder)
    parts = [append("/ä", "any", "ü"), plain("/b", {"n": 1})]
    array = json.dumps(parts, indent=2, ensure_ascii=False)
    texts = [array, "\ufeff" + array.replace("\n", "\r\n"), lines(*parts).replace("\n", "")]
    for text in texts:
        post(server, PATH, text.encode())
    post(server, PATH, gzip.compress(array.encode()), {"Content-Encoding": "gzip"})
    path = os.path.join(folder, "parts.json")
    for encoding, options in (("utf-16", ()), ("cp1252", ("--encoding", "windows-1252"))):
        with open(path, "w", encoding=encoding) as file:
            file.write(array)
        server.weir("transact", path, *options)
    expect_equal([(n, data) for n, _, data in stored(server)], [("/ä", "ü"), ("/b", '{"n":1}')] * 6)


@test
def the_limits_are_exact_and_name_the_part(folder):
    server = Server(folder, memory=256)
    conditions = [append("/a", 0)] * 16384
    expect_equal(len(send(server, conditions, 200)["parts"]), 16384)
    expect_equal(send(server, conditions + conditions, 413)["part"], 16384)
    many = [{"namespace": "/many", "events": [{}] * 65536}]
    expect_equal(send(server, many)["parts"][0]["count"], 65536)
    expect_equal(send(server, [*many, plain("/b", "x")], 413)["part"], 1)
    large = [plain("/large", "x" * 1000000)] * 15
    expect_equal(send(server, large, 413)["part"], 14)
    expect_words(transact(server, large, status=FAILED).stderr, "part 15", "14 MiB")
    send(server, large[:14])


@test
def wrong_requests_are_refused_and_counted(folder):
    server = Server(folder)
    body = lines(append("/a", 0, "x"))
    for query in ("?expect=1", "?replicas=2", "?once=no", "?namespace=/a"):
        expect_words(post(server, PATH + query, body, status=400).json()["detail"], "parameter")
    for headers in ({"Producer-Id": "p"}, {"Idempotency-Key": ""}, {"Content-Encoding": "gzip"}):
        post(server, PATH, body, headers, 400)
    post(server, PATH, body, {"Origin": "https://shop.example"}, 403)
    send(server, [append("/a", 0)], 400, {"Idempotency-Key": "k"})
    send(server, [append("/a", 1)], 412)
    expect_equal(ask(server, "GET", PATH, status=405).headers["allow"], "POST")
    counter = 'weir_produces_refused_total{{protocol="http",reason="{}"}}'
    metrics = scrape(server)
    expect_equal([metrics[counter.format(reason)] for reason in ("invalid", "denied")], [8, 1])
    expect_equal(stored(server), [])


@test
def wrong_commands_fail_before_they_connect(folder):
    command = ("--socket", os.path.join(folder, "none"), "transact")
    for arguments, status, words in (
        (("a", "b"), USAGE, "one file"),
        (("--key", ""), USAGE, "1 to 255 bytes"),
        ((os.path.join(folder, "absent"),), FAILED, "cannot read"),
        ((), FAILED, "no parts"),
    ):
        expect_words(run_weir(*command, *arguments, stdin="", status=status).stderr, words)


@test
def each_part_needs_its_right_and_a_page_may_read_the_answer(folder):
    path = os.path.join(folder, "weir.yaml")
    with open(path, "w", encoding="ascii") as file:
        file.write("http_origins: [https://shop.example]\n")
    server = Server(folder, "--config", path)
    add = ("access", "add", "--quiet", "--produce", "/a")
    token = server.weir(*add, "app", "--consume", "/limits").stdout.strip()
    url_token = server.weir(*add, "hook", "--url", "--expires", "1d").stdout.strip()
    server.weir("access", "on")
    headers = {"Authorization": f"Bearer {token}", "Origin": "https://shop.example"}
    allowed = [append("/a", "any", "x"), append("/limits", 0)]
    send(server, allowed, 401)
    post(server, f"{PATH}?token={url_token}", lines(allowed[0]), status=400)
    for denied in (append("/limits", 0, "x"), append("/b", 0), plain("/b", "x"), EVERY_KIND[-1]):
        expect_equal(send(server, [*allowed, denied], 403, headers)["part"], 2)
    answer = post(server, PATH, lines(*allowed), headers)
    expect_equal(answer.json()["number"], 1)
    expect_equal(answer.headers["access-control-allow-origin"], "https://shop.example")


@test
def a_full_disk_stores_nothing(folder):
    parts = [append("/n", 0, "x")]
    with small_disk(folder, 64) as disk:
        server = Server(disk, memory=512)
        fill_with_file(server, disk)
        send(server, parts, 507)
        expect_words(transact(server, parts, status=FAILED).stderr, "disk")


@test
def any_node_takes_a_transaction_while_there_is_a_majority(folder):
    parts = [append("/a", 0, "x"), append("/b", 0, "y")]
    with Cluster(folder, 3) as cluster:
        transact(cluster[1], parts, "--key", "k", "--timeout", "30s", seconds=40)
        for node in cluster.running():
            transact(node, [append("/a", 1)], "--timeout", "30s", seconds=40)
            expect(send(node, parts, headers={"Idempotency-Key": "k"})["repeated"], "stored twice")
            problem = send(node, [plain("/c", "z"), parts[1]], 412)
            expect_equal((problem["part"], problem["version"]), (1, 1))
        cluster[1].kill()
        cluster[2].kill()
        wait_until(
            lambda: cluster[3].weir("cluster", "status").stdout.count("  down  ") == 2,
            "the end of both links",
        )
        refused = transact(cluster[3], [append("/a", 1, "x")], status=NOT_STORED)
        expect_words(refused.stderr, "nothing was stored")
        expect_equal(send(cluster[3], [append("/a", 1, "x")], 503)["type"], "urn:weir:no_leader")


@test
def a_transaction_that_a_silent_leader_may_have_is_unknown(folder):
    parts = [append("/a", "any", "x"), plain("/b", "y")]
    path = os.path.join(folder, "parts.json")
    with open(path, "w", encoding="ascii") as file:
        file.write(lines(*parts))
    with Cluster(folder, 3) as cluster:
        transact(cluster[1], [append("/first", 0, "x")], "--timeout", "30s", seconds=40)
        leader = cluster[1].cluster_status()["leader"]
        *silent, node = sorted(cluster.running(), key=lambda each: each.number != leader)
        transact(node, [append("/first", 1)], "--timeout", "30s", seconds=40)
        for each in silent:
            each.freeze()
        command = node.weir_start("transact", path, "--key", "k", "--timeout", "2s")
        problem = send(node, parts, 520, {"Idempotency-Key": "k"})
        expect_equal((problem["type"], command.wait()), ("urn:weir:unknown_outcome", FAILED))
        expect_words(command.stderr.text(), "can be repeated safely")
        expect("nothing was stored" not in command.stderr.text(), "it says both", command.stderr)
        for each in silent:
            each.thaw()
        transact(node, parts, "--key", "k", "--timeout", "30s", seconds=40)
        expect_equal([name for name, _, _ in stored(node)], ["/first", "/a", "/b"])


@test
def a_trim_whose_bound_is_a_time_is_refused(folder):
    def trim(before, name="/a"):
        parts = [{"namespace": "/b", "events": [{"data": 1}]}]
        return json.dumps([*parts, {"namespace": name, "trim": {"before": before}}])

    with Cluster(folder, 2) as cluster:
        post(cluster[1], "/events/a?expect=0&split=lines", "1\n2\n")
        times = [1_600_000_000 * 1000**unit for unit in range(3)] + [20261121, 20261121103000]
        times += [2_000_000_000, 4_000_000_000]
        for node in cluster.running():
            for time in times:
                refusal = post(node, "/transactions", trim(time), status=400).json()
                expect(refusal["part"] == 1 and "keep 0" in refusal["detail"], time, refusal)
        post(node, "/transactions", trim(1_600_000_000 * 1000**3), status=400)
        refusal = post(node, "/transactions", trim(times[2], "/" + "a" * 200), status=400).json()
        expect_words(refusal["detail"], "keep 0", "weir rm --before")
        said = node.weir("transact", stdin=trim(times[0]), status=1).stderr
        expect("looks like a time, and the version is 2" in said, "the command's error", said)
        expect_equal(len(node.events("--linearizable")), 2, "events")
        for bound in (3, 999_999_999, 10**9, 2**31 - 1, 2**32, 10**12, 2**53 - 1):
            post(node, "/transactions", trim(bound))
        expect_equal(node.events("-n", "/a"), [], "events after a trim of all")


if __name__ == "__main__":
    main()
