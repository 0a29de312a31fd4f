#!/usr/bin/env python3
"""What a webhook's receiver can rely on: its ids, patience with a proxy, headers and raw bodies."""

import base64
import hmac
import json
import pathlib
import re
import threading
from collections.abc import Callable

from harness import link_tools
from harness.cluster import Cluster
from harness.connectors import WAIT_SECONDS, Connector, once
from harness.http_requests import ask, post
from harness.slow_proxy import SlowProxy
from harness.webhook_server import Answer, Request, Webhook
from harness.weir_test import (
    Failure,
    Server,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    wait_until,
)

OK: Answer = (204, {})
FAILED, UNREACHABLE = 1, 3
ONE_ATTEMPT = ("--attempts", "1")
OUTAGE = "process.crm.outage"


def command(hook: Webhook, *options: str) -> tuple[str, ...]:
    secret = ("--secret-file", hook.secret_file)
    return ("connect", "crm", "-n", "/in/**", "--to", hook.url, *secret, *options)


def produce(node: Server, names: list[str]) -> list[str]:
    lines = [json.dumps({"namespace": f"/in/{name}", "data": "sale"}) for name in names]
    return node.weir("produce", "--json", "-", stdin="\n".join(lines) + "\n").lines


def parked(node: Server) -> list[str]:
    return [event["attributes"]["reason"] for event in node.events("-n", "/$weir/parked/crm")]


def sent_ids(node: Server, *options: str, answer: Answer = OK) -> list[str]:
    with Webhook(lambda _: answer) as hook:
        once(node, *command(hook, *options))
        return [request.message_id for request in hook.requests]


def all_ids(node: Server) -> list[str]:
    node.weir("subscriptions", "reset", "crm", "--from", "beginning")
    return sent_ids(node)


def wait_for(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, what, WAIT_SECONDS)


def consumers(node: Server) -> int:
    (row,) = node.weir("subscriptions", "show", "crm", "--output", "json").json_lines()
    return row["consumers"]


class Selective(Webhook):
    """Gives `failure` to the namespaces /in/bad*, until that is set to None."""

    def __init__(self, failure: Answer | None) -> None:
        super().__init__(self.choose)
        self.failure = failure
        self.accepted: list[Request] = []

    def choose(self, request: Request) -> Answer:
        failure = self.failure
        if failure and request.event["namespace"].startswith("/in/bad"):
            return failure
        self.accepted.append(request)
        return OK

    def wait_accepted(self, ids: list[str]) -> None:
        wait_for(lambda: set(ids) <= {request.id for request in self.accepted}, "the events")

    def expect_ordered(self) -> None:
        last: dict[str, str] = {}
        for event_id, name in {r.id: r.event["namespace"] for r in self.accepted}.items():
            expect(event_id > last.get(name, ""), "an event was overtaken", name, event_id)
            last[name] = event_id


# --- Ids ---


@test
def a_hub_keeps_the_equal_sales_of_two_clusters_once(folder: str) -> None:
    hub, first, second = (link_tools.start(folder, name) for name in ("hub", "first", "second"))
    with Webhook() as hook:
        hook.url = f"http://127.0.0.1:{hub.port}/events/sales?key-header=webhook-id"
        for shop in first, second:
            produce(shop, 5 * ["a"])
            once(shop, *command(hook))
        first.weir("subscriptions", "reset", "crm", "--from", "beginning")
        once(first, *command(hook))
    expect_equal(len(hub.events("-n", "/sales")), 10)


@test
def ids_survive_restores_and_differ_between_two_restores(folder: str) -> None:
    node = link_tools.start(folder, "node")
    produce(node, ["a", "a"])
    expected = sent_ids(node)
    node.weir("backup", f"{folder}/first")
    suffixes = {expected[0][25:]}
    for backup in "first", "first", "second":
        link_tools.restore(node, f"{folder}/{backup}")
        produce(node, ["a"])
        *old, new = all_ids(node)
        expect_equal(old, expected)
        expect(new[25:] not in suffixes, "equal event ids would give equal message ids", new)
        suffixes.add(new[25:])
        if len(suffixes) == 3:
            node.weir("backup", f"{folder}/second")
            expected.append(new)


