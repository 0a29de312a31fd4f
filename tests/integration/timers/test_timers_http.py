#!/usr/bin/env python3
"""Timers over HTTP: setting, listing, cancelling, transactions and tokens."""

import functools
import json
import re
import time
from base64 import b64decode
from urllib.parse import quote

from harness.http_requests import LINES, ask, post, refused
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until
from timer_tools import (
    PAST,
    SECONDS,
    await_events,
    cancel,
    expect_words,
    in_years,
    seconds_of,
    set_timer,
    transact,
    waiting,
)

KEY = {"Idempotency-Key": "k"}


def administrator(server):
    """Returns `ask` with the server and an administrator's token."""
    token = server.weir("access", "add", "admin", "--admin", "--quiet").stdout.strip()
    return functools.partial(ask, server, headers={"Authorization": f"Bearer {token}"})


@test
def an_event_appears_when_it_is_due_with_all_that_it_was_given(folder):
    server = Server(folder)
    parent = post(server, "/events/cause", "c").json()["id"]
    before = time.time()
    answer = post(server, f"/events/a?delay=300ms&attr=k=v&attr=timer=mine&parent={parent}", "x")
    timer = answer.json()
    expect_equal(answer.headers["location"], f"/timers/{timer['id']}")
    expect_equal((timer["timer"], timer["repeated"]), (timer["id"], False))
    expect(seconds_of(timer["due"]) >= before + 0.299, "it is due too early", timer, before)
    (event,) = await_events(server, "/a", 1)
    expect_equal((event["data"], event["parent"]), ("x", parent))
    expect_equal(event["attributes"], {"k": "v", "timer": timer["id"]})
    expect(event["timestamp"] >= timer["due"], "it has fired early", event, timer)
    expect_equal((waiting(server), cancel(server, timer["id"])), ([], False))
    ask(server, "GET", f"/timers/{timer['id']}", status=404)


@test
def a_waiting_timer_is_listed_and_shown_but_is_not_an_event(folder):
    server = Server(folder)
    due = time.strftime("%Y-%m-%dT10:00:00", time.gmtime(time.time() + 86400 * 400))
    timer = set_timer(server, "/a", "x", f"at={due}%2B02:00&ttl=1m&expect=any&attr=k=v")
    expected = {
        "id": timer["id"],
        "namespace": "/a",
        "due": due.replace("T10", "T08") + ".000Z",
        "numbered": True,
        "ttl_ms": 60000,
        "parent": None,
        "attributes": {"k": "v"},
        "data": "x",
    }
    expect_equal(timer["due"], expected["due"])
    expect_equal(waiting(server, "linearizable"), [expected])
    shown = ask(server, "GET", f"/timers/{timer['id']}?wait-for={timer['cursor']}")
    expect_equal(shown.json(), expected)
    expect_equal(ask(server, "HEAD", "/timers").body, b"")
    expect_equal((server.events(), server.weir("namespaces", "-o", "json").lines), ([], []))


@test
def a_time_in_the_past_and_no_delay_are_still_timers(folder):
    server = Server(folder)
    queries = (f"at={PAST}", "at=1970-01-01T00:00:00Z", "at=@0", "delay=0s")
    timers = [set_timer(server, "/a", query, query)["timer"] for query in queries]
    events = await_events(server, "/a", len(queries))
    expect_equal([e["attributes"]["timer"] for e in events], timers)


@test
def every_form_of_body_sets_a_timer_for_each_event(folder):
    server = Server(folder)
    first = set_timer(server, "/a", "1\n2\n", "delay=1h&split=lines")
    set_timer(server, "/a", '[3,"4"]', "delay=1h&split=array&final")
    post(server, "/events?delay=1h", '{"namespace":"/a","data":5,"ttl_ms":1000}', LINES)
    timers = waiting(server)
    expect_equal([t["data"] for t in timers], list("12345"))
    expect_equal((first["count"], first["timer"]), (2, timers[0]["id"]))
    expect_equal((timers[3]["attributes"], timers[4]["ttl_ms"]), ({"final": "true"}, 1000))
    post(server, "/events/a?delay=1h&split=lines", "", status=200)
    mixed = '{"namespace":"/a"}\n{"namespace":"/b"}'
    expect_words(refused(server, "/events?delay=1h", mixed, LINES), "another namespace")


