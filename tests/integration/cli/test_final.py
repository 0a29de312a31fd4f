#!/usr/bin/env python3
"""Content in pieces: a writer marks its last event, and readers end there."""

import json
import re
import signal
import subprocess
from http.client import HTTPConnection, IncompleteRead
from pathlib import Path

from harness.cluster import Cluster
from harness.http_requests import ask, post, refused
from harness.weir_test import SLOWNESS, Failure, Server, expect, expect_equal, main, test
from harness.weir_test import wait_until

READ = ("consume", "-n", "/c", "--until-final", "-o", "raw")
WRITE = ("produce", "-n", "/c", "--final")
TARGET = "/events/c?until-final"
SSE = {"Accept": "text/event-stream"}


def pieces(server):
    """Returns the data of all events, with a ! after each final one."""
    events = server.events("-n", "/c")
    finals = {event["id"] for event in server.events("--attr", "final=true")}
    return [event["data"] + "!" * (event["id"] in finals) for event in events]


def begin_reads(server):
    """Returns three answers that are under way: raw, NDJSON and server-sent events."""
    answers = []
    for query, headers in (("&raw", {}), ("", {}), ("", SSE)):
        connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
        connection.request("GET", TARGET + query, headers=headers)
        answers.append(connection.getresponse())
        expect_equal(answers[-1].status, 200)
    return answers


@test
def produce_marks_only_the_last_event(folder):
    server = Server(folder)
    server.weir(*WRITE, "-d", "a", "-d", "b", "--attr", "k=v")
    server.weir(*WRITE, "--file", "-", stdin="c")
    server.weir(*WRITE, "--lines", "-", stdin="d\ne\n")
    server.weir(*WRITE, "--json", "-", stdin="")
    expect_equal(pieces(server), ["a", "b!", "c!", "d", "e", "!", "!"])
    expect_equal(len(server.events("--attr", "k=v")), 2)


@test
def incomplete_input_gets_no_final_event(folder):
    server = Server(folder)
    lines = '{"data":"a"}\nbad\n'
    server.weir(*WRITE, "--json", "-", stdin=lines, status=1)
    server.weir(*WRITE, "--json", "-", "--skip-bad-lines", stdin=lines, status=8)
    writer = server.weir_start(*WRITE, "--lines", "-", stdin=subprocess.PIPE)
    writer.popen.stdin.write(b"b\n")
    writer.stdout.wait_lines(1)
    writer.signal(signal.SIGTERM)
    writer.popen.stdin.close()
    expect(writer.wait() != 0, "an interrupted writer succeeded")
    expect_equal(pieces(server), ["a", "a", "b"])


@test
def a_writer_that_changes_nodes_does_not_mark_half_of_the_content(folder):
    with Cluster(folder, 2) as cluster:
        env = {"WEIR_HOST": ",".join(f"127.0.0.1:{cluster[number].port}" for number in (1, 2))}
        cluster.proxy.part([1], [2])
        writers = {
            rest: cluster[1].weir_start(*WRITE, "--lines", "-", stdin=subprocess.PIPE, env=env)
            for rest in (b"b\n", b"")
        }
        for writer in writers.values():
            writer.popen.stdin.write(b"a\n")
            writer.stdout.wait_lines(1)
        cluster[1].kill()
        for rest, writer in writers.items():
            writer.stderr.wait_line("connected again", 60)
            writer.popen.stdin.write(rest)
            writer.popen.stdin.close()
            expect(writer.wait(60) != 0, "the writer succeeded", rest)
        expect_equal(pieces(cluster[2]), ["b"])