@test
def retries_and_replays_keep_the_id_but_a_copied_mark_does_not(folder: str) -> None:
    node = Server(folder)
    (event_id,) = produce(node, ["a"])
    (first,) = sent_ids(node, *ONE_ATTEMPT, answer=(500, {}))
    expect(re.fullmatch(event_id + "-[0-9a-f]{16}", first), "the form", first)
    for action in "retry", "replay", "retry":
        node.weir("subscriptions", action, "crm")
        expect_equal(set(sent_ids(node, answer=(500, {}))), {first}, action)
    for mark in "retry_of", "replay_of":
        node.produce("/in/a", "refund", options=("--attr", f"{mark}={event_id}"))
        expect(first not in sent_ids(node), "another event has the same id", mark)


@test
def an_older_subscription_keeps_plain_ids(folder: str) -> None:
    node = Server(folder)
    node.weir("subscriptions", "create", "crm", "-n", "/in/**", "--group-key", "namespace")
    ids = produce(node, ["a"])
    expect_equal(sent_ids(node), ids)
    sent_ids(node, "-n", "/more/**", "--accept-changes")
    sent_ids(node, "--accept-changes")
    expect_equal(all_ids(node), ids)
    node.weir("subscriptions", "reset", "crm", "--from", "beginning")
    unique = sent_ids(node, "--message-ids", "unique")
    node.weir("subscriptions", "delete", "crm", "--yes")
    expect_equal(sent_ids(node, "--message-ids", "plain"), ids)
    sent_ids(node, "-n", "/more/**", "--accept-changes")
    sent_ids(node, "--accept-changes")
    expect_equal(all_ids(node), unique)
    expect(unique != ids, "the option has no effect")


@test
def a_killed_change_of_patterns_keeps_the_position_and_the_ids(folder: str) -> None:
    def names() -> list[str]:
        rows = node.weir("subscriptions", "list", "--output", "json").json_lines()
        return [row["name"] for row in rows]

    def hold_the_deletion(_: bytes) -> float:
        if "crm" not in names():
            deleted.set()
        return 10 * WAIT_SECONDS if deleted.is_set() else 0

    node, deleted = Server(folder), threading.Event()
    produce(node, ["sent"])
    node.weir("subscriptions", "create", "crm", "-n", "/in/**", "--from", "end")
    waiting = produce(node, ["a"])
    change = ("-n", "/more/**", "--start", "end", "--accept-changes")
    with SlowProxy(node.port, delay_of=hold_the_deletion) as proxy, Webhook() as hook:
        connector = Connector(node, *command(hook, *change, "-H", f"127.0.0.1:{proxy.port}"))
        wait_for(deleted.is_set, "the deletion")
        connector.kill()
    expect_equal((sent_ids(node, *change), names()), (waiting, ["crm"]))


@slow_test
def every_node_gives_the_same_ids(folder: str) -> None:
    with Cluster(folder, 3) as cluster, Webhook() as hook:
        cluster.wait_ready()
        for number in 1, 2, 3:
            produce(cluster[number], [str(number)])
        cluster.wait_equal()
        expected = sorted(sent_ids(cluster[1]))
        cluster.wait_equal()
        cluster[2].weir("subscriptions", "reset", "crm", "--from", "beginning")
        cluster.wait_equal()
        hosts = ",".join(f"127.0.0.1:{cluster[number].port}" for number in (3, 2))
        once(cluster[3], *command(hook, "--host", hosts))
        expect_equal(sorted(request.message_id for request in hook.requests), expected)


# --- Outages ---


@test
def a_receiver_that_is_down_behind_a_proxy_loses_no_attempts(folder: str) -> None:
    node = Server(folder)
    ids = produce(node, 2 * ["bad1", "bad2"])
    with Selective((502, {})) as hook:
        for status in 502, 504:
            hook.failure = (status, {})
            once(node, *command(hook, *ONE_ATTEMPT), status=UNREACHABLE)
        hook.failure = None
        once(node, *command(hook))
        expect_equal((sorted(request.id for request in hook.accepted), parked(node)), (ids, []))
        hook.expect_ordered()


