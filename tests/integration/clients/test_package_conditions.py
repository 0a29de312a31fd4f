#!/usr/bin/env python3
"""Every package in clients/ among timeouts, proxies, many callers, deployments and slow links."""

import contextlib
import json
import os
import pathlib
import time

from harness.answer_cutter import AnswerCutter
from harness.certificates import Authority
from harness.cluster import Cluster
from harness.http_front import HttpFront, Seen
from harness.http_requests import ask
from harness.package_callers import callers_of, expect_stored, failures, outcomes, start
from harness.package_client import (
    COMPILED,
    MOMENT,
    PACKAGES,
    Client,
    numbers,
    remove,
    scenario,
    shown,
    subscribe,
    texts,
    work,
)
from harness.raw_http import open_tails
from harness.silent_address import SilentAddress
from harness.slow_proxy import SlowProxy
from harness.weir_test import (
    Server,
    deadline_in,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    wait_until,
)

TLS = "https://127.0.0.1"


@scenario
def leaves_a_frozen_node_although_each_call_is_cancelled(folder: str, package: str) -> None:
    with Cluster(folder, 2) as cluster:
        client = Client(package, cluster[1], cluster[2], timeout=4 * MOMENT)
        client.ask("produce", namespace="/a", data="first")
        cluster.wait_equal()
        cluster[1].freeze()
        count, deadline = 0, deadline_in(30 * MOMENT)
        event = {"namespace": "/a", "cancel_after": MOMENT / 2}
        while client.ask("produce", **event, data=str(count)).get("cancelled"):
            count += 1
            expect(time.monotonic() < deadline, f"all {count} calls were cancelled")
        expect(count > 0, "the frozen node has answered")
        cluster[1].thaw()
        cluster.wait_equal()
        stored = texts(cluster[2], "/a")
        expect(str(count) in stored and len(set(stored)) == len(stored), "wrong events", stored)


@scenario
def leaves_the_delay_of_a_failed_job_to_the_node(folder: str, package: str) -> None:
    node = Server(folder)
    node.produce("/a", "1")
    with HttpFront(node) as front:
        client = Client(package, front)
        client.ask("subscribe", name="a", patterns=["/a"])
        began = time.monotonic()
        expect_equal(work(client, "a", fail=1, stop_after=2), [("1", 1), ("1", 2)])
        expect(time.monotonic() - began >= 0.99, "the second attempt came at once")
        [nack] = [each for each in front.requests if "/nack" in each.target]
    expect("delay" not in nack.target + nack.body.decode(), "the package chose a delay", nack)


@scenario
def a_reply_has_the_correlation_that_the_node_gave(folder: str, package: str) -> None:
    node = Server(folder)
    subscribe(node, "a")
    client = Client(package, node)
    wanted = [client.ask("produce", namespace="/a", data="x")["id"]]
    for value in "own é", {"base64": "/wA="}:
        event = {"namespace": "/a", "data": "x", "attributes": {"correlation": value}}
        node.weir("produce", "--json", "-", stdin=json.dumps(event))
        wanted.append(value)
    wanted.append(client.ask("produce", namespace="/a", data="x", delay=0)["timer"])
    work(client, "a", reply=True, stop_after=len(wanted))
    replies = node.events("-n", "/a/reply")
    found = [(reply["parent"], reply["attributes"]["correlation"]) for reply in replies]
    expect_equal(found, list(zip([job["id"] for job in node.events("-n", "/a")], wanted)))


@scenario
def an_update_fails_at_a_plain_event_unless_it_may_skip_it(folder: str, package: str) -> None:
    node = Server(folder)
    client = Client(package, node)
    node.produce("/a", "100", options=("--expect", "none"))
    [plain] = node.produce("/a", "-100", options=("--key", "k"))
    refusal = client.fails("Conflict", "withdraw", namespace="/a", amount=90)
    for remedy in "and a new key", "weir rm ID", "a new namespace":
        expect(remedy in refusal["detail"], f"the error does not say '{remedy}'", refusal)
    expect_equal(texts(node, "/a"), ["100", "-100"], "events")
    asked = {"namespace": "/a", "amount": 5, "key": "w"}
    expect_equal(client.ask("withdraw", **asked, skip_plain=True), {"number": 2, "repeated": False})
    expect_equal(client.ask("withdraw", **asked), {"number": 2, "repeated": True}, "a repeat")
    remove(node, plain)
    expect_equal(client.ask("withdraw", namespace="/a", amount=5)["number"], 3, "the number")
    expect("plain" not in client.process.stderr.text(), "a needless warning")