@test
def a_post_marks_only_the_last_event(folder):
    server = Server(folder)
    parent = post(server, "/events/c?final", b"a").json()["id"]
    post(server, f"/events/c?final&split=lines&ttl=1h&attr=k=v&parent={parent}", b"b\nc\n\n")
    post(server, "/events/c?final&split=array", b"[]")
    ndjson = {"Content-Type": "application/x-ndjson"}
    post(server, "/events?final", b'{"namespace":"/c","data":"d"}', ndjson)
    post(server, "/events/c?final=false", b"e")
    refused(server, "/events?final", b"", ndjson)
    refused(server, "/events/c?final=")
    full = json.dumps({"attributes": {f"k{i}": "v" for i in range(64)}})
    expect("with final" in refused(server, "/events/c?final", full, ndjson), "wrong refusal")
    expect_equal(pieces(server), ["a!", "b", "c!", "!", "d!", "e"])
    children = server.events("--parent", parent, "--attr", "k=v")
    expect_equal([event["ttl_ms"] for event in children], [3_600_000] * 2)


@test
def readers_end_after_the_first_final_event_and_can_continue(folder):
    server = Server(folder)
    server.produce("/c", "a", options=("--attr", "final=false"))
    read = (*READ, "--cursor-file", f"{folder}/cursor")
    reader = server.weir_start(*read)
    reader.stdout.wait_lines(1)
    raw, lines, sse = begin_reads(server)
    long = "b" * 200_000
    batch = json.dumps([long, "next"])
    post(server, "/events/c?split=array&attr=final=true", batch)

    expect_equal(reader.wait(), 0)
    reader.stdout.wait_lines(2)
    expect_equal(reader.stdout.lines(), ["a", long])
    expect_equal(server.weir(*read).stdout, "next\n")
    server.weir_start(*read).stderr.wait_line(".*earlier final events do not count")

    expect_equal(raw.read().decode(), "a" + long)
    *earlier, end = map(json.loads, lines.read().splitlines())
    expect_equal([line["data"] for line in earlier if "id" in line], ["a", long])
    expect_equal(end["mark"], "end")
    expect_equal(ask(server, "GET", f"{TARGET}&raw&from={end['cursor']}").body, b"next")

    text = sse.read().decode()
    expect("event: end\n" in text and '"next"' not in text, "wrong end", text[-300:])
    for last, status in zip(re.findall("^id: (.*)", text, re.M)[-3:], (200, 204, 204), strict=True):
        ask(server, "GET", TARGET, headers=SSE | {"Last-Event-ID": last}, status=status)


@test
def a_stopping_node_is_not_the_end(folder):
    server = Server(folder)
    server.produce("/c", "a")
    patient, impatient = server.weir_start(*READ), server.weir_start(*READ, "--no-reconnect")
    patient.stdout.wait_lines(1)
    impatient.stdout.wait_lines(1)
    answers = begin_reads(server)
    server.restart()
    expect(impatient.wait() != 0, "half of the content counted as success")
    for answer in answers:
        try:
            body = answer.read()
        except IncompleteRead:
            continue
        raise Failure(f"the answer looks complete: {body}")
    server.weir(*WRITE)
    expect_equal(patient.wait(30), 0)
    expect_equal(ask(server, "GET", TARGET + "&raw").body, b"a")


@test
def removed_pieces_fail_the_read(folder):
    server = Server(folder)
    server.weir(*WRITE, "--lines", "-", "--expect", "none", stdin="a\nb\n")
    read = (*READ, "--from-number", "1")
    expect_equal(server.weir(*read).stdout, "a\nb\n")
    server.weir("rm", server.events("-n", "/c")[0]["id"], "--yes")
    server.weir(*read, status=12)
    ask(server, "GET", TARGET + "&raw&from-number=1", status=410)
    expect_equal(server.weir(*read, "--on-gone", "continue").stdout, "b\n")


@test
def an_expired_beginning_fails_a_fresh_read(folder):
    server = Server(folder)
    server.weir("produce", "-n", "/whole", "-d", "w", "--final")
    server.produce("/c", "a", options=("--ttl", "1s"))
    server.weir(*WRITE, "-d", "b")
    wait_until(lambda: pieces(server) == ["b!"], "the expiry", 60)
    saved = ("--cursor-file", f"{folder}/cursor")
    for options in (), ("--from", "beginning"), saved, saved:
        expect_equal(server.weir(*READ, *options, status=12).stdout, "")
    for query, headers in ("&raw", {}), ("", {}), ("", SSE):
        ask(server, "GET", TARGET + query, headers=headers, status=410)
    rest = server.weir(*READ, "--on-gone", "continue")
    expect(rest.stdout == "b\n" and "are gone" in rest.stderr, "no warning", rest)
    expect_equal(ask(server, "GET", TARGET + "&raw&on-gone=continue").body, b"b")
    expect_equal(ask(server, "GET", "/events/whole?until-final&raw").body, b"w")


