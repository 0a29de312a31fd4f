#!/usr/bin/env python3
"""Timers in the command, and thereby in libweir: produce, transact, timers and rm."""

import json
import os
import tempfile
import time

from harness.answer_cutter import AnswerCutter
from harness.pages import Section
from harness.weir_test import Server, expect, expect_equal, main, run_weir, test
from timer_tools import (
    CONFLICT,
    FAILED,
    JSON,
    NOT_FOUND,
    PAST,
    USAGE,
    await_events,
    expect_words,
    in_years,
    waiting,
)

LATER = ("--delay", "1h")


def listed(server, *options, **how):
    return server.weir("timers", "list", *JSON, *options, **how).json_lines()


def transact(server, parts, *options, **how):
    return server.weir("transact", *options, stdin=json.dumps(parts), **how)


@test
def a_timer_is_set_listed_shown_and_cancelled(folder):
    server = Server(folder)
    options = (*LATER, "--attr", "k=v", "--ttl", "1m", "--expect", "any")
    produced = server.weir("produce", "-n", "/a", "-d", "x", *options)
    (timer,) = listed(server)
    expect_equal((produced.lines, [timer]), ([timer["id"]], waiting(server)))
    expect_equal(produced.stderr, f"Successfully set 1 timer for /a, due {timer['due']}\n")
    table = [line.split() for line in server.weir("timers", "list").lines]
    expect_equal(table, [["ID", "DUE", "NAMESPACE"], [timer["id"], timer["due"], "/a"]])
    expect_equal(server.weir("timers", "show", timer["id"], *JSON).json_lines(), [timer])
    shown = server.weir("timers", "show", timer["id"], "--linearizable").stdout
    expect_words(shown, timer["id"], "Expect: any", f"Due: {timer['due']}", "k=v\nx\n")
    for _ in range(2):
        said = server.weir("timers", "cancel", timer["id"]).lines
        expect_equal(said, [f"cancelled timer {timer['id']}"])
    server.weir("timers", "show", timer["id"], status=NOT_FOUND)
    expect_equal((listed(server), server.events()), ([], []))


@test
def a_late_cancel_is_a_conflict_and_the_others_still_happen(folder):
    server = Server(folder)
    (fired,) = server.produce("/a", "x", options=("--at", PAST))
    (later,) = server.produce("/a", "y", options=LATER)
    await_events(server, "/a", 1)
    result = server.weir("timers", "cancel", fired, later, *JSON, status=CONFLICT)
    expected = [{"id": fired, "cancelled": False}, {"id": later, "cancelled": True}]
    expect_equal(result.json_lines(), expected)
    expect_words(server.weir("timers", "cancel", fired, status=CONFLICT).stderr, "not waiting")
    server.weir("timers", "show", fired, status=NOT_FOUND)


@test
def lines_become_timers_that_fire_in_their_order(folder):
    server = Server(folder)
    lines = [str(n) for n in range(300)]
    options = ("--lines", "-", "--delay", "0s", "--expect", "any", "--final")
    ids = server.weir("produce", "-n", "/a", *options, stdin="\n".join(lines)).lines
    events = await_events(server, "/a", len(lines) + 1)
    expect_equal([e["data"] for e in events], [*lines, ""])
    expect_equal([(e["attributes"]["timer"], e["number"]) for e in events], [
        (timer, number) for number, timer in enumerate(ids, 1)
    ])  # fmt: skip
    text = "".join(json.dumps({"namespace": f"/b/{n % 2}", "data": n}) + "\n" for n in range(2200))
    server.weir("produce", "--json", "-", *LATER, stdin=text, seconds=60)
    expect_equal([int(t["data"]) for t in listed(server)], list(range(2200)))
    expect_equal([int(t["data"]) for t in listed(server, "-n", "/*/1")], list(range(1, 2200, 2)))


@test
def a_key_sets_its_timers_once(folder):
    server = Server(folder)
    command = ("produce", "-n", "/a", "-d", "1", "-d", "2", *LATER, "--key", "k", *JSON)
    first, again = server.weir(*command).json_lines(), server.weir(*command).json_lines()
    timers = listed(server)
    common = [{"id": t["id"], "timer": t["id"]} for t in timers]
    expect_equal(first, [{**each, "repeated": False, "due": timers[0]["due"]} for each in common])
    expect_equal(again, [{**common[0], "repeated": True}, {"id": None, "repeated": True}])