def mistake_in(package: str) -> str:
    return {"go": "BadRequest", "java": "WeirError"}.get(package, "Mistake")


@scenario
def an_update_that_resumes_its_read_still_fails_at_a_plain_event(folder: str, package: str) -> None:
    node = Server(folder)
    node.produce("/a", "100", options=("--expect", "none"))
    [plain] = node.produce("/a", "-100")
    node.produce("/a", *["0"] * 100, options=("--expect", "any"))
    with AnswerCutter(node, 8000) as cutter:
        client = Client(package, cutter)
        client.fails("Conflict", "withdraw", namespace="/a", amount=90)
        expect(cutter.cuts > 0, "the read was not cut off")
        remove(node, plain)
        client = Client(package, cutter, node)
        expect_equal(client.ask("withdraw", namespace="/a", amount=90)["number"], 102, "the number")


@scenario
def an_id_begins_a_range_but_does_not_continue_a_read(folder: str, package: str) -> None:
    node = Server(folder)
    client = Client(package, node)
    ids = node.produce_lines("/a", ["1", "2", "3"])
    for id in ids[1], "2.1":
        refusal = client.fails(mistake_in(package), "consume", patterns=["/a"], start=id)
        expect("range of" in refusal["detail"], "the error has no remedy", refusal)
    events = client.send("consume", patterns=["/a"], from_id=ids[1]).items()
    expect_equal([event["id"] for event in events], ids[1:], "the range")


@scenario
def a_read_ends_before_a_time(folder: str, package: str) -> None:
    node = Server(folder)
    client = Client(package, node)
    for text in "123":
        node.produce("/a", text)
    until = node.events()[2]["timestamp"]
    events = client.send("consume", patterns=["/a"], until=until).items()
    expect_equal([event["text"] for event in events], ["1", "2"], "the events")


@scenario
def a_null_attribute_is_absent(folder: str, package: str) -> None:
    if package in ("go", "rust"):
        return  # their types have no null
    node = Server(folder)
    client = Client(package, node)
    client.ask("produce", namespace="/a", data="x", attributes={"user": None, "note": ""})
    expect_equal([event["attributes"] for event in node.events()], [{"note": ""}], "attributes")
    for option in "attributes", "any_attributes":  # to drop the condition would select everything
        client.fails(mistake_in(package), "consume", patterns=["/a"], **{option: {"user": None}})


def refusal_of_reply(client: Client, node: Server) -> dict:
    """Returns the error of a reply to a job in /a."""
    node.produce("/a", "x")
    client.send("work", subscription="a", reply=True, stop_after=1).take("item")
    line = client.line()
    expect_equal(texts(node, "/a/reply"), [], "replies")
    return line


@scenario
def a_reply_that_its_subscription_would_get_is_refused(folder: str, package: str) -> None:
    node = Server(folder)
    subscribe(node, "a", "-n", "/a/*")
    line = refusal_of_reply(Client(package, node), node)
    expect(line.get("error") == "BadRequest" and "own reply" in line["detail"], "no refusal", line)


@scenario
def a_reply_needs_a_new_node(folder: str, package: str) -> None:
    node = Server(folder)
    subscribe(node, "a")
    with HttpFront(node) as front:
        front.edit = lambda piece: piece.replace(b'"correlation"', b'"unknown_key"')  # as in 1.3.0
        line = refusal_of_reply(Client(package, front), node)
    expect("upgrade" in line.get("detail", ""), "no advice", line)


@scenario
def waits_while_a_proxy_answers_429(folder: str, package: str) -> None:
    node = Server(folder)
    subscribe(node, "a")
    with HttpFront(node) as first, HttpFront(node) as second, HttpFront(node) as third:
        first.refusals = second.refusals = third.refusals = 3
        tail, worker, producer = (Client(package, front) for front in (first, second, third))
        tail.send("consume", patterns=["/a"], follow=True)
        worker.send("work", subscription="a")
        producer.ask("produce", namespace="/a", data="1")
        for client in tail, worker:
            expect_equal(client.take("item")["text"], "1")
            client.process.stderr.wait_line("429")

        third.refusals, third.retry_after, began = 1, 1, time.monotonic()
        producer.ask("produce", namespace="/a", data="2")
        expect(time.monotonic() - began >= 0.99, "Retry-After was ignored")
        third.refusals = 10**6
        impatient = Client(package, third, timeout=MOMENT)
        detail = impatient.fails("Unavailable", "produce", namespace="/a", data="no")["detail"]
        expect("429" in detail, "the error does not name the status", detail)
    expect_equal(texts(node, "/a"), ["1", "2"])


