#!/usr/bin/env python3
"""HTTP: bodies that are split or packed, headers that are kept, and CloudEvents."""

import base64
import gzip
import json
import re
import zlib
from concurrent.futures import ThreadPoolExecutor

from harness.http_requests import LINES, post, refused
from harness.weir_test import REDUCED, Server, expect, expect_equal, main, test

MIB = 1024 * 1024
GZIP = {"Content-Encoding": "gzip"}
JSON = {"Content-Type": "application/json"}
STRUCTURED = {"Content-Type": "application/cloudevents+json; charset=utf-8"}
BATCH = {"Content-Type": "application/cloudevents-batch+json"}


def stored(server, namespace):
    """The data and the attributes of each event."""
    return [
        (e["data"].encode() if "data" in e else base64.b64decode(e["data_base64"]), e["attributes"])
        for e in server.events("-n", namespace)
    ]


def data_of(server, namespace):
    return [data for data, _ in stored(server, namespace)]


def expect_refused(server, target, body, headers, words, status=400):
    said = refused(server, target, body, headers, status)
    expect(words in said, f"{target}: '{words}' is not said", said)


# --- Splitting ------------------------------------------------------------------------------------


@test
def each_line_is_the_data_of_an_event(folder):
    server = Server(folder)
    lines = [b'{"date":1,"log":"a"}', b'{"namespace":"/b","id":"7"}', b" \xff\r ", b"last"]
    body = b"\n" + lines[0] + b"\r\n\r\n" + b"\n".join(lines[1:])
    expect_refused(server, "/events/a", body, LINES, "?split=lines")
    answer = post(server, "/events/a?split=lines&attr=k=v", body, LINES).json()
    expect_equal((answer["count"], answer.get("remark")), (4, None), "answer")
    expect_equal(stored(server, "/a"), [(line, {"k": "v"}) for line in lines], "events")
    expect_refused(server, "/events?split=lines", body, LINES, "missing namespace")
    expect_refused(server, "/events/a?split", body, {}, "lines, array or cloudevents")
    numbered = post(server, "/events/n?split=lines&expect=none", "1\n2\n").json()
    expect_equal((numbered["number"], numbered["count"]), (1, 2), "numbered")


@test
def the_limits_of_a_request_and_of_an_event_apply_to_split_bodies(folder):
    server = Server(folder)
    target = "/events/a?split=lines"
    expect_refused(server, target, "x\n" * 65537, {}, "at most 65536", 413)
    expect_refused(server, target, ("x" * MIB + "\n") * 17, {}, "too much", 413)
    expect_refused(server, target, "x\n" + "x" * (MIB + 1), {}, "event 2 of 2", 413)
    expect_refused(server, "/events/a?split=array", str([1] * 65537), {}, "at most 65536", 413)
    expect_equal(server.status()["events"], 0, "events")
    expect_equal(post(server, target, ("x" * 40 + "\n\n") * 65536).json()["count"], 65536, "count")


@test
def each_element_of_an_array_is_an_event(folder):
    server = Server(folder)
    target = "/events/a?split=array"
    body = '[\n {"n": 1.10, "s": "a, ]\\" b"},\n "caf\\u00e9", [12345678901234567890123], null ]\n'
    expect_equal(post(server, target, body, JSON).json()["count"], 4, "count")
    expect_equal(post(server, target, '{"alone": true}', JSON).json()["count"], 1, "count")
    expect_refused(server, target, '[{"a":1},{"a"}]', JSON, "byte 14")
    expect_refused(server, target, '{"a":1}\n{"a":2}\n', JSON, "?split=lines")
    expect_refused(server, target, '[1,"\\ud800"]', JSON, "event 2")
    expect_refused(server, target, "[" * 100000, JSON, "levels")
    texts = ['{"n":1.10,"s":"a, ]\\" b"}', "café", "[12345678901234567890123]", "null"]
    expected = [(text.encode(), None) for text in (*texts, '{"alone":true}')]
    expect_equal(stored(server, "/a"), expected, "events")


@test
def an_empty_batch_succeeds_unless_it_has_a_condition(folder):
    server = Server(folder)
    for split, body, headers in (
        ("lines", "", {}),
        ("lines", "\n\r\n", {"Idempotency-Key": "k"}),
        ("lines", "", GZIP),
        ("lines", gzip.compress(b""), GZIP),
        ("array", " [ ]\n", JSON),
        ("array", "", JSON),
        ("cloudevents", "[]", BATCH),
    ):
        answer = post(server, f"/events/a?split={split}", body, headers, status=200)
        expect_equal(answer.json(), {"id": None, "count": 0}, "answer")
    producer = {"Producer-Id": "p", "Producer-Epoch": "0", "Producer-Seq": "0"}
    expect_refused(server, "/events/a?split=lines&expect=3", "", {}, "at least one event")
    expect_refused(server, "/events/a?split=lines", "", producer, "at least one event")
    expect_equal(server.status()["events"], 0, "events")