@test
def an_event_that_alone_gets_502_is_parked(folder: str) -> None:
    node = Server(folder)
    produce(node, ["bad"])
    with Selective((502, {})) as hook:
        connector = Connector(node, *command(hook, "--attempts", "2", "--retry-delay", "10ms"))
        wait_for(lambda: produce(node, ["good"]) and parked(node), "the parked event")
        connector.stop()
    expect_equal(parked(node), ["HTTP status 502"])


@test
def busy_namespaces_block_no_others(folder: str) -> None:
    node = Server(folder)
    bad = produce(node, 60 * [f"bad{number}" for number in range(20)])
    good = produce(node, 10 * ["a", "b", "c"])
    with Selective((503, {})) as hook:
        once(node, *command(hook, *ONE_ATTEMPT), status=UNREACHABLE)
        expect_equal(sorted(request.id for request in hook.accepted), good)
        hook.failure = (429, {})
        connector = Connector(node, *command(hook))
        hook.wait_accepted(produce(node, ["a", "d"]))
        hook.failure = None
        hook.wait_accepted(bad)
        wait_for(lambda: consumers(node) == 8, "the spare places are given up")
        connector.stop()
        hook.expect_ordered()
        expect_equal((len(hook.accepted), parked(node)), (len(bad + good) + 2, []))


@test
def a_reset_takes_back_held_events(folder: str) -> None:
    node = Server(folder)
    ids = produce(node, 3 * ["a"])
    with Webhook(lambda request: OK if request.id in ids else (503, {})) as hook:
        connector = Connector(node, *command(hook))
        produce(node, ["a"])
        connector.wait_said("HTTP status 503")
        node.weir("subscriptions", "reset", "crm", "--from", "end", "--yes")
        connector.wait_said("no longer waiting")
        hook.answer = lambda _: (503, {})
        (held,) = produce(node, ["a"])
        wait_for(lambda: held in hook.ids(), "the held event")
        node.weir("subscriptions", "reset", "crm", "--from", "beginning")
        wait_for(lambda: hook.ids().count(ids[0]) > 4, "retries of the first event")
        expected = [event["id"] for event in node.events("-n", "/in/a")]
        accepted: list[str] = []
        hook.answer = lambda request: accepted.append(request.id) or OK
        wait_for(lambda: len(accepted) >= len(expected), "the events")
        connector.stop()
    expect_equal(accepted, expected)


@test
def a_long_retry_after_holds_back_only_its_key(folder: str) -> None:
    node = Server(folder)
    bad = produce(node, 2 * [f"bad{number}" for number in range(8)])
    with Selective((503, {"Retry-After": "3600"})) as hook:
        connector = Connector(node, *command(hook, "--on-gone", "continue"))
        hook.wait_accepted(produce(node, ["a"]))
        node.weir("rm", bad[-1], "--yes")
        connector.wait_said("gone")
        hook.wait_accepted(produce(node, ["b"]))
        node.restart()
        hook.wait_accepted(produce(node, ["c"]))
        connector.stop()
        expect_equal(sorted(set(hook.ids()) & set(bad)), bad[:8])
        expect_equal([hook.ids().count(event_id) for event_id in bad[:8]], 8 * [1])


@slow_test
def busy_namespaces_block_no_others_after_a_crash(folder: str) -> None:
    node = Server(folder)
    produce(node, [f"bad{number}" for number in range(8)])
    with Selective((503, {})) as hook:
        connector = Connector(node, *command(hook, "--ack-wait", "10m"))
        hook.wait_accepted(produce(node, ["a"]))
        for is_last in False, False, True:  # a slow first answer makes it wait for the ack wait
            connector = connector.again()
            try:
                hook.wait_accepted(produce(node, ["a"]))
                break
            except Failure:
                if is_last:
                    raise
        connector.stop()