@scenario
def keeps_its_job_while_a_proxy_answers_429(folder: str, package: str) -> None:
    if package in COMPILED:
        return  # their workers settle the jobs themselves, and log a failure
    node = Server(folder)
    for name, options in {"ack": {}, "reply": {"reply": True, "idle": 30}}.items():
        subscribe(node, name, "--ack-wait", "1h")
        node.produce(f"/{name}", "x")
        with HttpFront(node) as front:
            client = Client(package, front, timeout=MOMENT)
            client.send("work", subscription=name, hold=True, stop_after=1, **options).take("item")
            front.refusals, front.retry_after = 3, MOMENT
            expect_equal(client.send("go on").items(), [], "further jobs")
            expect_equal(front.refusals, 0, "the remaining refusals")
            expect(front.requests[-1].target.endswith("/ack"), "no ack", front.requests[-1])
    expect_equal(texts(node, "/reply/reply"), ["X"])


@scenario
def outlasts_a_token_function_that_fails_or_hangs(folder: str, package: str) -> None:
    node = Server(folder)
    token = node.weir("access", "add", "boss", "--admin").lines[0]
    for name in "fail", "hang":
        subscribe(node, name)
        node.produce(f"/{name}", name)
    node.weir("access", "on")
    clients = {}
    for name in "fail", "hang":
        file = pathlib.Path(folder, name)
        file.write_text(name)
        tail, worker = (Client(package, node, token_file=file, timeout=MOMENT) for _ in range(2))
        tail.send("consume", patterns=[f"/{name}"], follow=True)
        clients[file] = tail, worker.send("work", subscription=name)
    bounded = Client(package, node, token_file=pathlib.Path(folder, "fail"))
    bounded.send("produce", namespace="/a", data="no").take("error")
    for file, pair in clients.items():
        for client in pair:
            client.process.stderr.wait_line("token function(?! hangs$)", 45)
        file.with_name("new").write_text(token)
        file.with_name("new").replace(file)
        for client in pair:
            expect_equal(client.take("item")["text"], file.name)
            expect(token not in client.process.stderr.text(), "the token was printed")


@scenario
def outlasts_a_token_function_that_hangs_in_an_ordinary_call(folder: str, package: str) -> None:
    node = Server(folder)
    token = node.weir("access", "add", "boss", "--admin").lines[0]
    subscribe(node, "a")
    node.produce("/a", "1")
    node.weir("access", "on")
    file = pathlib.Path(folder, "token")
    # Java's function then ignores interrupts, like a read from a socket.
    file.write_text("stick" if package == "java" else "hang")
    client = Client(package, node, token_file=file, timeout=MOMENT)
    client.send("produce", namespace="/a", data="no").take("error")
    file.write_text(token)
    expect_equal(client.send("work", subscription="a").take("item")["text"], "1")


def check_pool(folder: str, package: str, count: int) -> None:
    authority = Authority(os.path.join(folder, f"authority-{package}"))
    os.mkdir(home := os.path.join(folder, package))
    node = Server(home)
    callers = [[event | {"key": event["data"]}] for (event,) in callers_of(count, 1)]
    with HttpFront(node, authority.sign("front", "IP:127.0.0.1")) as front:
        client = Client(package, front, base=TLS, ca=authority.file, max_connections=4)
        front.hold()
        start(client, callers)
        front.release_after(4)
        pairs = outcomes(client, callers)
    expect_equal(failures(pairs), [], "failures")
    expect_equal(front.most_in_flight, 4, "the most produces at once")
    expect(front.connections <= 16, "too many connections", front.connections)
    expect_stored(node, pairs)


@scenario
def bounds_its_connections(folder: str, package: str) -> None:
    check_pool(folder, package, 200)


@scenario
def names_the_refusal_of_a_token_at_its_limit(folder: str, package: str) -> None:
    node = Server(folder)
    rights = ("--produce", "**", "--read", "**", "--connections", "1")
    token = node.weir("access", "add", "shop", *rights).stdout.strip()
    [tail] = open_tails(node, 1, f"Authorization: Bearer {token}")
    client = Client(package, node, token=token, max_connections=1, timeout=3 * MOMENT)
    callers = [[event | {"key": event["data"]}] for (event,) in callers_of(8, 1)]
    start(client, callers)
    for _, result in outcomes(client, callers):
        expect_equal(result.get("error"), "Unavailable", f"the error of {result}")
        expect("maximum of 1 connections" in str(result), "no cause", result)
    tail.close()