@test
def lists_have_pages_patterns_and_short_data(folder):
    server = Server(folder)
    for minutes in range(40, 10, -1):
        set_timer(server, f"/{'ab'[minutes % 2]}/{minutes}", str(minutes), f"delay={minutes}m")
    for query, minutes in (
        ("limit=7", range(11, 41)),
        ("limit=1&namespace=/b/*", range(11, 41, 2)),
        ("namespace=/a/12", [12]),
        ("namespace=/c/**", []),
    ):
        expect_equal([int(t["data"]) for t in waiting(server, query)], list(minutes), query)
    text, binary = "€" * 300000, b"\xff" * 2000
    ids = [set_timer(server, "/large", data)["id"] for data in (text.encode(), binary)]
    listed = waiting(server, "namespace=/large")
    expect_equal((listed[0]["data"], listed[0]["cut"]), (text[:341], True))
    expect_equal(b64decode(listed[1]["data_base64"]), binary[:1024])
    expect_equal(ask(server, "GET", f"/timers/{ids[0]}").json()["data"], text)
    set_timer(server, "/many", "\n".join(f"{n:1000}" for n in range(2500)), "delay=1h&split=lines")
    many = waiting(server, "namespace=/many&limit=1000")
    expect_equal([int(timer["data"]) for timer in many], list(range(2500)))
    for query in ("limit=0", "limit=1001", "from=x", "from=1-", "namespace=/a[", "after=1"):
        ask(server, "GET", f"/timers?{query}", status=400)


@test
def a_cancelled_timer_never_fires_and_cancelling_can_be_repeated(folder):
    server = Server(folder)
    event = post(server, "/events/other?expect=any", "x").json()["id"]
    timer = set_timer(server, "/a")["id"]
    expect_equal([cancel(server, timer), cancel(server, timer)], [True, True])
    expect_equal(waiting(server), [])
    expect_words(ask(server, "GET", f"/timers/{timer}", status=404).json()["detail"], "cancelled")
    expect_equal([cancel(server, other) for other in (event, "999999.1", "1.77")], [False] * 3)
    ask(server, "DELETE", "/timers/soon", status=400)
    ask(server, "DELETE", f"/timers/{timer}", "{}", status=400)
    timers = [set_timer(server, "/race", str(n), f"delay={n}ms")["id"] for n in range(1, 30, 2)]
    kept = [timer for timer in timers[::-1] if not cancel(server, timer)]
    wait_until(lambda: not waiting(server), "the end of all timers", SECONDS)
    set_timer(server, "/race", "last", "delay=30ms")
    fired = [e["attributes"]["timer"] for e in await_events(server, "/race", len(kept) + 1)]
    expect_equal(fired[:-1], kept[::-1], "the timers whose cancel came too late")


@test
def a_key_counts_in_the_target(folder):
    server = Server(folder)
    first, again = (set_timer(server, "/a", headers=KEY) for _ in range(2))
    expect_equal((again["timer"], again["repeated"], "due" in again), (first["id"], True, False))
    expect_equal(post(server, "/events/a", "now", KEY).json()["repeated"], True)
    expect_equal(set_timer(server, "/b", "x", "delay=1ms", KEY)["repeated"], False)
    await_events(server, "/b", 1)
    server.restart()
    for name in ("/a", "/b"):
        expect_equal(set_timer(server, name, "x", "delay=1ms", KEY)["repeated"], True, name)
    expect_equal([t["id"] for t in waiting(server)], [first["id"]])
    expect_equal([e["namespace"] for e in server.events()], ["/b"])


