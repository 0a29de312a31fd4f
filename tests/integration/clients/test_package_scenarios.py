#!/usr/bin/env python3
"""The same scenarios for every package in clients/, while nodes die and answers are cut off."""

import datetime
import functools
import json
import os
import pathlib
import time
import types

from harness.answer_cutter import AnswerCutter
from harness.certificates import Authority
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.metrics import scrape
from harness.nginx import start_nginx
from harness.package_client import COMPILED, MOMENT, PACKAGES, Client, numbers, remove, scenario
from harness.package_client import shown, subscribe, texts, work
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, free_port, main, test
from harness.weir_test import wait_until

LATER = datetime.datetime.now(datetime.UTC).replace(microsecond=0) + datetime.timedelta(days=1)
AT = f"{LATER:%Y-%m-%dT%H:%M:%S}Z"
EITHER = {"type": ["a", "c"]}


def read(client: Client, pattern: str, field: str = "text") -> list:
    return [event[field] for event in client.send("consume", patterns=[pattern]).items()]


def due_of(result: dict) -> datetime.datetime:
    return datetime.datetime.fromisoformat(result["due"])


def waiting(client: Client, pattern: str = "/**", field: str = "text") -> list:
    return [timer[field] for timer in client.ask("timers", pattern=pattern)]


@test
def nothing_is_lost_or_doubled_while_each_node_is_killed(folder):
    """All packages run at once, so that they share the elections."""
    count = 90
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        runs = {}
        for package in PACKAGES:
            subscribe(nodes[0], package, "--ack-wait", "2s", "--attempts", "0")
            producer, follower, worker, *counters = (Client(package, *nodes) for _ in range(5))
            follower.send("consume", patterns=[f"/{package}"], follow=True)
            runs[package] = producer, follower, worker, counters
        cluster.wait_equal()
        for package, (_, _, worker, _) in runs.items():
            worker.send("work", subscription=package, batch=5, reply=True)

        share = count // len(nodes)
        for round, victim in enumerate(nodes):
            for package, (producer, _, _, counters) in runs.items():
                for text in numbers(count)[round * share :][:share]:
                    producer.send("produce", namespace=f"/{package}", data=text, key=text)
                for counter in counters * 5:
                    counter.send("increment", namespace=f"/counters/{package}")
            producer.take("ok")
            victim.kill()
            for each, _, _, counters in runs.values():
                for client in [each] * (share - (each is producer)) + counters * 5:
                    client.take("ok")
            victim.start()
            cluster.wait_ready()

        for package in runs:
            replies = functools.partial(texts, nodes[0], f"/{package}/reply")
            wait_until(lambda: len(set(replies())) == count, f"all replies of {package}", 45)
            expect_equal(sorted(replies(), key=int), numbers(count), f"replies of {package}")
        cluster.wait_equal()
        for package, (producer, follower, _, _) in runs.items():
            expect_equal(texts(nodes[0], f"/{package}"), numbers(count), f"events of {package}")
            expect_equal(texts(nodes[0], f"/counters/{package}"), numbers(30), f"{package} counts")
            producer.ask("produce", namespace=f"/{package}", data="end", key="end")
            followed = [follower.take("item")["text"] for _ in range(count + 1)]
            expect_equal(followed, [*numbers(count), "end"], f"events that {package} followed")


@test
def readers_leave_a_node_that_is_cut_off(folder):
    """A job of that node ends the worker's long poll, which would otherwise take 20 s."""
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        for package in PACKAGES:
            subscribe(nodes[0], package)
        cluster.wait_equal()
        tails, workers = (
            [Client(package, *nodes, timeout=4 * MOMENT) for package in PACKAGES] for _ in range(2)
        )
        for package, tail, worker in zip(PACKAGES, tails, workers):
            tail.send("consume", patterns=[f"/tail/{package}"], follow=True)
            worker.send("work", subscription=package)

        jobs_done = set()  # a job may come again after a change of nodes, but not a tail's event

        def deliver(node, text, readers, prefix):
            for package, reader in zip(PACKAGES, readers):
                node.produce(prefix + package, text)
                while (found := reader.take("item")["text"]) in jobs_done and readers is workers:
                    pass
                expect_equal(found, text, f"the next event of {package}")
            jobs_done.update([text] if readers is workers else [])

        deliver(nodes[0], "before", tails, "/tail/")
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        wait_until(lambda: ask(nodes[0], "GET", "/readyz?read&reach=2", status=None).status == 503,
                   "the first node is cut off", 30)  # fmt: skip
        deliver(nodes[0], "minority", workers, "/")
        deliver(nodes[2], "majority", workers, "/")
        deliver(nodes[2], "majority", tails, "/tail/")
        for package in PACKAGES:
            nodes[0].produce(f"/tail/{package}", "late")
        cluster.proxy.rejoin()
        for tail in tails:
            expect_equal(tail.take("item")["text"], "late", f"the late event of {tail.package}")
        cluster.wait_equal()
        deliver(nodes[0], "healed", workers, "/")
        nodes[1].kill()
        nodes[2].kill()
        for text in "alone", "still alone":
            deliver(nodes[0], text, workers, "/")
            deliver(nodes[0], text, tails, "/tail/")