@test
def a_batch_that_is_stored_whole_gets_a_remark(folder):
    server = Server(folder)
    for body, headers, advice in (
        ("{}\n{}\n", {"Content-Type": "application/jsonl"}, "lines"),
        ("{}\n{}\n", {"Content-Type": "application/ndjson"}, "lines"),
        ('{"a":1}\n{"a":2}\n', JSON, "lines"),
        ('{"a":1}\r\n{"a":2}', {}, "lines"),
        ('{"a":{}\n}\n', JSON, None),
        ('{"a":1}\n', JSON, None),
        (" [1, 2]", JSON, "array"),
        (gzip.compress(b"[{}]"), GZIP, "array"),
        ("{}", STRUCTURED, "cloudevents"),
        ("[INFO] started", {}, None),
        ('{"a":[{}]}', JSON, None),
    ):
        remark = post(server, "/events/a", body, headers).json().get("remark")
        expect_equal(remark and remark.partition("?split=")[2], advice, f"advice for {body}")
    expect_equal(server.status()["events"], 11, "events")
    both = post(server, "/events?namespace=a", "[{}]").json()["remark"]
    expect("begin with /" in both and "split" in both, "a remark is missing", both)


@test
def an_array_that_is_split_into_lines_gets_a_remark(folder):
    server = Server(folder)
    for body, advice in (('[{"a":1},{"a":2}]', "array"), ("[{}]\n[{}]", None), ("[INFO] up", None)):
        remark = post(server, "/events/a?split=lines", body, JSON).json().get("remark")
        expect_equal(remark and remark.partition("?split=")[2], advice, f"advice for {body}")


@test
def forms_and_undeclared_gzip_are_not_split(folder):
    server = Server(folder)
    packed = gzip.compress(b"[1]\n")
    form = {"Content-Type": "multipart/form-data; boundary=b"}
    for target in ("/events/a?split=lines", "/events/a?split=array"):
        expect_refused(server, target, packed, {}, "Content-Encoding: gzip")
        expect_refused(server, target, "--b\r\n\r\n1\r\n--b--\r\n", form, "--data-binary", 415)
    post(server, "/events/a", packed)
    post(server, "/events/a?split=cloudevents", packed, form)
    expect_equal(data_of(server, "/a"), [packed, packed], "events")


@test
def a_byte_order_mark_is_dropped_and_other_encodings_are_not_split(folder):
    server = Server(folder)
    for target in ("/events/a?split=lines", "/events/a?split=array"):
        post(server, target, "[1]\r\n".encode("utf-8-sig"))
        for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32", "utf-32-le", "utf-32-be"):
            expect_refused(server, target, "[1]\n".encode(encoding), {}, "send UTF-8", 415)
        wide = {"Content-Type": "text/plain; charset=UTF-16LE"}
        expect_refused(server, target, "Привет\n".encode("utf-16-le"), wide, "send UTF-8", 415)
        packed = {"Content-Type": "application/msgpack"}
        expect_refused(server, target, b"\x92\n\x01", packed, "JSON", 415)
    post(server, "/events/a", '{"data":"x"}'.encode("utf-8-sig"), LINES)
    whole = "y".encode("utf-8-sig")
    post(server, "/events/a", whole)
    expect_equal(data_of(server, "/a"), [b"[1]", b"1", b"x", whole], "events")


@test
def a_body_is_neither_split_nor_unpacked_without_the_right_to_produce(folder):
    server = Server(folder)
    reader, writer = (
        {"Authorization": "Bearer " + server.weir("access", "add", *words).stdout.strip()}
        for words in (("reader", "--consume", "/**"), ("writer", "--produce", "/a"))
    )
    server.weir("access", "on")
    for target, body, headers in (
        ("/events/a?split=lines", "", reader),
        ("/events/b?split=array", "not JSON", writer),
        ("/events/b", "not gzip", {**writer, **GZIP}),
        ("/events", "not gzip", {**reader, **GZIP, **LINES}),
    ):
        expect_refused(server, target, body, headers, "no right to produce", 403)
    line = gzip.compress(b'{"namespace":"/a"}')
    post(server, "/events/b", line, {**writer, **GZIP, **LINES})
    post(server, "/events/a?split=lines", "", writer, status=200)


@test
def a_slash_at_the_end_is_named(folder):
    expect_refused(Server(folder), "/events/a/?split=lines", "x", {}, "ends with a slash")


# --- gzip -----------------------------------------------------------------------------------------