@test
def a_repeated_key_warns_if_no_timer_waits(folder: str) -> None:
    server = Server(folder)
    command = ("produce", "-n", "/a", "-d", "x", "--key")
    server.weir(*command, "k", *LATER)
    expect("warning" not in server.weir(*command, "k", *LATER).stderr, "a false warning")
    server.weir(*command, "plain")
    expect_words(server.weir(*command, "plain", *LATER).stderr, "not a waiting timer", "new key")


@test
def the_key_of_a_cancelled_timer_is_a_conflict(folder: str) -> None:
    server = Server(folder)
    command = ("produce", "-n", "/a", "-d", "x", *LATER, "--key", "k")
    (timer,) = server.weir(*command).lines
    move = [
        {"namespace": "/a", "cancel": timer},
        {"namespace": "/a", "delay": "2h", "events": [{"data": "y"}]},
    ]
    said = transact(server, move, "--key", "k", status=CONFLICT).stderr
    expect_words(said, "nothing was stored or cancelled", "new key")
    expect_equal([each["id"] for each in listed(server)], [timer])
    for is_repeat in (False, True):
        (moved,) = transact(server, move, "--key", "new", *JSON).json_lines()
        expect_equal(moved["repeated"], is_repeat)
    for options in ((), ("--quiet",)):
        said = server.weir(*command, *options, status=CONFLICT).stderr
        expect_words(said, timer, "was cancelled", "new key")
    expect_equal([each["id"] for each in listed(server)], [moved["parts"][1]["timer"]])


@test
def an_ordinary_event_under_the_key_of_a_cancelled_timer_is_a_conflict(folder: str) -> None:
    server = Server(folder)
    command = ("produce", "-n", "/a", "-d", "x", "--key")
    (timer,) = server.weir(*command, "k", *LATER).lines
    (other,) = server.weir(*command, "waits", *LATER).lines
    server.weir("timers", "cancel", timer)
    event = {"namespace": "/a", "events": [{"data": "y"}]}
    for _ in range(2):
        for options in ((), ("--quiet",), ("--expect", "0")):
            said = server.weir(*command, "k", *options, status=CONFLICT).stderr
            expect_words(said, timer, "was cancelled", "new key")
        for parts in ([event, event], [event, {"namespace": "/a", "cancel": other}]):
            said = transact(server, parts, "--key", "k", status=CONFLICT).stderr
            expect_words(said, timer, "was cancelled", "new key")
        expect_equal(server.weir(*command, "waits", *JSON).json_lines()[0]["repeated"], True)
        server.restart()
    expect_equal([each["id"] for each in listed(server)], [other])


@test
def a_repeated_transaction_prints_its_timers(folder: str) -> None:
    server = Server(folder)
    event = {"namespace": "/a", "events": [{"data": "x"}]}
    parts = [event, {**event, "delay": "1h"}]
    timer = transact(server, parts, "--key", "k", *JSON).json_lines()[0]["parts"][1]["timer"]
    again = transact(server, parts, "--key", "k")
    expect_equal((again.lines[1:], again.stderr), ([f"/a: timer {timer} was set"], ""))
    server.weir("timers", "cancel", timer)
    again = transact(server, parts, "--key", "k", *JSON)
    part = again.json_lines()[0]["parts"][1]
    expect_equal((part["timer"], part["cancelled"]), (timer, True))
    expect_words(again.stderr, timer, "was cancelled", "new key")