@scenario
def gets_through_a_limit_below_its_pool(folder: str, package: str) -> None:
    node = Server(folder)
    token = node.weir("access", "add", "shop", "--produce", "**", "--connections", "4").stdout
    client, callers = Client(package, node, token=token.strip()), callers_of(100, 1)
    start(client, callers)
    pairs = outcomes(client, callers)
    expect_equal(failures(pairs), [], "failures")
    expect_stored(node, pairs)


@slow_test
def a_thousand_callers_share_four_connections(folder: str) -> None:
    for package in PACKAGES:
        check_pool(folder, package, 1000)


@scenario
def works_and_replies_with_a_pool_of_one(folder: str, package: str) -> None:
    node = Server(folder)
    subscribe(node, "a")
    client = Client(package, node, max_connections=1)
    client.ask("produce_batch", namespace="/a", data=["x", "y"])
    for options in {}, {"follow": True}:  # each is left before its end
        client.send("consume", patterns=["/a"], limit=1, **options).items()
    expect_equal(work(client, "a", reply=True, batch=2, stop_after=2), [("x", 1), ("y", 1)])
    expect_equal(client.ask("increment", namespace="/n")["number"], 1, "number")
    expect_equal(texts(node, "/a/reply"), ["X", "Y"])


@scenario
def changes_nodes_without_an_error_when_one_stops(folder: str, package: str) -> None:
    with Cluster(folder, 2) as cluster:
        client, callers = Client(package, cluster[1], cluster[2]), callers_of(20, 40)
        watcher = cluster[2].weir_start("consume", "-n", "/many/*", "--follow")
        start(client, callers)
        watcher.stdout.wait_count(20, 45)
        cluster[1].stop(20)
        pairs = outcomes(client, callers)
        expect_equal(failures(pairs), [], "failures")
        cluster[1].start()
        cluster.wait_equal()
        expect_stored(cluster[2], pairs)


@scenario
def knows_each_outcome_when_its_only_node_stops(folder: str, package: str) -> None:
    node = Server(folder)
    client, callers = Client(package, node, timeout=2 * MOMENT), callers_of(20, 40)
    watcher = node.weir_start("consume", "-n", "/many/*", "--follow")
    start(client, callers)
    watcher.stdout.wait_count(20, 45)
    node.stop(20)
    Client(package, node, timeout=2 * MOMENT).fails("Unavailable", "consume", patterns=["/a"])
    node.start()
    pairs = outcomes(client, callers)
    expect_equal([each for each in failures(pairs) if each["error"] != "Unavailable"], [])
    expect_stored(node, pairs)


@scenario
def updates_a_subscription_as_it_subscribes(folder: str, package: str) -> None:
    node = Server(folder)
    client = Client(package, node)
    mail = {"name": "mail", "patterns": ["/mail"]}

    def expect_settings(*expected: int) -> None:
        state = shown(node, "mail")
        keys = ("attempts", "ack_wait_ms", "concurrency", "retry_delay_ms", "retry_delay_max_ms")
        expect_equal(tuple(state.get(key) for key in keys[: len(expected)]), expected, "settings")

    client.ask("subscribe", **mail, attempts=3, ack_wait=90, concurrency=7, update=True)
    detail = client.fails("Conflict", "subscribe", **mail, attempts=4)["detail"]
    expect("update" in detail.lower(), "the error does not name the option", detail)
    for attempts in 4, 5, 3:
        client.ask("subscribe", **mail, attempts=attempts, update=True)
        expect_settings(attempts, 90_000, 7)
    client.ask("pause", name="mail", paused=True)
    changes = {"ack_wait": 20, "concurrency": 2, "retry_delay": 5, "retry_delay_max": 60}
    client.ask("subscribe", **mail, **changes, update=True)
    client.fails("Conflict", "subscribe", name="mail", patterns=["/other"], attempts=9, update=True)
    expect_settings(3, 20_000, 2, 5000, 60_000)
    client.ask("subscribe", **mail, retry_delay=0, update=True)
    state = shown(node, "mail")
    expect(state["paused"] and not state.get("retry_delay_ms"), "a wrong state", state)