@test
def slow_retries_leave_requests_for_other_namespaces(folder: str) -> None:
    released = threading.Event()

    def answer(request: Request) -> Answer:
        if hook.ids().count(request.id) > 1:
            released.wait(2 * WAIT_SECONDS)
        return hook.choose(request)

    node = Server(folder)
    produce(node, [f"bad{number}" for number in range(8)])
    with Selective((504, {})) as hook:
        hook.answer = answer
        connector = Connector(node, *command(hook, "--timeout", "5m"))
        hook.wait_count(12)
        hook.wait_accepted(produce(node, ["a"]))
        released.set()
        connector.stop()


@slow_test
def held_events_are_bounded_in_number_and_size(folder: str) -> None:
    node = Server(folder)
    ids = produce(node, [f"bad{number}" for number in range(400)])
    with Selective((503, {})) as hook:
        once(node, *command(hook), status=UNREACHABLE)
        expect_equal(len(set(hook.ids())), 256 + 8)
        hook.failure = None
        once(node, *command(hook))
        hook.wait_accepted(ids)
    for number in range(30):
        node.weir("produce", "-n", f"/in/large{number}", "--file", "-", stdin=b"x" * 1000000)
    with Webhook(lambda _: (503, {})) as hook:
        once(node, *command(hook), status=UNREACHABLE)
        large = set(hook.ids())
        expect(8 < len(large) <= 8 + 17, "the held megabytes", len(large))


def followers(node: Server) -> dict[str, tuple[str, str | None]]:
    rows = node.weir("followers", "--output", "json").json_lines()
    return {row["name"]: (row["state"], row["reason"]) for row in rows}


@test
def a_single_run_that_gives_up_is_stuck_until_a_run_succeeds(folder: str) -> None:
    node = Server(folder)
    produce(node, ["bad"])
    with Selective((503, {})) as hook:
        once(node, *command(hook), status=UNREACHABLE)
    expect_equal(followers(node)[OUTAGE], ("stuck", "HTTP status 503"))
    expect_equal(followers(node)["crm"][0], "away")
    node.weir("followers", "--check", status=FAILED)
    sent_ids(node)
    expect_equal(list(followers(node)), ["crm"])


@test
def the_day_of_gateway_errors_outlasts_a_single_run(folder: str) -> None:
    def pretend(seconds: int) -> None:
        key = ask(node, "GET", f"/subscriptions/{OUTAGE}").json()["group_key"]
        node.weir("subscriptions", "delete", OUTAGE, "--yes")
        options = ("-n", "/none", "--group-key", key, "--not-before", f"{seconds}s")
        node.weir("subscriptions", "create", OUTAGE, *options)
        post(node, f"/followers/{OUTAGE}/report?ended=true&reason=502", status=200)

    node = Server(folder)
    produce(node, ["bad"])
    with Selective((502, {})) as hook:
        once(node, *command(hook, *ONE_ATTEMPT), status=UNREACHABLE)
        pretend(80000)
        for _ in range(2):
            node.restart()  # it forgets the reason
            once(node, *command(hook), status=UNREACHABLE)
        reason = str(followers(node)[OUTAGE][1])
        expect(re.search(r"lasted for 80\d\d\d s", reason) and not parked(node), "the sum", reason)
        pretend(86400)
        once(node, *command(hook))
    expect_equal((parked(node), list(followers(node))), (["HTTP status 502"], ["crm"]))


@test
def an_erased_event_is_no_longer_held(folder: str) -> None:
    node = Server(folder)
    erased, kept, successor = produce(node, ["bad1", "bad2", "bad1"])
    with Selective((503, {"Retry-After": "3600"})) as hook:
        connector = Connector(node, *command(hook, "--on-gone", "continue"))
        hook.wait_count(2)
        hook.failure = None
        node.weir("rm", erased, "--yes")
        wait_for(lambda: successor in hook.ids(), "the next event of the namespace")
        connector.stop()
        expect_equal(hook.ids().count(erased), 1)
    expect_equal([message_id[:25] for message_id in sent_ids(node)], [kept])