@test
def the_key_of_a_cancelled_timer_is_a_conflict(folder):
    server = Server(folder)
    timer = set_timer(server, "/a", headers=KEY)["timer"]
    expect("cancelled" not in set_timer(server, "/a", headers=KEY), "it waits")
    cancel(server, timer)
    for _ in range(2):
        problem = ask(server, "POST", "/events/a?delay=2h", "y", headers=KEY, status=409).json()
        expect_equal(problem["type"], "urn:weir:exists")
        expect_words(problem["detail"], "was cancelled", "new key")
        problem = ask(server, "POST", "/events/a", "y", headers=KEY, status=409).json()
        expect_equal(problem["type"], "urn:weir:exists")
        server.restart()
    expect_equal(waiting(server), [])


def timers_of(name, delay, count=1):
    return {"namespace": name, "delay": delay, "events": [{"data": "x"}] * count}


@test
def a_repeated_transaction_tells_the_ids_of_its_timers(folder):
    server = Server(folder)
    parts = [
        {"namespace": "/order", "expect": 0, "events": [{"data": "a"}, {"data": "b"}]},
        {"namespace": "/old", "cancel": set_timer(server, "/old")["timer"]},
        timers_of("/a", "1h", 3),
        {**timers_of("/b", "1h"), "expect": "any"},
        timers_of("/now", "1ms"),
    ]
    _, _, waits, cancelled, _ = (p.get("timer") for p in transact(server, parts, 201, KEY)["parts"])
    cancel(server, cancelled)
    await_events(server, "/now", 1)
    unknown = {"id": None, "number": None, "version": None}
    for _ in range(2):
        expect_equal(
            transact(server, parts, headers=KEY)["parts"],
            [
                {**unknown, "count": 2},
                {**unknown, "count": 0, "cancelled": True},
                {**unknown, "count": 3, "id": waits, "timer": waits},
                {**unknown, "count": 1, "id": cancelled, "timer": cancelled, "cancelled": True},
                {**unknown, "count": 1, "timer": None},
            ],
        )
        server.restart()
    other = transact(server, [parts[0], timers_of("/b", "1h")], headers=KEY)
    expect_equal(other["parts"][1]["timer"], None, "the timer of another namespace")


@test
def several_timers_stay_a_repeat_when_the_first_is_cancelled(folder: str) -> None:
    """Under a new key, the client would set the waiting timer twice."""
    server = Server(folder)
    parts = [timers_of("/a", "1h"), timers_of("/b", "1h")]
    first, second = (part["timer"] for part in transact(server, parts, 201, KEY)["parts"])
    server.weir("timers", "cancel", first)
    expect_equal(transact(server, parts, 201, KEY)["repeated"], True)
    expect_equal([each["id"] for each in waiting(server)], [second])


@test
def a_job_that_runs_again_does_not_cancel_the_timer_of_its_first_run(folder: str) -> None:
    """The order holds the key, not the timer, so the second transaction is a repeat."""
    server = Server(folder)
    order = {"namespace": "/order", "events": [{"data": "x"}]}
    timer = transact(server, [order, timers_of("/a", "1h")], 201, KEY)["parts"][1]["timer"]
    again = transact(server, [order, {"namespace": "/a", "cancel": timer}], 201, KEY)
    expect_equal(again["repeated"], True)
    expect_equal([each["id"] for each in waiting(server)], [timer])


@test
def a_repeat_never_names_the_timer_that_follows_a_fired_event(folder):
    server = Server(folder)
    parts = [timers_of("/now", "1ms")] + [timers_of("/a", "1h")] * 50
    transact(server, parts, headers=KEY)
    await_events(server, "/now", 1)
    transact(server, [timers_of("/a", "1h", 50)])
    again = transact(server.restart(), parts, headers=KEY)
    expect_equal({part["timer"] for part in again["parts"]}, {None})