@test
def gzip_is_unpacked(folder):
    server = Server(folder)
    full = bytes(range(256)) * (MIB // 256)
    members = gzip.compress(b"2\n" * 3000 + b"3") + gzip.compress(b"") + gzip.compress(b"4\n")
    post(server, "/events/a", gzip.compress(full, 0), GZIP)  # longer than an event while packed
    older_name = {**LINES, "Content-Encoding": "X-Gzip"}
    post(server, "/events/a", gzip.compress(b'{"data":"1"}'), older_name)
    post(server, "/events/a?split=lines", iter((members[:9], members[9:])), GZIP)  # in chunks
    good = gzip.compress(b"some text\n" * 100)
    for body in (b"plain text, and long enough", good[:-1], good + b"junk", good[:-8] + bytes(8)):
        expect_refused(server, "/events/a?split=lines", body, GZIP, "not gzip")
    for coding in ("br", "gzip, gzip"):
        expect_refused(server, "/events/a", good, {"Content-Encoding": coding}, "gzip", 501)
    expect_refused(server, "/events/a", gzip.compress(full + b"x"), GZIP, "unpacked", 413)
    expect_refused(server, "/events/a", gzip.compress(b"") * 100000, GZIP, "unpacked", 413)
    expect(data_of(server, "/a") == [full, b"1", *[b"2"] * 3000, b"34"], "other events are stored")


@test
def gzip_may_have_blocks_for_each_record_but_not_without_limit(folder):
    server = Server(folder)
    target = "/events/a?split=lines"
    packer = zlib.compressobj(wbits=31)
    flushed = [packer.compress(b"x\n") + packer.flush(zlib.Z_SYNC_FLUSH) for _ in range(65536)]
    for body in (b"".join(flushed) + packer.flush(), gzip.compress(b"x\n") * 65536):
        expect_equal(post(server, target, body, GZIP).json()["count"], 65536, "count")
    empty = gzip.compress(b"")
    four_empty_blocks = b"\x02\x08\x20\x80\x00"
    body = empty[:10] + four_empty_blocks * 100000 + empty[10:]
    expect_equal(gzip.decompress(body), b"", "content")
    expect_refused(server, target, body, GZIP, "blocks", 413)


def peak_bytes(server):
    with open(f"/proc/{server.process.pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s+(\d+)", file.read())[1]) * 1024


@test
def gzip_bombs_are_refused_within_the_memory_budget(folder):
    server = Server(folder, "--io-threads", "1")
    bomb = gzip.compress(bytes(8 * MIB)) * 128 + gzip.compress(b"x")  # 1 GiB, and announces 1 byte
    before = peak_bytes(server)
    with ThreadPoolExecutor(8) as pool:
        target = "/events/a?split=lines"
        said = set(pool.map(lambda _: refused(server, target, bomb, GZIP, 413), range(8)))
    expect(len(said) == 1 and str(16 * MIB) in said.pop(), "the limit is not named", said)
    if not REDUCED:  # sanitizers keep freed memory
        grown = peak_bytes(server) - before
        expect(grown < 40 * MIB, "the node has used too much memory", grown)
    expect_equal(server.status()["events"], 0, "events")


@test
def packed_bodies_take_turns_when_they_exceed_the_memory_of_produces(folder):
    server = Server(folder)
    body = gzip.compress((b"x" * 999 + b"\n") * 3000)  # the budget has room for one of them
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: post(server, "/events/a?split=lines", body, GZIP), range(8)))
    expect_equal(server.status()["events"], 8 * 3000, "events")


# --- Headers --------------------------------------------------------------------------------------


@test
def named_headers_become_attributes_but_credentials_never(folder):
    server = Server(folder)
    headers = {"X-GitHub-Event": "push", "Stripe-Signature": 't=1,v1="%41"', "X-Other": "x", **JSON}
    names = ("x-github-event", "X-GitHub-Event", "Stripe-Signature", "X-Absent", "Content-Type")
    post(server, "/events/a?" + "&".join(f"header={name}" for name in names), "{ }", headers)
    post(server, "/events/a?split=lines&header=X-Other", "1\n2", headers)
    for parameter in ("header", "key-header"):
        for name in ("Authorization", "proxy-authorization", "COOKIE"):
            expect_refused(server, f"/events/a?{parameter}={name}", "x", {}, "credentials")
        for name in ("", "A,B", "Cookie%00", "$ttl"):
            expect_refused(server, f"/events/a?{parameter}={name}", "x", {}, "one header")
    expect_refused(server, "/events/a?header=P", "x", {"p": "1.1"}, "parent")
    kept = {name.lower(): value for name, value in headers.items() if name != "X-Other"}
    expected = [(b"{ }", kept), (b"1", {"x-other": "x"}), (b"2", {"x-other": "x"})]
    expect_equal(stored(server, "/a"), expected, "events")