@slow_test
def a_slow_handshake_succeeds(folder: str) -> None:
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    with SlowProxy(node.port, 4) as first, SlowProxy(node.port, 6) as second:
        groups = [first], [second], [first, first]
        clients = [Client(p, *g, base=TLS, ca=authority.file) for p in PACKAGES for g in groups]
        for client in clients:
            client.send("produce", namespace="/a", data="x")
        for client in clients:
            client.take("ok")
    expect_equal(len(texts(node, "/a")), len(clients), "the number of events")


@slow_test
def an_upload_and_a_read_may_trickle_for_longer_than_the_silence_limit(folder: str) -> None:
    node = Server(folder)
    data = "x" * 400_000
    with HttpFront(node) as front:
        front.bytes_per_second = 80_000
        clients = [Client(package, front, timeout=8) for package in PACKAGES]
        for client in clients:
            client.send("produce", namespace=f"/{client.package}", data=data, key="k")
        for client in clients:
            expect(not client.take("ok")["repeated"], f"{client.package} gave its upload up")
            client.send("consume", patterns=[f"/{client.package}"])
        for client in clients:
            expect([each["text"] for each in client.items()] == [data], "a wrong event")


@scenario
def gives_each_of_many_callers_its_own_event(folder: str, package: str) -> None:
    node = Server(folder)
    kinds = [b"", b'{ "a": 1.0 }', b"\xff\xc0\x80", "é\n\0\ufeff😀".encode(), b"\xef\xbb\xbfa"]
    callers = [
        [
            {"namespace": f"/many/é {caller}", "hex": kind.hex(), "attributes": {"n": f"{n} é"}}
            for n, kind in enumerate(kinds)
        ]
        for caller in range(50)
    ]
    with HttpFront(node) as front:
        front.latency = 0.02
        client = Client(package, front)
        start(client, callers)
        pairs = outcomes(client, callers)
        expect_equal(failures(pairs), [], "failures")
        expect(len(front.produces()) < len(pairs), "nothing was shared")
        client.ask("produce", namespace="/later", data="x")
        newest = max(result["id"] for _, result in pairs)
        last_id = front.produces()[-1].headers.get("weir-last-id", "")
        expect_equal(last_id.partition("@")[0], newest, "the last id")
    stored = Client(package, node).send("consume", patterns=["/many/*"]).items()
    found = {each["id"]: (each["namespace"], each["hex"]) for each in stored}
    sent = {result["id"]: (event["namespace"], event["hex"]) for event, result in pairs}
    expect(found == sent and len(found) == len(pairs), "other events were stored")
    attributes = {each["id"]: each["attributes"] for each in node.events("-n", "/many/*")}
    expect_equal(attributes, {result["id"]: event["attributes"] for event, result in pairs})
    by_caller = sorted(pairs, key=lambda pair: (pair[0]["namespace"], pair[1]["id"]))
    expect_equal([event["hex"] for event, _ in by_caller], [kind.hex() for kind in kinds] * 50)


@scenario
def fails_only_the_caller_whose_event_is_refused(folder: str, package: str) -> None:
    node = Server(folder)
    token = node.weir("access", "add", "shop", "--produce", "/many/**").lines[0]
    admin = {"WEIR_TOKEN": node.weir("access", "add", "boss", "--admin").lines[0]}
    node.weir("access", "on")
    callers = callers_of(30, 3)
    callers[20] = [event | {"namespace": "/forbidden"} for event in callers[20]]
    with HttpFront(node) as front:
        front.latency = 0.02
        start(client := Client(package, front, token=token), callers)
        pairs = outcomes(client, callers)
    failed = [(event["data"], result["error"]) for event, result in pairs if "id" not in result]
    expect_equal(failed, [(f"20.{n}", "Denied") for n in range(3)], "failures")
    node.weir("access", "off", env=admin)
    expect_stored(node, pairs)


@scenario
def repeats_a_shared_request_whose_answer_is_lost(folder: str, package: str) -> None:
    node = Server(folder)
    cut: list[Seen] = []

    def cuts(request: Seen) -> bool:
        if not cut and request.is_shared:
            cut.append(request)
        return any(each is request for each in cut)

    callers = callers_of(30, 3)
    with HttpFront(node) as front:
        front.latency, front.cuts = 0.02, cuts
        start(client := Client(package, front), callers)
        pairs = outcomes(client, callers)
    expect_equal(failures(pairs), [], "failures")
    expect(any(result["repeated"] for _, result in pairs), "no caller was told of the repeat")
    expect_stored(node, pairs)
    expect_equal(len(texts(node, "/many/*")), len(pairs), "the number of events")