@test
def expect_any_numbers_the_event_when_it_fires(folder):
    server = Server(folder)
    set_timer(server, "/n", "late", "delay=1h&expect=any")
    post(server, "/events/n?expect=0", "first")
    set_timer(server, "/n", "second", "delay=1ms&expect=any")
    events = await_events(server, "/n", 2)
    expect_equal([(e["number"], e["data"]) for e in events], [(1, "first"), (2, "second")])
    expect_equal(set_timer(server, "/n")["mixed"], True, "a plain timer in a numbered namespace")
    post(server, "/events/plain", "x")
    refused(server, "/events/plain?delay=1h&expect=any", status=409)


@test
def a_time_to_live_counts_from_the_firing(folder):
    server = Server(folder)
    timer = set_timer(server, "/a", "x", "delay=200ms&ttl=1h")
    (event,) = await_events(server, "/a", 1)
    expect(event["ttl_ms"] == 3600000 and event["timestamp"] >= timer["due"], "wrong event", event)
    lasting = set_timer(server, "/b", "x", "delay=1h&ttl=1s")["id"]
    brief = set_timer(server, "/b", "x", "delay=1ms&ttl=1s")["id"]
    wait_until(lambda: brief not in [t["id"] for t in waiting(server)], "the firing", SECONDS)
    wait_until(lambda: not server.events("-n", "/b"), "the end of the event", SECONDS)
    expect_equal([t["id"] for t in waiting(server)], [lasting])


@test
def bad_times_and_options_store_nothing(folder):
    server = Server(folder)
    for query, words in (
        ("delay=", "not a duration"),
        ("delay=15", "not a duration"),
        ("delay=-1s", "not a duration"),
        ("delay=3654d", "ten years"),
        ("delay=99999999999999999999w", "not a duration"),
        ("delay=1s%00x", "not a duration"),
        ("at=", "with a zone"),
        ("at=15m", "with a zone"),
        ("at=2030-01-01T10:00:00", "with a zone"),
        ("at=2030-02-30T10:00:00Z", "with a zone"),
        ("at=2030-01-01T10:00:00+01:00", "%2B"),
        (f"at={in_years(10.1)}", "ten years"),
        (f"at={PAST}&delay=1s", "either"),
        ("delay=1s&delay=2s", "twice"),
        ("delay=1s&expect=0", "any version"),
        ("delay=1s&expect=exists", "any version"),
        ("delay=1s&replicas=1", "replicas"),
        ("delay=1s&reply", "reply"),
    ):
        expect_words(refused(server, f"/events/a?{query}", "x"), words)
    producer = {"Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": "0"}
    expect_words(refused(server, "/events/a?delay=1s", "x", producer), "producer")
    for name in ("/$weir/x", "/" + "n" * 1010, "/" + "n" * 2000):
        refused(server, f"/events?namespace={name}&delay=1s", "x")
    crowded = json.dumps({"attributes": {str(n): "" for n in range(62)}})
    expect_words(refused(server, "/events/a?delay=1s", crowded, LINES, 413), "61")
    expect_equal((server.events(), waiting(server)), ([], []))


@test
def a_timer_at_the_limits_fires(folder):
    server = Server(folder)
    set_timer(server, "/far", query=f"at={in_years(9.9)}")
    name = "/" + "n" * 1009
    line = json.dumps({"attributes": {str(n): "" for n in range(60)}, "ttl_ms": 3600000})
    post(server, f"/events{name}?delay=1ms&expect=any", line, LINES | KEY)
    (event,) = await_events(server, name, 1)
    expect_equal((event["number"], len(event["attributes"])), (1, 61))