@test
def a_worker_stays_at_the_only_node_that_knows_its_subscription(folder):
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        wait_until(lambda: ask(nodes[0], "GET", "/readyz?read&reach=2", status=None).status == 503,
                   "the first node is cut off", 30)  # fmt: skip
        for package in PACKAGES:
            subscribe(nodes[0], package)
            worker = Client(package, *nodes, timeout=4 * MOMENT)
            worker.send("work", subscription=package)
            for text in "first", "second":
                nodes[0].produce(f"/{package}", text)
                expect_equal(worker.take("item")["text"], text, f"the next job of {package}")


@scenario
def repeats_each_kind_of_produce_with_a_lost_answer(folder, package):
    node = Server(folder)
    with AnswerCutter(node, 0) as cutter:
        keyed = Client(package, cutter, node).ask("produce", namespace="/a", data="key", key="k")
        expect(keyed["repeated"], "the first attempt was not stored", keyed)
        numbered = Client(package, cutter, node).ask("produce", namespace="/b", data="v", expect=0)
        expect_equal(numbered["number"], 1, "number")
        client = Client(package, cutter, node)
        plain = client.ask("produce_batch", namespace="/a", data=["plain", "batch"])
        expect(plain["repeated"], "the first attempt at the batch was not stored", plain)
        client = Client(package, cutter, timeout=MOMENT)
        client.fails("UnknownOutcome", "produce", namespace="/a", data="never answered", key="n")
    expect_equal(sorted(texts(node, "/*")), ["batch", "key", "never answered", "plain", "v"])


@scenario
def sends_a_plain_produce_to_another_node_if_the_first_is_down(folder, package):
    with Cluster(folder, 2) as cluster:
        client = Client(package, cluster[1], cluster[2])
        client.ask("produce", namespace="/a", data="first")
        cluster[1].kill()
        wait_until(cluster[2].may_produce, "the second node")
        client.ask("produce", namespace="/b", data="second")
        expect_equal(texts(cluster[2], "/b"), ["second"])
        cluster[2].kill()
        client = Client(package, cluster[1], cluster[2], timeout=0.3)
        client.fails("Unavailable", "produce", namespace="/a", data="third")
        client.fails("Unavailable", "consume", patterns=["/a"])


@scenario
def keeps_its_order_behind_a_proxy_that_alternates_between_parted_nodes(folder, package):
    with Cluster(folder, 3, env={"WEIR_HTTP": "open"}) as cluster:
        post(cluster[1], "/events/start?expect=any")
        cluster.wait_equal()
        leader = cluster[cluster[1].cluster_status()["leader"]]
        follower, alone = (node for node in cluster.running() if node is not leader)
        cluster.proxy.part([leader.number, follower.number], [alone.number])
        servers = "".join(f"server 127.0.0.1:{node.port};" for node in (alone, leader, follower))
        location = f"""proxy_set_header Host $http_host;
            location ~ ^/(events|transactions) {{ proxy_pass http://nodes; }}
            location / {{ proxy_pass http://127.0.0.1:{leader.port}; }}"""
        proxy = types.SimpleNamespace(port=free_port())
        start_nginx(folder, location, proxy.port, f"upstream nodes {{ {servers} }}")
        client = Client(package, proxy)
        keyed = ("produce", {"namespace": "/order/key", "data": "3", "key": "k"})
        rounds = [  # the answer to a repeat must not lower the last id
            ("1", ("produce", {"namespace": "/order/plain", "data": "2"}), keyed),
            ("4", keyed, ("produce", {"namespace": "/order/a", "data": "5", "expect": 0})),
            ("6", keyed, ("transact", {"parts": [{"namespace": "/order/b", "events": ["7"]}]})),
        ]
        for first, *others in rounds:
            post(alone, "/events/filler?split=lines", "raises the clock\n" * 1000)
            client.ask("produce", namespace="/order/plain", data=first)
            for command, arguments in others:
                client.ask(command, **arguments)
        expect_equal(texts(alone, "/order/*"), ["1", "4", "6"], "writes at the parted node")
        expect_equal(scrape(follower)["weir_last_ids_skipped_total"], 2, "ids after the repeats")
        cluster.proxy.heal()
        cluster.wait_equal()
        expect_equal(texts(leader, "/order/*"), numbers(7), "the order in the log")