@test
def a_time_is_local_unless_it_has_a_zone(folder):
    server = Server(folder)
    year = time.gmtime().tm_year + 2
    zone = {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}
    for text in (f"{year}-01-31 11:00", f"{year}-01-31T10:00:00Z", f"{year}-01-31 10:00 UTC"):
        (timer,) = server.weir("produce", "-n", "/a", "--at", text, *JSON, env=zone).json_lines()
        expect_equal(timer["due"], f"{year}-01-31T10:00:00.000Z", text)
    for text in ("2030-03-31 02:30", "2030-10-27 02:30"):
        said = server.weir("produce", "-n", "/a", "--at", text, env=zone, status=USAGE).stderr
        expect_words(said, "the clocks change")
    said = server.weir("produce", "-n", "/a", "--at", in_years(10.1), status=FAILED).stderr
    expect_words(said, "ten years")
    (timer,) = server.produce("/epoch", "x", options=("--at", "@0"))
    expect_equal(await_events(server, "/epoch", 1)[0]["attributes"], {"timer": timer})


@test
def wrong_commands_fail_before_they_connect(folder):
    nowhere = ("--socket", os.path.join(folder, "none"))
    for arguments, words in (
        (("--delay", "15"), "not a duration"),
        (("--delay", "3654d"), "ten years"),
        (("--at", "15m"), "use --delay 15m"),
        (("--at", "yesterday"), "has passed"),
        (("--at", "soon"), "not a time"),
        (("--at", PAST, "--at", PAST), "twice"),
        (("--at", PAST, *LATER), "cannot be combined"),
        ((*LATER, "--expect", "0"), "--expect"),
        ((*LATER, "--producer", "p"), "--producer"),
        ((*LATER, "--replicas", "2"), "--replicas"),
        ((*LATER, "--json", "-", "--copy"), "--copy"),
        ((*LATER, *(f"--attr={n}=" for n in range(62))), "61"),
    ):
        result = run_weir(*nowhere, "produce", "-n", "/a", *arguments, status=USAGE)
        expect_words(result.stderr, words)
    for arguments in (("cancel",), ("cancel", "x"), ("show", "1.1", "2.1"), ("list", "/a")):
        run_weir(*nowhere, "timers", *arguments, status=USAGE)


@test
def transactions_set_and_cancel_timers(folder):
    server = Server(folder)
    order = {"namespace": "/o", "expect": "any", "events": [{"data": "x"}]}
    timeout = {"namespace": "/late", "delay": "15m", "events": [{"data": "y", "ttl_ms": 1000}]}
    said = transact(server, [order, timeout]).lines
    (timer,) = listed(server)
    expect_equal(
        (said[1], timer["ttl_ms"]), (f"/late: set timer {timer['id']}, due {timer['due']}", 1000)
    )
    misnamed = [order, {"namespace": "/o", "cancel": timer["id"]}]
    expect_words(transact(server, misnamed, status=FAILED).stderr, "another namespace")
    expect_equal((len(server.events()), listed(server)), (1, [timer]))
    event_id = server.events()[0]["id"]
    cancels = [{"namespace": "/late", "cancel": each} for each in (event_id, timer["id"])]
    expected = [f"/late: timer {event_id} is not waiting", f"/late: cancelled timer {timer['id']}"]
    expect_equal(transact(server, cancels).lines, expected)
    soon = {"namespace": "/o", "at": PAST, "expect": "any", "events": [{"data": "z"}]}
    (result,) = transact(server, [*cancels, soon], *JSON).json_lines()
    parts = result["parts"]
    expect_equal([part.get("cancelled") for part in parts], [False, True, None])
    expect_equal((parts[2]["timer"], parts[2]["number"]), (result["id"], None))
    event = await_events(server, "/o", 2)[1]
    expect_equal((event["number"], event["attributes"]), (2, {"timer": result["id"]}))
    expect(event["timestamp"] >= parts[2]["due"], "it has fired early", event, parts)


@test
def a_lost_answer_neither_doubles_a_timer_nor_spoils_a_cancel(folder):
    server = Server(folder)
    (first,) = server.produce("/a", "x", options=LATER)
    with AnswerCutter(server) as cutter:
        through = {"WEIR_PORT": str(cutter.port)}
        cutter.unanswered = b"marker"
        options = ("-n", "/marker", "-d", "x", *LATER, "--quiet", "--timeout", "30s")
        server.weir("produce", *options, env=through, seconds=40)
        _, timer = listed(server)
        cutter.unanswered = b"marker"
        parts = [{"namespace": "/marker", "cancel": timer["id"]}]
        said = transact(server, parts, "--timeout", "30s", env=through, seconds=40).lines
        expect_equal((said, cutter.cuts), ([f"/marker: cancelled timer {timer['id']}"], 2))
    expect_equal([t["id"] for t in listed(server)], [first])