# --- Changes ---


@test
def a_change_of_patterns_says_what_comes_again(folder: str) -> None:
    node = Server(folder)
    produce(node, ["bad", "a", "a", "a"])
    node.produce("/more/old", "sale")
    with Selective((503, {})) as hook:
        running = Connector(node, *command(hook))
        wait_for(lambda: len(hook.accepted) == 3, "the other events")
        show = ("subscriptions", "show", "crm", "--output", "json")
        wait_for(lambda: node.weir(*show).json_lines()[0]["lag_events"] == 1, "the lag")
        with Webhook() as other:
            said = once(node, *command(other, "-n", "/more/**", "--accept-changes")).stderr
        running.expect_exit(FAILED, "has replaced the subscription")
    expect("1 unfinished event comes" in said and "3 finished events" in said, "the counts", said)
    expect_equal(len(other.requests), 5)


@test
def a_waiting_retry_prevents_a_change_of_patterns(folder: str) -> None:
    node = Server(folder)
    ids = produce(node, ["a"])
    sent_ids(node, *ONE_ATTEMPT, answer=(500, {}))
    node.weir("subscriptions", "retry", "crm")
    rights = ("--consume", "/in/**", "--consume", "/more/**")
    token = {"WEIR_TOKEN": node.weir("access", "add", "crm", *rights).lines[0]}
    with Webhook() as hook:
        change = command(hook, "-n", "/more/**", "--accept-changes")
        for env in {}, token:
            said = once(node, *change, env=env, status=FAILED).stderr
            expect("with the old patterns" in said, "the remedy", said)
            if not env:
                node.weir("access", "on")
        once(node, *command(hook, "--body", "raw"), env=token)
        once(node, *change, env=token)
    expect_equal([request.headers["weir-event-id"] for request in hook.requests], ids)


@test
def only_a_given_retry_delay_is_compared(folder: str) -> None:
    node = Server(folder)
    with Webhook() as hook:
        once(node, *command(hook))
        for options, differs in (("--retry-delay", "1s"), False), (("--retry-delay", "0s"), True):
            expect_equal("is kept" in once(node, *command(hook, *options)).stderr, differs)
        node.weir("subscriptions", "set", "crm", "--retry-delay", "100ms")
        expect("is kept" not in once(node, *command(hook)).stderr, "a false warning")


@test
def a_retry_delay_of_zero_applies_unless_the_subscription_names_one(folder: str) -> None:
    node = Server(folder)
    node.weir("subscriptions", "create", "crm", "-n", "/in/**", "--group-key", "namespace")
    produce(node, ["bad"])
    with Selective((500, {})) as hook:
        once(node, *command(hook, "--retry-delay", "0s"))  # the default would take 8 minutes
    expect_equal((len(hook.requests), parked(node)), (10, ["HTTP status 500"]))


# --- Headers and bodies ---


@test
def headers_come_from_a_file_that_may_be_replaced(folder: str) -> None:
    def replace(content: bytes) -> None:
        file.with_suffix(".new").write_bytes(content)
        file.with_suffix(".new").rename(file)

    def next_headers() -> dict[str, str]:
        count = len(hook.requests)
        produce(node, ["a"])
        return hook.wait_count(count + 1)[count].headers

    node, file = Server(folder), pathlib.Path(folder, "headers")
    replace(b"\xef\xbb\xbfAuthorization: Bearer private1 \r\n\r\n# note\r\nuser-agent:shop")
    with Webhook() as hook:
        pathlib.Path(hook.secret_file).write_text(hook.secret + "\r\n", encoding="utf-8-sig")
        connector = Connector(node, *command(hook, "--extra-headers", str(file), "--verbose"))
        headers = next_headers()
        expect_equal((headers["authorization"], headers["user-agent"]), ("Bearer private1", "shop"))
        replace("Authorization: Bearer private2\r\nContent-Type: a/b\r\n".encode("utf-16"))
        headers = next_headers()
        expect_equal(
            (headers["authorization"], headers["content-type"]), ("Bearer private2", "a/b")
        )
        for content in b"private3", b"private4":
            replace(content)
            expect_equal(next_headers()["authorization"], "Bearer private2")
        file.unlink()
        next_headers()
        replace(b"private3")
        next_headers()
        replace(b"Authorization: Bearer private5\n")
        expect_equal(next_headers()["authorization"], "Bearer private5")
        connector.stop()
        said = connector.stderr.text()
        expect(said.count("previous headers") == 3 and "private" not in said, "the log", said)