@test
def under_a_policy_only_a_certain_removal_fails_a_fresh_read(folder):
    server = Server(folder)
    server.weir("produce", "-n", "/cut", "-d", "a", "-d", "b", "--final", "--expect", "any")
    server.weir("retention", "set", "/*", "--events", "1", "--yes")
    wait_until(lambda: len(server.events("-n", "/cut")) == 1, "the removal", 60)
    server.weir("retention", "set", "/*", "--events", "100", "--yes")

    def expect_gone(name):
        read = ("consume", "-n", name, "--until-final", "--cursor-file", f"{folder}/gone")
        for query, headers in ("&raw", {}), ("", {}), ("", SSE):
            expect_equal(server.weir(*read, status=12).stdout, "")
            ask(server, "GET", f"/events{name}?until-final{query}", headers=headers, status=410)

    saved = (*READ, "--cursor-file", f"{folder}/cursor")
    early = server.weir_start(*saved)
    early.stderr.wait_line(".*waiting for new events")
    server.produce("/c", "a")
    raw, lines, sse = begin_reads(server)
    server.weir(*WRITE, "-d", "b")
    expect_equal(early.wait(), 0)
    expect_equal(raw.read(), b"ab")
    expect_equal(json.loads(lines.read().splitlines()[-1])["mark"], "end")
    for last in re.findall("^id: (.*)", sse.read().decode(), re.M)[:2]:
        again = ask(server, "GET", TARGET, headers=SSE | {"Last-Event-ID": last})
        expect(b"event: end" in again.body, "no end", again.body)
    server.weir(*WRITE, "-d", "next")
    expect_equal(server.weir(*saved).stdout, "next\n")
    expect_equal(server.weir(*READ, "-n", "/d*").stdout, "a\nb\n")
    server.weir("produce", "-n", "/d", "-d", "d", "--final", "--expect", "any")
    expect_equal(server.weir("consume", "-n", "/d", *READ[3:]).stdout, "d\n")
    for target in "/events/d?", "/events?namespace=/d*&attr=final=true&":
        expect_equal(ask(server, "GET", target + "until-final&raw").body, b"d")

    expect_gone("/cut")
    server.weir("rm", server.events("-n", "/c")[0]["id"], "--yes")
    expect_gone("/c")
    server.produce("/brief", "a", options=("--ttl", "1s"))
    wait_until(lambda: not server.events("-n", "/brief"), "the expiry", 60)
    expect_gone("/brief")


@test
def other_ends_are_refused(folder):
    config = Path(folder, "weir.yaml")
    config.write_text("http: open\n")  # HTTP/1.0 counts as a proxy
    server = Server(folder, "--config", str(config))
    (event,) = server.produce("/c", "a")
    shared = ("limit=1", f"until={event}", "latest", "backwards")
    for option in (*shared, "subscription=s", f"archive={folder}"):
        result = server.weir(*READ, f"--{option}", status=2)
        expect("with --until-final" in result.stderr, "wrong refusal", result)
    for parameter in (*shared, f"before={event}"):
        ask(server, "GET", f"{TARGET}&{parameter}", status=400)
    with server.connect() as connection:
        connection.sendall(f"GET {TARGET}&raw HTTP/1.0\r\nHost: localhost\r\n\r\n".encode())
        answer = connection.makefile("rb").read()
    expect(b"use HTTP/1.1" in answer, "wrong answer to HTTP/1.0", answer)
    expect_equal(len(server.events("--until", event)), 1)


if __name__ == "__main__":
    main()