@scenario
def resumes_reads_that_are_cut_off_or_stall(folder, package):
    node = Server(folder)
    node.produce_lines("/a", numbers(200))
    with AnswerCutter(node, 9000) as cutter, AnswerCutter(node, 9000, stalls=True) as staller:
        client = Client(package, cutter)
        for options, expected in (
            ({}, numbers(200)),
            ({"last": 120}, numbers(200)[80:]),
            ({"limit": 150, "follow": True}, numbers(150)),
        ):
            events = client.send("consume", patterns=["/a"], **options).items()
            expect_equal([event["text"] for event in events], expected, f"events with {options}")
        rest = client.send("consume", patterns=["/a"], start=events[-1]["cursor"]).items()
        expect_equal([event["text"] for event in rest], numbers(200)[150:])
        expect(cutter.cuts >= 6, "too few answers were cut off", cutter.cuts)

        client = Client(package, staller, node, timeout=3 * MOMENT)
        events = client.send("consume", patterns=["/a"]).items()
        expect_equal(([event["text"] for event in events], staller.cuts), (numbers(200), 1))


@scenario
def follows_the_latest_events_through_cuts_and_a_stall(folder, package):
    node = Server(folder)
    lines = [{"namespace": f"/a/{n}", "data": age} for age in ("old", "new") for n in range(100)]
    node.weir("produce", "--json", "-", stdin="".join(json.dumps(line) + "\n" for line in lines))
    with AnswerCutter(node, 9000) as cutter, AnswerCutter(node, 5000, stalls=True) as staller:
        client = Client(package, staller, cutter, timeout=2 * MOMENT)
        client.send("consume", patterns=["/a/*"], latest=True, follow=True, limit=101)
        events = [client.take("item") for _ in range(100)]
        node.produce("/a/0", "newer")
        view = [(event["namespace"], event["text"]) for event in events + client.items()]
        expect_equal(view, [(f"/a/{n}", "new") for n in range(100)] + [("/a/0", "newer")])
        expect(staller.cuts and cutter.cuts, "no answer was cut off")


@scenario
def reports_removed_events(folder, package):
    node = Server(folder)
    ids = node.produce("/a", "1", "2", "3")
    client = Client(package, node)
    cursor = client.send("consume", patterns=["/a"], limit=1).items()[0]["cursor"]
    remove(node, ids[1])
    detail = client.fails("Gone", "consume", patterns=["/a"], start=cursor)["detail"]
    if package not in COMPILED:
        expect("on_gone" in detail or "onGone" in detail, "the option is not named", detail)
    items = client.send("consume", patterns=["/a"], start=cursor, gone=True).items()
    expect_equal([item.get("text", "gone") for item in items], ["gone", "3"])


@scenario
def keeps_a_job_for_longer_than_its_lease(folder, package):
    node = Server(folder)
    subscribe(node, "slow", "--ack-wait", f"{MOMENT}s")
    node.produce("/slow", "job")
    holder = Client(package, node).send("work", subscription="slow", hold=True, stop_after=1)
    expect_equal(holder.take("item")["attempt"], 1, "attempt")
    rival = Client(package, node).send("work", subscription="slow", idle=2 * MOMENT)
    expect_equal(rival.items(), [], "jobs of the second worker")
    expect_equal(holder.send("go on").items(), [], "further jobs")
    counts = shown(node, "slow")
    expect_equal((counts["acknowledged"], counts["redelivered"]), (1, 0), "acknowledged, repeated")


@scenario
def gets_the_jobs_of_a_lost_answer_again(folder, package):
    node = Server(folder)
    subscribe(node, "mail", "--ack-wait", "5m")
    node.produce("/mail", "1", "2")
    with AnswerCutter(node, 400) as cutter:
        jobs = work(Client(package, cutter, node), "mail", stop_after=2)
    expect_equal(jobs, [("1", 1), ("2", 1)])


@scenario
def update_returns_the_first_result_of_its_key(folder, package):
    node = Server(folder)
    client = Client(package, node)
    opened = client.ask("produce", namespace="/a", data="100", expect=0)["id"]
    asked = {"namespace": "/a", "amount": 70}
    repeated = {"number": 2, "repeated": True}
    expect_equal(client.ask("withdraw", **asked, key="w1"), {"number": 2, "repeated": False})
    expect_equal(client.ask("withdraw", **asked, key="w1"), repeated, "a repeat without events")
    expect_equal(client.ask("withdraw", **asked, key="w1", raises=True), repeated, "one that fails")
    with AnswerCutter(node, 1000) as cutter:
        expect_equal(Client(package, cutter, node).ask("withdraw", **asked, key="w2"), None)
    client.fails("WeirError", "withdraw", **asked, key="w2", raises=True)
    expect_equal(texts(node, "/a"), ["100", "-70"], "events")
    remove(node, opened)
    expect_equal(client.ask("withdraw", **asked, key="w1"), repeated, "a repeat after a removal")
    client.fails("Gone", "withdraw", **asked, key="w2")


