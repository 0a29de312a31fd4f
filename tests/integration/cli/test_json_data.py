#!/usr/bin/env python3
"""JSON as the data of events: it is stored with its digits, and readers can get it back as JSON."""

import json
import urllib.error
import urllib.request

from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test

LINE = '{"data": {"price": 1.10, "id": 12345678901234567890}, "attributes": {"n": 2.50}}\n'
STORED = '{"price":1.10,"id":12345678901234567890}'
SSE = {"Accept": "text/event-stream"}


def ask(server, path, body=None, headers=None, method=None):
    """Returns the status, the headers and the body."""
    url = f"http://127.0.0.1:{server.port}{path}"
    request = urllib.request.Request(url, body and body.encode(), headers or {}, method=method)
    try:
        answer = urllib.request.urlopen(request, timeout=20 * SLOWNESS)
    except urllib.error.HTTPError as error:
        answer = error
    with answer:
        return answer.status, answer.headers, answer.read().decode()


def post_lines(server, path, lines):
    status, _, body = ask(server, path, lines, {"Content-Type": "application/x-ndjson"})
    expect_equal(status, 201, body)
    return json.loads(body)["id"]


def expect_forms(as_text, as_json, where):
    expect(f'"data":{json.dumps(STORED)}' in as_text, f"{where} has no string", as_text)
    expect(f'"data":{STORED}' in as_json, f"{where} has no JSON value", as_json)


@test
def json_values_are_stored_compactly(folder):
    server = Server(folder)
    post_lines(server, "/events/a", LINE)
    server.weir("produce", "-n", "/a", "--json", "-", stdin=LINE)
    found = [(event["data"], event["attributes"]) for event in server.events()]
    expect_equal(found, [(STORED, {"n": "2.50"})] * 2, "events")


@test
def every_request_for_events_takes_data_json(folder):
    server = Server(folder)
    event = post_lines(server, "/events/a?expect=none", LINE)
    for path, headers in (
        ("/events?limit=1", None),
        ("/events/a?cursors", {"Accept": "application/json"}),
        ("/events/a?follow&limit=1", SSE),
        ("/events/a?backwards", None),
        (f"/event/{event}?linearizable", None),
    ):
        forms = [ask(server, path + more, None, headers)[2] for more in ("", "&data=json")]
        expect_forms(*forms, path)
    forms = []
    for form in ("text", "json"):
        expect_equal(ask(server, f"/subscriptions/{form}", method="PUT")[0], 201, "status")
        options = json.dumps({"data": form, "wait": "10s"})
        forms.append(ask(server, f"/subscriptions/{form}/next", options)[2])
        expect(json.loads(forms[-1])["events"][0]["lease"], "no lease")
    expect_forms(*forms, "next")
    for path in ("/events?data=xml", "/events?data", f"/event/{event}?raw&data=json"):
        status, _, body = ask(server, path)
        expect(status == 400 and '"data: ' in body, f"{path} was not refused", body)


@test
def the_commands_take_data_json(folder):
    server = Server(folder)
    event = post_lines(server, "/events/a?expect=none", LINE)
    backwards = ["consume", "-n", "/a", "--backwards"]
    for words in (["consume"], backwards, ["get", event], ["last"]):
        as_text = server.weir(*words, "--output", "json", "--data", "text").stdout
        expect_forms(as_text, server.weir(*words, "--data", "json").stdout, words)
    shared = server.weir("consume", "--subscription", "s", "-n**", "-l", "1", "--data", "json")
    expect_equal(shared.json_lines()[0]["data"], json.loads(STORED), "data of a subscription")
    server.weir("consume", "--data", "json", "--output", "raw", status=2)
    server.weir("consume", "--data", "xml", status=2)


@test
def copies_lose_only_whitespace_and_exports_nothing(folder):
    server = Server(folder)
    large = {"rows": [{"text": 'a "b" \\ ä\u2028', "n": n} for n in range(10000)]}
    texts = ['"quoted"', "null", "plain", "1e999", '{"cut":', json.dumps(large, indent=1)]
    for text in texts:
        expect_equal(ask(server, "/events/a", text)[0], 201, "status")
    lines = ask(server, "/events/a?data=json")[2]
    server.weir("produce", "--json", "-", stdin=lines.replace('"/a"', '"/copy"'))
    copies = [event["data"] for event in server.events("-n", "/copy")]
    expect(copies == [*texts[:-1], json.dumps(large, separators=(",", ":"))], "the copies differ")
    exported = [line for line in server.weir("export", "-").json_lines() if "mark" not in line]
    expect([event["data"] for event in exported] == texts + copies, "the export differs")


@test
def unicode_line_breaks_do_not_cut_events(folder):
    server = Server(folder)
    text = "a\x85b\u2028c\u2029d"
    inner = json.dumps([text], ensure_ascii=False)
    line = {"data": inner, "attributes": {text: text}}
    post_lines(server, "/events/a", json.dumps(line))
    for headers in (None, SSE):
        for form, data in (("text", inner), ("json", [text])):
            _, answer, body = ask(server, f"/events/a?data={form}", None, headers)
            expect_equal(answer.get_content_charset(), "utf-8", "charset")
            [found] = [line for line in body.splitlines() if '"namespace"' in line]
            event = json.loads(found.removeprefix("data: "))
            expect_equal((event["data"], event["attributes"]), (data, {text: text}), "event")


if __name__ == "__main__":
    main()