@test
def a_wrong_file_of_headers_is_refused_and_never_quoted(folder: str) -> None:
    node, file = Server(folder), pathlib.Path(folder, "headers")
    produce(node, ["a"])
    with Webhook() as hook:
        for content, words in {
            None: "cannot read --extra-headers",
            b"\n# private\n": "has no header",
            b"a: b\r\nprivate\r\n": "line 2",
            b"Bearer private:x": "NAME: VALUE",
            b"private:  \n": "has no value",
            b"a: private\0": "printable ASCII",
            b"a: private\nA: private\n": "repeats",
            b"Webhook-Id: private": "weir sets",
            b"Content-Length: 1": "weir sets",
            b"a: " + b"private" * 10000: "too large",
        }.items():
            if content:
                file.write_bytes(content)
            said = once(node, *command(hook, "--extra-headers", str(file)), status=FAILED).stderr
            expect(words in said and "private" not in said and not hook.requests, words, said)


@test
def a_raw_body_is_the_signed_data(folder: str) -> None:
    node, text = Server(folder), "text/plain; charset=utf-8"
    samples = (
        (b'{"a": [1,\n 2]}', None, "application/json"),
        ("grüße".encode(), None, text),
        (b"", None, text),
        (b"\0\xff", None, "application/octet-stream"),
        (b"a,b", "text/csv", "text/csv"),
        (b"a,b", "text/csv\r\nx-added: 1", text),
    )
    ids = []
    for data, given, _ in samples:
        attribute = ("--attr", f"content-type={given}") if given else ()
        ids += node.weir("produce", "-n", "/in/ü 1%", "--file", "-", *attribute, stdin=data).lines
    with Webhook() as hook:
        once(node, *command(hook, "--body", "raw"))
    expect_equal([request.headers["weir-event-id"] for request in hook.requests], ids)
    for request, (data, _, expected) in zip(hook.requests, samples, strict=True):
        headers = request.headers
        expect_equal((request.body, headers["content-type"]), (data, expected))
        expect_equal(headers["weir-namespace"], "/in/%C3%BC%201%25")
        signed = f"{request.message_id}.{headers['webhook-timestamp']}.".encode() + data
        digest = base64.b64encode(hmac.digest(hook.key, signed, "sha256")).decode()
        expect_equal(headers["webhook-signature"], f"v1,{digest}")
        expect("x-added" not in headers, "an attribute became a header")


@test
def an_empty_body_uses_no_attempt_if_a_proxy_refuses_the_tunnel(folder: str) -> None:
    node = Server(folder)
    node.produce("/in/a", "")
    with Webhook() as proxy, Webhook() as hook:  # it answers CONNECT with 501
        hook.url = hook.url.replace("http:", "https:")
        env = {"https_proxy": f"http://127.0.0.1:{proxy.port}", "no_proxy": "", "NO_PROXY": ""}
        once(node, *command(hook, *ONE_ATTEMPT, "--body", "raw"), env=env, status=UNREACHABLE)
    expect_equal(parked(node), [])


@test
def an_unanswered_empty_body_uses_an_attempt(folder: str) -> None:
    node, released = Server(folder), threading.Event()
    node.produce("/in/a", "")
    with Webhook(lambda _: (204 if released.wait(WAIT_SECONDS) else 500, {})) as hook:
        once(node, *command(hook, *ONE_ATTEMPT, "--body", "raw", "--timeout", "500ms"))
        released.set()
    advice = "if it is only slow, raise --timeout"
    expect_equal(parked(node), [f"no answer: Timeout was reached; {advice}"])


main()