@scenario
def makes_a_pattern_of_a_name(folder, package):
    node = Server(folder)
    client = Client(package, node)
    names = ["/users/a1", "/users/a[1]", "/users/*", "/users/a?", "/users/a\\1", "/users/{a}"]
    for name in names:
        client.ask("produce", namespace=name, data="x")
    for name in names:
        events = client.send("consume", patterns=[client.ask("pattern_of", namespace=name)]).items()
        expect_equal([event["namespace"] for event in events], [name], "namespaces")


@scenario
def has_typed_errors(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("produce", namespace="/a", data="1", expect=0)
    client.fails("VersionConflict", "produce", namespace="/a", data="1", expect=0)
    client.fails("BadRequest", "consume", patterns=["/a/**b"])
    client.fails("NotFound", "work", subscription="missing")
    token = node.weir("access", "add", "shop", "--produce", "/a").lines[0]
    node.weir("access", "add", "boss", "--admin")
    node.weir("access", "on")
    client.fails("Denied", "produce", namespace="/a", data="2")
    client = Client(package, node, token=token)
    expect_equal(client.ask("produce", namespace="/a", data="2", expect=1)["number"], 2, "number")
    client.fails("Denied", "consume", patterns=["/a"], follow=True)


@scenario
def stores_nothing_on_a_full_disk_and_goes_on_afterwards(folder, package):
    with small_disk(folder, 64) as disk:
        node = Server(disk)
        client, impatient = Client(package, node), Client(package, node, timeout=2 * MOMENT)
        client.ask("produce", namespace="/a", data="before")
        fill_with_file(node, disk)
        expect_equal(read(client, "/a"), ["before"])
        client.send("produce", namespace="/a", data="after", key="k")
        detail = impatient.fails("Unavailable", "produce", namespace="/a", data="no")["detail"]
        expect("disk" in detail, "the error does not name the cause", detail)
        os.unlink(os.path.join(disk, "filler"))
        client.take("ok")
        expect_equal(texts(node, "/a"), ["before", "after"])


@scenario
def renews_a_token_that_expires_amid_a_tail_and_a_job(folder, package):
    node = Server(folder)
    rights = ("--produce", "**", "--consume", "/waiting", "--consume", "/held")
    old, new = (node.weir("access", "add", name, *rights).lines[0] for name in ("old", "new"))
    admin = {"WEIR_TOKEN": node.weir("access", "add", "boss", "--admin").lines[0]}
    for name in ("waiting", "held"):
        subscribe(node, name, "--ack-wait", "5m")
        node.produce(f"/{name}", "1")
    node.weir("access", "on")
    file = pathlib.Path(folder, "token")
    file.write_text(old)
    producer, tail, waiting, holder = (Client(package, node, token_file=file) for _ in range(4))
    fixed = Client(package, node, token=old)
    producer.ask("produce", namespace="/held", data="2")
    for client in (tail, fixed):
        client.send("consume", patterns=["/waiting"], follow=True)
    waiting.send("work", subscription="waiting")
    holder.send("work", subscription="held", hold=True)
    for client in (tail, fixed, waiting, holder):
        expect_equal(client.take("item")["text"], "1")

    file.write_text(new)
    node.weir("access", "change", "old", "--expires", "2s", env=admin)
    expect_equal(fixed.take("error"), "Denied", "the end of a tail with a fixed token")
    producer.ask("produce", namespace="/waiting", data="2")
    for client in (tail, waiting, holder.send("go on")):
        expect_equal(client.take("item")["text"], "2")
    producer.fails("Denied", "consume", patterns=["/other"], follow=True)

    file.write_text(old)
    expect_equal(read(producer, "/waiting"), ["1", "2"], "events, with the remembered token")
    node.weir("access", "remove", "new", env=admin)
    for client in (tail, waiting, producer.send("produce", namespace="/a", data="3")):
        expect_equal(client.take("error"), "Denied", "the result of a renewal that is refused")
        said = client.process.stdout.text() + client.process.stderr.text()
        expect(old not in said and new not in said, "a token was printed", said)


@scenario
def never_uses_a_node_of_a_foreign_cluster(folder, package):
    own, foreign = (Server(os.path.join(folder, name), start=False) for name in ("own", "foreign"))
    for node, text in ((own, "1"), (foreign, "foreign")):
        os.mkdir(node.folder)
        subscribe(node.start(), "a")
        node.produce("/a", text)
    own_id, foreign_id = (ask(n, "GET", "/livez").headers["weir-cluster"] for n in (own, foreign))
    producer, tail, worker = (Client(package, own, foreign) for _ in range(3))
    expect_equal(read(producer, "/a"), ["1"])
    tail.send("consume", patterns=["/a"], follow=True).take("item")
    expect_equal(work(worker, "a", stop_after=1), [("1", 1)])

    own.stop()
    producer.send("produce", namespace="/a", data="2", key="2")
    worker.send("work", subscription="a")
    stranger = Client(package, foreign, cluster=own_id)
    refusal = stranger.fails("Unavailable", "produce", namespace="/a", data="stray")
    expect(foreign_id in refusal["detail"], "the error does not name the cluster", refusal)
    own.start()
    producer.take("ok")
    Client(package, foreign, own, cluster=own_id).ask("produce", namespace="/a", data="3")
    for client in (tail, worker):
        expect_equal([client.take("item")["text"] for _ in range(2)], ["2", "3"])
    expect_equal(texts(foreign, "/a"), ["foreign"], "the events of the foreign cluster")


@scenario
def keeps_odd_names_keys_and_attributes(folder, package):
    node = Server(folder)
    client = Client(package, node)
    words = ["a b", "a+b", "a%20b", "a&b=c#d?", "../a", "\"a\\'", "a,b;c", "é日本😀", "[*]"]
    for number, word in enumerate(words):
        name = f"/odd/{word}"
        event = {"namespace": name, "data": word, "key": f'"{number}\\ x', "expect": 0}
        for is_repeat in (False, True):
            produced = client.ask("produce", **event, attributes={"note": word})
            expect_equal(produced["repeated"], is_repeat, f"repeated, in {name}")
        expect_equal(client.ask("increment", namespace=name)["number"], 2, f"number in {name}")
        client.ask("transact", parts=[{"namespace": name, "events": [word], "expect": 2}])
        pattern = client.ask("pattern_of", namespace=name)
        events = client.send("consume", patterns=[pattern]).items()
        found = [(each["namespace"], each["text"]) for each in events]
        expect_equal(found, [(name, word), (name, "2"), (name, word)])
        expect(events[0]["attributes"]["note"] in (word, [word]), "wrong attributes", events[0])
    stored = [(each["namespace"], each["attributes"]) for each in node.events()[::3]]
    expect_equal(stored, [(f"/odd/{word}", {"note": word}) for word in words], "stored events")
    node.produce("/tags", "x", options=("--attr=tag=a", "--attr=tag=b"))
    expect_equal(read(client, "/tags", "attributes"), [{"tag": ["a", "b"]}])


@scenario
def keeps_every_byte_of_the_data(folder, package):
    node = Server(folder)
    client = Client(package, node)
    text = ["", "\0\r\n\t\x7f\"\\", "\ufeff\u2028\ufffd", '{ "a": 1.0 }', "null", "é😀" * 100_000]
    binary = [bytes(range(256)), b"\xed\xa0\x80", b"\xc0\x80", b"a\xc3", b"\xff\xfe" * 500_000]
    data = [each.hex() for each in (*map(str.encode, text), *binary)]
    for each in data:
        client.ask("produce", namespace="/single", hex=each)
    expect_equal(client.ask("produce_batch", namespace="/batch", hex=data)["count"], len(data))
    for namespace in ("/single", "/batch"):
        found = zip(data, read(client, namespace, "hex"), strict=True)
        expect_equal([sent[:40] for sent, got in found if sent != got], [], f"data in {namespace}")
        stored = [ask(node, "GET", f"/event/{id}?raw") for id in read(client, namespace, "id")]
        expect([each.body.hex() for each in stored] == data, f"{namespace} has other bytes")


@scenario
def checks_the_authority_and_the_name_of_a_certificate(folder, package):
    own, other = (Authority(os.path.join(folder, name), name) for name in ("own", "other"))
    certificate, key = own.sign("node", "IP:127.0.0.1")
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    client = Client(package, node, base="https://127.0.0.1", ca=own.file)
    client.ask("produce", namespace="/a", data="1")
    client.send("consume", patterns=["/a"], follow=True).take("item")
    for host, ca in (("127.0.0.1", None), ("127.0.0.1", other.file), ("localhost", own.file)):
        doubter = Client(package, node, base=f"https://{host}", ca=ca)
        doubter.fails("Unavailable", "produce", namespace="/a", data="untrusted")
    node.restart().produce("/a", "2")
    expect_equal(client.take("item")["text"], "2")


@scenario
def stores_a_transaction_once_or_not_at_all(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("produce_batch", namespace="/limit", data=["1", "2"], expect=0)
    parts = [
        {"namespace": "/a", "events": ["3", "4"], "expect": 0},
        {"namespace": "/limit", "expect": 1},
        {"namespace": "/mail", "events": ["5"]},
    ]
    conflict = client.fails("VersionConflict", "transact", parts=parts, key="t")
    expect_equal((conflict["part"], conflict["version"]), (1, 2), "part and version")
    parts[1]["expect"] = 2
    first, again = (client.ask("transact", parts=parts, key="t") for _ in range(2))
    results = [(each["count"], each["version"]) for each in first["parts"]]
    expect_equal(results, [(2, 2), (0, 2), (1, None)], "counts and versions")
    expect_equal((first["repeated"], again["repeated"], again["parts"]), (False, True, []))
    with AnswerCutter(node, 0) as cutter:
        mail, trim = {"namespace": "/mail", "events": ["6"]}, {"namespace": "/limit", "keep": 1}
        expect(Client(package, cutter, node).ask("transact", parts=[mail])["repeated"], "no repeat")
        Client(package, cutter, node).fails("UnknownOutcome", "transact", parts=[trim])
    expect_equal(texts(node, "/*"), numbers(6)[1:])


@scenario
def returns_unhandled_jobs_when_it_stops(folder, package):
    node = Server(folder)
    subscribe(node, "mail", "--ack-wait", "1h", "--attempts", "1")
    node.produce("/mail", *numbers(5))
    client = Client(package, node)
    jobs = work(client, "mail", batch=5, stop_after=2)
    client.process.kill()
    jobs += work(Client(package, node), "mail", stop_after=3)
    expect_equal(sorted(jobs), [(text, 1) for text in numbers(5)], "jobs and attempts")
    expect_equal(shown(node, "mail")["acknowledged"], 5, "acknowledged")


@scenario
def keeps_the_order_of_a_group_key_when_a_job_of_a_batch_fails(folder, package):
    node = Server(folder)
    subscribe(node, "mail", "--group-key", "namespace")
    node.produce("/mail", *numbers(4))
    jobs = work(Client(package, node), "mail", batch=10, fail=1, delay=0, stop_after=8)
    expect_equal(jobs, [(text, attempt) for text in numbers(4) for attempt in (1, 2)])


@scenario
def works_and_tails_through_an_outage_longer_than_its_timeout(folder, package):
    node = Server(folder)
    subscribe(node, "a")
    node.produce("/a", "1")
    tail, worker = (Client(package, node, timeout=2 * MOMENT) for _ in range(2))
    tail.send("consume", patterns=["/a"], follow=True).take("item")
    work(worker, "a", stop_after=1)
    worker.send("work", subscription="a")
    node.stop()
    Client(package, node, timeout=3 * MOMENT).fails("Unavailable", "consume", patterns=["/a"])
    node.start().produce("/a", "2")
    expect_equal([client.take("item")["text"] for client in (tail, worker)], ["2", "2"])


@scenario
def leaves_the_backoff_to_the_subscription(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("subscribe", name="mail", patterns=["/mail"], retry_delay=3600)
    node.produce("/mail", "1")
    expect_equal(work(client, "mail", fail=1, delay=0, stop_after=2), [("1", 1), ("1", 2)])
    node.produce("/mail", "2")
    expect_equal(work(client, "mail", fail=1, stop_after=1), [("2", 1)])
    expect_equal(work(client, "mail", idle=1.5), [], "jobs during the delay")

    client.ask("subscribe", name="quick", patterns=["/quick"], retry_delay=0.2)
    node.produce("/quick", "3")
    began = time.monotonic()
    expect_equal(work(client, "quick", fail=2, stop_after=3), [("3", 1), ("3", 2), ("3", 3)])
    expect(time.monotonic() - began > 0.5, "the second delay was not doubled")


@scenario
def changes_a_subscription_and_can_still_subscribe(folder, package):
    node = Server(folder)
    client = Client(package, node)
    definition = {"name": "mail", "patterns": ["/mail"], "attempts": 3}
    client.ask("subscribe", **definition)
    client.ask("change", name="mail", attempts=0, ack_wait=90, concurrency=7)
    client.ask("change", name="mail", retry_delay=0.25, retry_delay_max=60)
    client.ask("subscribe", **definition)
    keys = ("attempts", "ack_wait_ms", "concurrency", "retry_delay_ms", "retry_delay_max_ms")
    expect_equal(list(map(shown(node, "mail").get, keys)), [0, 90_000, 7, 250, 60_000])
    client.fails("Conflict", "subscribe", name="mail", patterns=["/other"])
    client.fails("NotFound", "change", name="missing", attempts=1)
    subscribe(node, "plain")
    client.ask("subscribe", name="plain", patterns=["/plain"])


@scenario
def sets_lists_shows_and_cancels_timers(folder, package):
    node = Server(folder)
    client = Client(package, node)
    large = client.ask("produce", namespace="/a/large", data="x" * 2000, at=AT)
    soon = client.ask("produce", namespace="/a/soon", data="soon", delay=3600)
    expect_equal(due_of(large), LATER, "the due time")
    expect(22.5 < (LATER - due_of(soon)).total_seconds() / 3600 < 23.1, "a wrong delay", soon)
    client.ask("produce_batch", namespace="/b", data=numbers(1001), delay=7200)
    expect_equal(waiting(client, "/b"), numbers(1001), "timers on two pages")
    expect_equal(waiting(client, "/a/*", "id"), [soon["timer"], large["timer"]])
    expect_equal(waiting(client, "/a/*", "cut"), [False, True])
    whole = client.ask("timer", id=large["timer"])
    found = whole["namespace"], due_of(whole), whole["text"], whole["cut"]
    expect_equal(found, ("/a/large", LATER, "x" * 2000, False))
    expect_equal([client.ask("cancel_timer", id=soon["timer"]) for _ in range(2)], [True, True])
    client.fails("NotFound", "timer", id=soon["timer"])
    expect_equal(waiting(client, "/a/*", "id"), [large["timer"]])
    client.fails("BadRequest", "produce", namespace="/c", data="x", delay=11 * 366 * 86400)
    client.fails("BadRequest", "timers", pattern="/a/**b")

    times = {"delay": 0}, {"at": "1970-01-01T00:00:00Z"}, {"delay": 0.2}
    timers = [client.ask("produce", namespace="/c", data="x", **each) for each in times]
    # A past time is raised to the present, which may lie on either side of the first due time.
    ids = [each["timer"] for each in sorted(timers, key=due_of)]
    fired = client.send("consume", patterns=["/c"], follow=True, limit=3).items()
    expect_equal([client.ask("cancel_timer", id=id) for id in ids], [False] * 3, "late cancels")
    stored = [(event["id"], event["attributes"]["timer"]) for event in node.events()]
    expect_equal(stored, [(event["id"], id) for event, id in zip(fired, ids)], "all events")


@scenario
def sets_and_cancels_timers_in_transactions(folder, package):
    node = Server(folder)
    client = Client(package, node)
    parts = [
        {"namespace": "/order", "events": ["placed"], "expect": 0},
        {"namespace": "/timeout", "events": ["expired"], "at": AT},
        {"namespace": "/mail", "events": ["thanks"], "delay": 0},
    ]
    _, timeout, mail = client.ask("transact", parts=parts)["parts"]
    expect_equal(due_of(timeout), LATER, "the due time")
    client.send("consume", patterns=["/mail"], follow=True, limit=1).items()
    parts = [
        {"namespace": "/order", "events": ["paid"], "expect": 0},
        {"namespace": "/timeout", "cancel": timeout["timer"]},
        {"namespace": "/mail", "cancel": mail["timer"]},
    ]
    client.fails("VersionConflict", "transact", parts=parts)
    expect_equal(waiting(client), ["expired"], "timers after a conflict")
    parts[0]["expect"] = 1
    _, *cancels = client.ask("transact", parts=parts)["parts"]
    expect_equal([each["cancelled"] for each in cancels], [True, False])
    expect_equal((waiting(client), texts(node, "/*")), ([], ["placed", "thanks", "paid"]))


@scenario
def sets_a_timer_once_and_cancels_it_truly_if_the_answer_is_lost(folder, package):
    node = Server(folder)
    client = Client(package, node)
    with AnswerCutter(node, 0) as cutter:

        def ask_twice(do, **arguments):
            cuts = cutter.cuts
            answer = Client(package, cutter, node).ask(do, **arguments)
            expect(cutter.cuts > cuts, "no answer was lost")
            return answer

        first = ask_twice("produce", namespace="/a", data="1", delay=3600)
        second = ask_twice("produce", namespace="/a", data="2", at=AT)
        ask_twice("transact", parts=[{"namespace": "/a", "events": ["3"], "at": AT}])
        expect_equal(waiting(client), numbers(3))
        ids = waiting(client, field="id")
        expect_equal([first["timer"], second["timer"]], ids[:2], "the ids in the repeats")
        expect_equal(ask_twice("cancel_timer", id=ids[0]), True)
        alone, beside = ({"namespace": "/a", "cancel": id} for id in ids[1:])
        expect_equal(ask_twice("transact", parts=[alone])["parts"][0]["cancelled"], True)
        repeat = ask_twice("transact", parts=[{"namespace": "/b", "events": ["paid"]}, beside])
    expect_equal((repeat["repeated"], repeat["parts"]), (True, []), "a repeat has no results")
    expect_equal((waiting(client), texts(node, "/*")), ([], ["paid"]))
    expect_equal(client.ask("cancel_timer", id=ids[2]), True, "the result of a further cancel")


@scenario
def parks_a_job_at_once(folder, package):
    node = Server(folder)
    subscribe(node, "mail", "--attempts", "0")
    client = Client(package, node)
    for way in "call", "handler":
        node.produce("/mail", way)
        expect_equal(work(client, "mail", park=way, stop_after=1), [(way, 1)])
    parked = functools.partial(node.events, "-n", "/$weir/parked/mail")
    wait_until(lambda: len(parked()) == 2, "the parked copies")
    found = [(event["data"], event["attributes"]["reason"]) for event in parked()]
    expect_equal(found, [("call", "hopeless"), ("handler", "hopeless")])


@scenario
def a_worker_that_ends_when_idle_is_away_and_one_that_leaves_early_is_silent(folder, package):
    node = Server(folder, "--follower-timeout=1s")
    client = Client(package, node)
    for name in "cron", "left":
        client.ask("subscribe", name=name, patterns=["/mail"])
    node.produce("/mail", "1")
    expect_equal(work(client, "cron", idle=0.3), [("1", 1)])
    expect_equal(work(client, "left", stop_after=1), [("1", 1)])
    node.produce("/mail", "2")

    def states():
        return [row["state"] for row in node.weir("followers", "-o", "json").json_lines()]

    wanted = ["silent", "silent" if package == "elixir" else "away"]  # it has no idle time
    wait_until(lambda: states() == wanted, f"the states {wanted}")


@scenario
def pauses_a_subscription_and_limits_its_rate(folder, package):
    node = Server(folder)
    client = Client(package, node)

    def expect_state(paused, rate):
        for state in client.ask("state", name="mail"), shown(node, "mail"):
            expect_equal((state["paused"], state["rate"]), (paused, rate), "paused, and the rate")

    client.ask("subscribe", name="mail", patterns=["/mail"])
    expect_state(False, None)
    client.ask("pause", name="mail", paused=True)
    client.ask("limit_rate", name="mail", per_minute=1)
    client.ask("subscribe", name="mail", patterns=["/mail"])
    expect_state(True, "1/1m")
    node.produce("/mail", *numbers(3))
    expect_equal(work(client, "mail", idle=0.3), [], "jobs during the pause")
    client.ask("pause", name="mail", paused=False)
    expect_equal(work(client, "mail", stop_after=1), [("1", 1)])
    expect_equal(work(client, "mail", idle=0.3), [], "further jobs in that minute")
    client.ask("limit_rate", name="mail", per_minute=0)
    expect_state(False, None)
    expect_equal(work(client, "mail", stop_after=2), [("2", 1), ("3", 1)])
    client.fails("NotFound", "pause", name="missing", paused=True)
    client.fails("NotFound", "state", name="missing")


@scenario
def selects_any_of_several_values_and_warns_of_demanding_all(folder, package):
    node = Server(folder)
    for type in "abc":
        node.produce("/a", type, options=(f"--attr=type={type}", "--attr=shop=north"))
    node.produce("/a", "south", options=("--attr=type=a", "--attr=shop=south"))
    selection = {"patterns": ["/a"], "attributes": {"shop": ["north"]}, "any_attributes": EITHER}
    client = Client(package, node)
    for options in {}, {"follow": True, "limit": 2}:
        events = client.send("consume", **selection, **options).items()
        expect_equal([event["text"] for event in events], ["a", "c"], f"events with {options}")
    client.ask("subscribe", name="a", **selection)
    expect_equal(work(client, "a", stop_after=2), [("a", 1), ("c", 1)])
    mistake = "BadRequest" if package == "go" else "WeirError" if package == "java" else "Mistake"
    client.fails(mistake, "consume", patterns=["/a"], any_attributes={"type": []})

    warning = "must have all the given values"
    expect(warning not in client.process.stderr.text(), "a needless warning")
    expect_equal(client.send("consume", patterns=["/a"], attributes=EITHER).items(), [])
    client.process.stderr.wait_line(warning)
    other = Client(package, node)
    other.ask("subscribe", name="both", patterns=["/a"], attributes=EITHER)
    other.process.stderr.wait_line(warning)


@scenario
def tells_an_unknown_path_from_a_missing_timer(folder, package):
    node = Server(folder)
    (id,) = node.produce("/a", "not a timer")
    Client(package, node).fails("NotFound", "timer", id=id)
    stray = Client(package, types.SimpleNamespace(port=f"{node.port}/elsewhere"))
    for do, arguments in (
        ("timer", {"id": id}),
        ("produce", {"namespace": "/a", "data": "x"}),
        ("transact", {"parts": [{"namespace": "/a", "events": ["x"]}]}),
        ("consume", {"patterns": ["/a"]}),
    ):
        detail = stray.fails("WeirError", do, **arguments)["detail"]
        expect("upgrade weir on all nodes, or check the URL" in detail, f"{do}: no advice", detail)


main()