@test
def named_headers_are_kept_in_every_format(folder):
    server = Server(folder)
    target = "/events/a?header=X-Kind&header=ce-trace"
    headers = {"X-Kind": "push", "ce-trace": "7"}
    kept = {"x-kind": "push", "ce-trace": "7"}
    lines = '{"data":"1","attributes":{"own":"o"}}\n{"data":"2"}'
    post(server, target + "&attr=k=v", lines, {**headers, **LINES})
    post(server, target + "&split=cloudevents", '{"id":"3"}', {**headers, **STRUCTURED})
    full = json.dumps({"attributes": {f"a{i}": "" for i in range(63)}})
    expect_refused(server, target, full, {**headers, **LINES}, "64 attributes")
    expected = [(b"1", {"own": "o", **kept}), (b"2", {"k": "v", **kept})]
    expect_equal(stored(server, "/a"), [*expected, (b"", {"ce-id": "3", **kept})], "events")


@test
def a_named_header_is_the_idempotency_key(folder):
    server = Server(folder)
    target = "/events/a?key-header=X-GitHub-Delivery"
    for delivery, key, repeated in (("1", "a", False), ("1", "b", True), ("2", "a", False)):
        headers = {"x-github-delivery": delivery, "Idempotency-Key": key}
        expect_equal(post(server, target, delivery, headers).json()["repeated"], repeated, "repeat")
    expect_refused(server, target, "x", {"Idempotency-Key": "c"}, "X-GitHub-Delivery")
    for name in ("Producer-Id", "Producer-Epoch", "Producer-Seq"):
        expect_refused(server, target, "x", {**headers, name: "1"}, "either")
    post(server, target + "&once=no", "again", headers)
    expect_equal(data_of(server, "/a"), [b"1", b"2", b"again"], "events")


# --- CloudEvents ----------------------------------------------------------------------------------


@test
def all_modes_of_cloud_events_give_the_same_events(folder):
    server = Server(folder)
    context = {"specversion": "1.0", "id": "1", "subject": '5" disk, 50% off', "n": 7, "ok": True}
    lines, form = LINES["Content-Type"], "multipart/form-data"
    cases = (  # the members for the data; the type and the body in binary mode
        ({"data": {"a": [1, "b c"]}}, "application/json", b'{"a":[1,"b c"]}'),
        ({"datacontenttype": "a/b+json; v=1", "data": "x"}, "a/b+json; v=1", b'"x"'),
        ({"data": "1\n2", "datacontenttype": lines}, lines, b"1\n2"),
        ({"datacontenttype": form, "data": "é"}, form, b"\xc3\xa9"),
        ({"data_base64": "AP8=", "data": None}, None, b"\0\xff"),
        ({"time": None}, None, b""),
        ({"data": None}, "application/json", b"null"),
        ({"data": None, "datacontenttype": "text/plain"}, "text/plain", b""),
    )
    headers = {f"ce-{k}": v if isinstance(v, str) else json.dumps(v) for k, v in context.items()}
    query = "?split=cloudevents&attr=k=v"
    expected = []
    for members, kind, body in cases:
        typed = {**headers, "content-type": kind} if kind else headers
        expected.append((body, {"k": "v", **typed}))
        answer = post(server, "/events/binary" + query, body, typed).json()
        expect_equal(answer["count"], 1, "count")
        event = json.dumps({**context, **members}, indent=1)
        post(server, "/events/structured" + query, event, {**STRUCTURED, "ce-id": "1"})
    batch = json.dumps([{**context, **members} for members, _, _ in cases])
    expect_equal(post(server, "/events/batch" + query, batch, BATCH).json()["count"], 8, "count")
    for mode in ("binary", "structured", "batch"):
        expect_equal(stored(server, "/" + mode), expected, mode)


@test
def malformed_cloud_events_store_nothing(folder):
    server = Server(folder)
    target = "/events/a?split=cloudevents"
    for body, words in (
        ('[{"id":"1"},7]', "event 2: a CloudEvent is a JSON object"),
        ('{"data":1,"data_base64":"AA=="}', "only one"),
        ('{"data_base64":"*"}', "base64"),
        ('{"data_base64":1234}', "base64"),
        ('{"id":"\\ud800"}', "surrogate"),
        ('{"id":', "byte 7"),
        (json.dumps({f"a{i}": i for i in range(65)}), "64 attributes"),
    ):
        expect_refused(server, target, body, BATCH, words)
    avro = {"Content-Type": "application/cloudevents+avro"}
    expect_refused(server, target, "x", avro, "json", 415)
    expect_equal(server.status()["events"], 0, "events")


if __name__ == "__main__":
    main()