@test
def a_producer_cancels_a_timer_whose_event_it_may_not_read(folder):
    server = Server(folder)

    def token(name, *rights):
        return {"WEIR_TOKEN": server.weir("access", "add", name, *rights, "-q").stdout.strip()}

    producer, reader = token("p", "--produce", "/a"), token("r", "--consume", "/a")
    server.weir("access", "on")
    (timer,) = server.weir("produce", "-n", "/a", "-d", "secret", *LATER, env=producer).lines
    shown = server.weir("timers", "show", timer, env=producer)
    expect("secret" not in shown.stdout and "may not read" in shown.stderr, "it is shown", shown)
    expect_equal([t["data"] for t in listed(server, env=reader)], ["secret"])
    denied = server.weir("timers", "cancel", timer, env=reader, status=FAILED)
    expect_words(denied.stderr, "right to produce", "will still fire unless an earlier cancel")
    server.weir("timers", "cancel", timer, env=producer)


@test
def rm_says_how_many_timers_go(folder):
    server = Server(folder)
    (timer, _) = server.produce("/a", "1", "2", options=LATER)
    expect_words(server.weir("rm", timer, "--yes", status=None).stderr, "cancel")
    said = server.weir("rm", "-n", "/a", "--dry-run")
    expect("and 2 timers of /a" in said.stdout and not said.stderr, "wrong words", said)
    expect_equal(server.weir("rm", "-n", "/a", "--yes", *JSON).json_lines()[0]["timers"], 2)
    expect_equal(listed(server), [])


@test
def an_export_counts_the_timers_that_it_lacks(folder: str) -> None:
    server = Server(folder)
    expect("timer" not in server.weir("export", "-").stderr, "a false warning")
    server.weir("produce", "-n", "/a/1", "--lines", "-", *LATER, stdin="x\n" * 1433)
    server.produce("/b", "x", options=LATER)
    for patterns, words in (
        ((), "1434 waiting timers are not exported"),
        (("-n", "/b"), " 1 waiting timer is"),
        (("-n", "/a/*", "-n", "/a/1"), "1433 waiting timers"),
    ):
        expect_words(server.weir("export", "-", *patterns).stderr, words)
    expect("timer" not in server.weir("export", "-", "-n", "/c").stderr, "a false warning")
    expect_words(server.weir("export", f"{folder}/archive/").stderr, "1434 waiting timers")


@test
def the_script_of_the_manual_moves_timers_whole(folder: str) -> None:
    old, new = Server(folder), Server(tempfile.mkdtemp(dir=folder))
    (parent,) = old.produce("/cause", "x")
    options = ("--ttl", "1d", "--expect", "any", "--attr", "k=1", "--attr", "k=2", "-P", parent)
    old.produce("/long", "é" * 5000, options=(*LATER, *options))
    old.produce("/texts", "", '{"n": 12345678901234567890123}', options=("--delay", "2h"))
    binary = '{"namespace":"/binary","data_base64":"AAECA//+"}\n'
    old.weir("produce", "--json", "-", "--delay", "3h", stdin=binary)
    old.stop()
    old.options += ["--read-only", old.data]
    old.start()
    with Section("timers.md", "Moving timers", folder, {3000: old.port}) as section:
        for _ in range(2):
            section.run(f"./move-timers 127.0.0.1:{old.port} 127.0.0.1:{new.port}")

    def contents(server: Server) -> list[dict]:
        shown = (server.weir("timers", "show", t["id"], *JSON) for t in listed(server))
        return [{**each.json_lines()[0], "id": None, "parent": None} for each in shown]

    expect_equal((len(listed(new)), contents(new)), (4, contents(old)))


@test
def the_examples_of_the_manual_work(folder):
    server = Server(folder)
    for heading in ("Set, list and cancel", "An order and its timeout", "Recurring jobs"):
        with Section("timers.md", heading, folder, {3000: server.port}) as section:
            section.run_examples()


if __name__ == "__main__":
    main()