@test
def an_order_and_its_timeout_are_stored_together(folder):
    server = Server(folder)

    def order(version):
        return {"namespace": "/orders/7", "expect": version, "events": [{"data": version}]}

    timeout = {"namespace": "/late/7", "delay": "15m", "events": [{"data": "a"}, {"data": "b"}]}
    transact(server, [timeout, order(1)], 412)
    expect_equal(waiting(server), [])
    _, part = transact(server, [order(0), timeout])["parts"]
    first, second = waiting(server)
    expected = {"id": first["id"], "timer": first["id"], "due": first["due"], "count": 2}
    expect_equal(part, {**expected, "number": None, "version": None})
    cancels = [{"namespace": "/late/7", "cancel": first["id"]}]
    misnamed = {"namespace": "/other", "cancel": second["id"]}
    refusal = transact(server, [*cancels, misnamed, order(1)], 400, KEY)
    expect_words(refusal["detail"], "nothing was stored", "another namespace")
    cancels += [{"namespace": "/other", "cancel": "999999.1"}]
    transact(server, [*cancels, order(0)], 412)
    expect_equal(waiting(server), [first, second])
    paid = transact(server, [*cancels, order(1)], headers=KEY)
    expect_equal([part.get("cancelled") for part in paid["parts"]], [True, False, None])
    expect_equal(paid["id"], server.events()[-1]["id"])
    expect_equal(transact(server, [*cancels, order(1)], headers=KEY)["parts"], None, "a repeat")
    expect_equal(transact(server, cancels[:1], 200)["parts"][0]["cancelled"], True)
    expect_equal(waiting(server), [second])
    escaped = '{"namespace":"/z","at":"2020-01-01T00:00:00\\u002B01:00","events":[{}]}'
    post(server, "/transactions", escaped)
    await_events(server, "/z", 1)


@test
def a_part_that_could_fire_at_the_wrong_time_is_refused(folder):
    server = Server(folder)
    good = {"namespace": "/a", "events": [{"data": "x"}]}
    for members, words in (
        ({"delay": None}, "delay is null"),
        ({"delay": 900}, "not a duration"),
        ({"at": "tomorrow"}, "with a zone"),
        ({"at": in_years(11)}, "ten years"),
        ({"at": PAST, "delay": "1s"}, "either"),
        ({"delay": "1s", "expect": 0}, "own part"),
        ({"delay": "1s", "trim": {"keep": 0}}, "a trim"),
        ({"delay": "1s", "events": []}, "at least one event"),
        ({"delay": "1s", "namespace": None}, "missing namespace"),
        ({"delay": "1s", "events": [{"namespace": "/b"}]}, "one namespace"),
        ({"cancel": "1.1"}, "only a namespace"),
        ({"cancel": None, "events": None}, "cancel is null"),
        ({"cancel": 7, "events": None}, "timer's id"),
    ):
        problem = transact(server, [good, good | members], 400)
        expect_words(problem["detail"], words)
        expect_equal(problem["part"], 1)
    expect_equal((server.events(), waiting(server)), ([], []))


@test
def producers_set_and_cancel_and_readers_list(folder):
    server = Server(folder)

    def bearer(name, *rights):
        token = server.weir("access", "add", name, *rights, "--quiet").stdout.strip()
        return {"Authorization": f"Bearer {token}"}

    producer, reader = bearer("p", "--produce", "/a/**"), bearer("r", "--consume", "/a/**")
    stranger = bearer("s", "--produce", "/b", "--consume", "/b")
    server.weir("access", "on")
    timer = set_timer(server, "/a/1", "secret", "delay=1h&attr=k=v", producer)["id"]
    set_timer(server, "/b", "b", headers=stranger)
    ask(server, "GET", "/timers", status=401)
    for headers in (reader, stranger):
        refused(server, "/events/a/1?delay=1h", "x", headers, 403)
        ask(server, "DELETE", f"/timers/{timer}", headers=headers, status=403)
        transact(server, [{"namespace": "/a/1", "cancel": timer}], 403, headers)
    expect_words(refused(server, "/events/a/1?delay=1h&ttl=1h", "x", producer, 403), "trim")
    misnamed = transact(server, [{"namespace": "/b", "cancel": timer}], 400, stranger)
    expect("/a/1" not in misnamed["detail"], "it names the namespace", misnamed)
    expect_equal([t["data"] for t in waiting(server, headers=reader)], ["secret"])
    expect_equal([t["data"] for t in waiting(server, headers=stranger)], ["b"])
    ask(server, "GET", "/timers", headers=producer, status=403)
    ask(server, "GET", "/timers?namespace=/**", headers=reader, status=403)
    denial = ask(server, "GET", f"/timers/{timer}", headers=stranger, status=403).json()
    expect("/a/1" not in denial["detail"], "it names the namespace", denial)
    bare = ask(server, "GET", f"/timers/{timer}", headers=producer).json()
    expect_equal((bare["namespace"], bare["data"], bare["attributes"]), ("/a/1", "", None))
    expect_equal(cancel(server, timer, producer), True)