@scenario
def a_cancelled_caller_harms_no_other(folder: str, package: str) -> None:
    """The keyed produces show the proxy that the calls before them have been cancelled."""
    node = Server(folder)
    callers = callers_of(20, 2)
    for first, second in callers[::2]:
        second["key"] = "k"
        if package != "python":  # a thread cannot be cancelled
            first["cancel_after"] = MOMENT / 4
    with HttpFront(node) as front:
        front.hold()
        start(client := Client(package, front), callers)
        if package != "python":
            wait_until(lambda: sum(map(is_keyed, front.produces())) >= 10, "the cancellations", 45)
        front.release_after(1)
        pairs = outcomes(client, callers)
    for event, result in pairs:
        expect(("cancelled" if "cancel_after" in event else "id") in result, json.dumps(result))
    expect_stored(node, pairs)


def is_keyed(request: Seen) -> bool:
    return "idempotency-key" in request.headers or "key=" in request.target


@scenario
def a_linearizable_read_finds_the_timer_of_another_node_or_fails(folder, package):
    with Cluster(folder, 3) as cluster:
        first, second, third = cluster.nodes.values()
        writer, reader = Client(package, first), Client(package, second)
        for name in numbers(20):
            id = writer.ask("produce", namespace=f"/{name}", data="x", delay=3600)["timer"]
            found = reader.ask("timers", pattern=f"/{name}", linearizable=True)
            expect_equal([timer["id"] for timer in found], [id], "the timers at another node")
        expect_equal(reader.ask("timer", id=id, linearizable=True)["id"], id)
        first.kill()
        third.kill()
        expect_equal(len(reader.ask("timers", pattern="/*", linearizable=False)), 20)
        expect_equal(reader.ask("timer", id=id, linearizable=False)["id"], id)
        impatient = Client(package, second, timeout=MOMENT)
        impatient.fails("Unavailable", "timers", pattern="/*", linearizable=True)
        impatient.fails("Unavailable", "timer", id=id, linearizable=True)


def read_beside_searches(package: str, cut_off: Server, majority: Server) -> None:
    """All of this happens while the first probes of the witness wait, so none has timed out."""
    with contextlib.ExitStack() as stack:
        first, second, of_tail, of_worker, of_mover = (
            stack.enter_context(SilentAddress()) for _ in range(5)
        )
        witness = Client(package, cut_off, first, second)
        tail = Client(package, cut_off, of_tail)
        worker = Client(package, cut_off, of_worker)
        mover = Client(package, cut_off, of_mover, majority)
        for client in witness, tail, worker, mover:
            client.send("consume", patterns=["/nothing"]).items()  # it has started

        def deliver(text: str, *readers: Client) -> None:
            cut_off.produce(f"/{package}", text)
            for reader in readers:
                expect_equal(reader.take("item")["text"], text, f"the next event of {package}")

        subscribe(cut_off, package)
        majority.produce(f"/{package}", "majority")
        for client, options in (witness, {}), (tail, {"limit": 2}), (mover, {}):
            client.send("consume", patterns=[f"/{package}"], follow=True, **options)
        deliver("1", witness, tail)
        silent = first, second, of_tail
        wait_until(lambda: all(each.waiting() for each in silent), f"all probes of {package}", 20)
        worker.send("work", subscription=package, stop_after=2).take("item")
        wait_until(of_worker.waiting, f"the probe of a worker of {package}", 20)
        deliver("2", witness, tail, worker)
        while (text := mover.take("item")["text"]) != "majority":
            expect(text in ("1", "2"), f"an event of {package} before it moved", text)
        for client in tail, worker:
            client.items()
            # An adapter's event loop, which closes the sockets, runs only during a command.
            client.send("consume", patterns=["/nothing"]).items()
        ended = of_tail, of_worker, of_mover
        wait_until(lambda: not any(each.waiting() for each in ended), f"no probe of {package}", 20)
        expect_equal((first.waiting(), second.waiting()), ([0], [0]), f"probes of {package}")


@test
def readers_go_on_while_they_ask_all_addresses_for_a_better_node(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        probe = "/readyz?read&reach=2"
        wait_until(lambda: ask(nodes[0], "GET", probe, status=None).status == 503, "a cut", 30)
        for package in PACKAGES:
            read_beside_searches(package, nodes[0], nodes[2])


main()