@test
def no_request_reads_or_removes_the_records_of_timers(folder):
    server = Server(folder)
    ask_as_admin = administrator(server)
    timer = set_timer(server, "/a", "secret")["id"]
    cancelled = set_timer(server, "/a", "secret")["id"]
    cancel(server, cancelled)
    set_timer(server, "/fired", query="delay=1ms")
    (fired,) = await_events(server, "/fired", 1)
    names = ("/$weir/timers//a", "/$weir/calendar")
    patterns = (
        *names,
        "/$weir/timers/**",
        "/$weir/timers//*",
        "/$weir/\\timers/**",
        "/\\$weir/timers/**",
    )
    for pattern in map(quote, patterns):
        for target in ("/events", "/namespaces", "/namespaces/total", "/timers"):
            ask_as_admin("GET", f"{target}?namespace={pattern}", status=403)
        ask_as_admin("PUT", f"/subscriptions/s?namespace={pattern}", status=403)
        ask_as_admin("PUT", f"/retention?pattern={pattern}&age=1ms", status=None)
    ask_as_admin("PUT", "/retention?pattern=**&age=1ms")
    wait_until(lambda: not server.events(), "a round of the policies", SECONDS)
    for name in map(quote, names):
        removal = ask_as_admin("DELETE", f"/events?namespace={name}", status=None)
        expect(removal.status in (400, 403, 409), "a removal is accepted", removal)
    for pattern in map(quote, ("/$weir/**", "/$weir/*/**", "/$weir/t*/**", "/$weir/c*", "**")):
        for target in ("/events", "/namespaces"):
            body = ask_as_admin("GET", f"{target}?namespace={pattern}").body.decode()
            found = [json.loads(line).get("namespace", "") for line in body.splitlines()]
            expect(not any(re.match(r"/\$weir/(timers|calendar)", n) for n in found), pattern, body)
    actor = int(timer[20:])
    for counter in range(int(timer[:20]), int(fired["id"][:20]) + 3):
        ask_as_admin("GET", f"/event/{counter}.{actor}", status=404)
        removal = ask_as_admin("DELETE", f"/event/{counter}.{actor}", status=None)
        allowed = (200,) if counter == int(cancelled[:20]) else (400, 403, 404, 409)
        expect(removal.status in allowed, "only a cancelled timer may be removed", removal)
    expect_equal([t["id"] for t in waiting(server)], [timer])


@test
def removing_a_namespace_counts_and_erases_its_timers(folder):
    server = Server(folder)
    ask_as_admin = administrator(server)
    erased, kept = set_timer(server, "/a")["id"], set_timer(server, "/a/b")["id"]
    expect_equal(ask_as_admin("DELETE", "/events/a?dry-run").json()["timers"], 1)
    expect_equal(ask_as_admin("DELETE", "/events/a").json()["timers"], 1)
    expect_equal(([t["id"] for t in waiting(server)], cancel(server, erased)), ([kept], False))


if __name__ == "__main__":
    main()
