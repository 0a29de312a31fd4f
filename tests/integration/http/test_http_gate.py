#!/usr/bin/env python3
"""Who may come in over HTTP."""

import base64
import http.client
import json
import os
import shlex
import socket

from harness.certificates import Authority
from harness.machines import Network
from harness.raw_http import answers_in, read_to_end, request
from harness.weir_test import SLOWNESS, Server
from harness.weir_test import expect, expect_equal, main, test

EVENTS = "/events/orders"
NAMES = "/namespaces"


def ask(server, path=NAMES, method="GET", body=None, **headers):
    """(status, headers, what the answer says) of one request; in a name of a header, _ is -."""
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=10 * SLOWNESS)
    connection.request(method, path, body, {k.replace("_", "-"): v for k, v in headers.items()})
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer.status, answer.headers, text


def post(server, **headers):
    return ask(server, EVENTS, "POST", "x", **headers)


def refused(answer, status, word):
    """The answer is a problem with that word in its sentence."""
    expect_equal(answer[0], status, "status")
    expect_equal(answer[1]["Content-Type"], "application/problem+json", "type")
    expect(word in json.loads(answer[2])["detail"], f"no word of {word!r}", answer[2])


def configured(folder, **keys):
    """A server with these keys in its configuration."""
    path = os.path.join(folder, "weir.yaml")
    with open(path, "w", encoding="utf-8") as file:
        json.dump(keys, file)  # which is YAML
    return Server(folder, "--config", path)


# --- Machines ----------------------------------------------------------------------------------


@test
def other_machines_need_tokens_or_an_open_node(folder):
    with Network(folder, "ab") as machines:
        serve = "weir-server --data-dir /var/lib/weir --listen '*'"

        def visit(*options, path="namespaces"):
            words = shlex.join(["curl", "-sS", "-w", "%{http_code}", *options])
            return machines["b"].run(f"{words} http://a:3000/{path}").stdout

        node = machines["a"].start(serve)
        node.stderr.wait_line("^ready: ")
        answer = visit()
        expect("weir access on" in answer and "http: open" in answer, "no remedies", answer)
        expect_equal(answer[-3:], "403", "status")
        expect_equal(visit(path="livez")[-3:], "200", "status of livez")
        expect_equal(visit(path="")[-3:], "403", "status of the console")
        token = machines["a"].run("weir access add shop --consume '/**' -q").stdout.strip()
        machines["a"].run("weir access on")
        expect_equal(visit()[-3:], "401", "status without a token")
        expect_equal(visit("-H", f"Authorization: Bearer {token}")[-3:], "200", "and with one")
        machines["a"].run("weir access off")
        expect_equal(visit()[-3:], "403", "status when access is off again")
        node.kill()
        node = machines["a"].start(f"env WEIR_HTTP=open {serve}")
        node.stderr.wait_line("^ready: ")
        expect_equal(visit()[-3:], "200", "status of a node that is open")


@test
def http_can_be_turned_off(folder):
    server = configured(folder, http="off")
    for path in (NAMES, "/livez"):
        refused(ask(server, path), 403, "http: off")
    server.produce("/orders", "paid")


@test
def addresses_for_tls_say_so(folder):
    certificate, key = Authority(os.path.join(folder, "authority")).sign("node", "IP:127.0.0.1")[:2]
    options = ("--tls-certificate", certificate, "--tls-key", key)
    server = Server(folder, "--listen", "tls:127.0.0.1", *options)
    refused(ask(server), 403, "https://")


@test
def the_nodes_own_user_needs_no_token_at_its_socket(folder):
    server = Server(folder)
    server.weir("access", "on")
    expect_equal(ask(server)[0], 401, "status by TCP")
    for header, status in (("Accept: */*", "200"), ("X-Forwarded-For: 192.0.2.1", "403")):
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(10 * SLOWNESS)
            client.connect(os.path.join(server.data, "socket"))
            head = f"GET {NAMES} HTTP/1.1\r\nHost: any.example\r\n{header}\r\n\r\n"
            client.sendall(head.encode())
            expect_equal(client.recv(12).decode()[9:], status, f"status with {header}")


# --- Tokens in URLs ----------------------------------------------------------------------------


@test
def tokens_for_urls_only_read_streams_and_expire(folder):
    server = Server(folder, "--log", "trace")
    server.produce("/orders", "paid")
    add = ("access", "add", "page", "--url", "--consume", "/orders")
    for wrong in ((), ("--expires", "1d", "--produce", "/a"), ("--expires", "1d", "--admin")):
        refusal = server.weir(*add, *wrong, status=1).stderr
        expect("others may see a token for URLs" in refusal, "no reason", refusal)
    token = server.weir(*add, "--expires", "1d").stdout.strip()
    server.weir("access", "change", "page", "--expires", "never", status=1)
    server.weir("access", "on")
    path = f"{EVENTS}?token={token}"
    expect('"paid"' in ask(server, path, Accept="text/event-stream")[2], "no event")
    refused(ask(server, path), 400, "only streams")
    refused(ask(server, path, "POST", "x"), 400, "only streams")
    expect("in URLs" in server.weir("access", "list").stdout, "the list does not say so")
    server.stop()
    expect(token not in server.process.stderr.text(), "the token is in the log")


@test
def tokens_for_urls_that_produce_only_post_events_and_expire(folder):
    server = Server(folder, "--log", "trace")
    add = ("access", "add", "hook", "--url", "--produce", "/orders")
    for wrong in ((), ("--expires", "1d", "--monitor"), ("--expires", "1d", "--trim", "/orders")):
        refusal = server.weir(*add, *wrong, status=1).stderr
        expect("others may see a token for URLs" in refusal, "no reason", refusal)
    token = server.weir(*add, "--expires", "1d").stdout.strip()
    ordinary = make_token(server, "shop", "--produce", "/orders")
    server.weir("access", "change", "hook", "--expires", "never", status=1)
    server.weir("access", "change", "hook", "--expires", "2d")
    expect("in URLs" in server.weir("access", "list").stdout, "the list does not say so")
    server.weir("access", "on")
    path = f"{EVENTS}?token={token}"
    expect_equal(ask(server, path, "POST", "paid")[0], 201, "status")
    with server.connect() as late:  # the body arrives after the node has checked the head
        late.sendall(request(f"POST {path}", "Expect: 100-continue", "Content-Length: 4"))
        expect(b" 100 " in late.recv(1000), "the node does not ask for the body")
        late.sendall(b"sent")
        expect_equal(late.recv(12)[9:], b"201", "status with a late body")
    expect_equal(ask(server, path, "HEAD")[0], 200, "status of HEAD")
    standard = f"{EVENTS}?access_token={token}"
    expect_equal(ask(server, standard, "HEAD")[0], 200, "status of HEAD with access_token")
    expect_equal(ask(server, standard, "POST", "hooked")[0], 201, "status with access_token")
    refused(ask(server, standard), 400, "only POST /events")
    refused(ask(server, f"/events/other?token={token}", "POST", "x"), 403, "produce")
    for method, target in (
        ("GET", path),
        ("GET", f"{path}&follow"),
        ("DELETE", path),
        ("GET", f"/status?token={token}"),
        ("POST", f"/subscriptions/a/next?token={token}"),
    ):
        refused(ask(server, target, method), 400, "only POST /events")
    refused(ask(server, path, "POST", "x", Authorization=basic(ordinary)), 400, "two tokens")
    behind_proxy = ask(server, path, "POST", "proxied", Authorization=basic("hunter2"))
    expect_equal(behind_proxy[0], 201, "status with the password of a proxy")
    refused(ask(server, f"{EVENTS}?token={ordinary}", "POST", "x"), 403, "--produce NAMES")
    server.weir("access", "remove", "hook")
    refused(ask(server, path, "POST", "x"), 401, "not valid here")
    server.weir("access", "off")
    expect_equal(stored(server), ["paid", "sent", "hooked", "proxied"], "events")
    server.stop()
    expect(token not in server.process.stderr.text(), "the token is in the log")


# --- Senders -----------------------------------------------------------------------------------


def make_token(server, name, *rights):
    return server.weir("access", "add", name, *rights).stdout.strip()


def basic(password, user="weir"):
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def stored(server):
    lines = map(json.loads, ask(server, EVENTS)[2].splitlines())
    return [line["data"] for line in lines if "data" in line]


@test
def a_basic_password_is_a_token_except_in_browsers(folder):
    server = Server(folder)
    token = make_token(server, "shop", "--produce", "/orders")
    expect_equal(post(server, Authorization=basic("hunter2"))[0], 201, "a password of a proxy")
    refused(post(server, Authorization=basic("weir_short")), 401, "weir_")
    server.weir("access", "on")
    for user in ("weir", "", "u" * 1000):
        expect_equal(post(server, Authorization=basic(token, user))[0], 201, "status")
    refused(ask(server, EVENTS, Authorization=basic(token)), 403, "no right")
    own_page = f"http://127.0.0.1:{server.port}"
    for word, headers in (
        ("ignored", {"Authorization": basic(token), "Origin": own_page}),
        ("ignored", {"Authorization": basic(token), "Sec_Fetch_Site": "none"}),
        ("the password", {"Authorization": basic("", user=token)}),
        ("the password", {"Authorization": basic("hunter2")}),
        ("the password", {"Authorization": "Basic !"}),
        ("not valid here", {"Authorization": basic("weir_" + "A" * 43)}),
    ):
        answer = post(server, **headers)
        refused(answer, 401, word)
        expect_equal(answer[1].get_all("WWW-Authenticate"), ["Bearer"], "challenges")
    server.weir("access", "off")
    expect_equal(len(stored(server)), 4, "events")


@test
def head_tells_a_sender_whether_it_may_produce(folder):
    server = Server(folder)
    writer = make_token(server, "writer", "--produce", "/orders")
    reader = make_token(server, "reader", "--consume", "/orders")
    mixed = make_token(server, "mixed", "--produce", "/orders", "--consume", "/other")
    expect_equal(ask(server, f"{EVENTS}?split=lines", "HEAD")[0], 200, "status without access")
    server.weir("access", "on")
    expect_equal(ask(server, f"{EVENTS}?split=lines", "HEAD")[0], 401, "status without a token")
    for token, path, status in (
        (writer, EVENTS, 200),
        (writer, f"{EVENTS}?split=lines&header=X-Kind", 200),
        (writer, "/events", 200),
        (writer, "/events?namespace=/orders", 200),
        (writer, "/events?namespace=/other", 403),
        (writer, "/events/other", 403),
        (writer, "/events/a//b", 400),
        (mixed, EVENTS, 200),
        (reader, EVENTS, 200),
        (reader, f"{EVENTS}?split=lines", 403),
    ):
        answer = ask(server, path, "HEAD", Authorization=f"Bearer {token}")
        expect_equal(answer[0], status, f"status of {path}")
    refused(ask(server, EVENTS, Authorization=f"Bearer {writer}"), 403, "no right")


@test
def the_webhook_handshake_is_answered_and_grants_no_rights(folder):
    server = Server(folder)
    token = make_token(server, "shop", "--produce", "/orders")
    server.weir("access", "on")
    sender = "emitter.example"
    for more in ({}, {"Origin": sender}):
        status, headers, _ = ask(server, EVENTS, "OPTIONS", WebHook_Request_Origin=sender, **more)
        granted = (status, headers["WebHook-Allowed-Origin"], headers["WebHook-Allowed-Rate"])
        expect_equal(granted, (200, sender, "*"), "handshake")
        expect("POST" in headers["Allow"], "POST is not allowed", headers)
        refused(post(server, WebHook_Request_Origin=sender, **more), 401, "needs a token")
        expect_equal(post(server, Authorization=f"Bearer {token}", **more)[0], 201, "delivery")
    elsewhere = ask(server, "/status", "OPTIONS", WebHook_Request_Origin=sender)
    expect_equal(elsewhere[1]["WebHook-Allowed-Origin"], None, "consent for another path")
    refused(post(server, Origin=sender, Sec_Fetch_Site="cross-site"), 403, "http_origins")
    refused(ask(server, EVENTS, Origin=sender), 403, "http_origins")


# --- Parsing -----------------------------------------------------------------------------------


def post_chunks(server, chunks, *headers):
    """Returns the statuses of all answers on the connection."""
    head = request(f"POST {EVENTS}", "Connection: close", *headers)
    return [status for status, _ in answers_in(send_raw(server, head + chunks))]


@test
def trailers_are_not_headers(folder):
    server = Server(folder)
    token = make_token(server, "shop", "--produce", "/orders")
    chunked = "Transfer-Encoding: chunked"
    trailers = b"Content-Type: text/html\r\nce-type: late\r\nHost: other\r\n\r\n"
    expect_equal(post_chunks(server, b"1\r\nx\r\n0\r\n" + trailers, chunked), [201], "statuses")
    event = json.loads(ask(server, EVENTS)[2].splitlines()[0])
    expect(not event.get("attributes"), "trailers became attributes", event)
    server.weir("access", "on")
    late_token = f"1\r\nx\r\n0\r\nAuthorization: Bearer {token}\r\n\r\n".encode()
    expect_equal(post_chunks(server, late_token, chunked), [401], "statuses")


@test
def blanks_after_a_header_value_are_ignored(folder):
    server = Server(folder)
    token = make_token(server, "shop", "--produce", "/orders")
    server.weir("access", "on")
    headers = (f"Authorization: Bearer {token} \t", "Transfer-Encoding: chunked  ")
    expect_equal(post_chunks(server, b"1\r\nx\r\n0\r\n\r\n", *headers), [201], "statuses")


@test
def malformed_chunks_store_nothing(folder):
    server = Server(folder)
    for chunks in (b"1\r\nxyz0\r\n\r\n", b"1 z\r\nx\r\n0\r\n\r\n", b"1\rzx\r\n0\r\n\r\n"):
        statuses = post_chunks(server, chunks, "Transfer-Encoding: chunked")
        expect_equal(statuses, [400], f"statuses of {chunks}")
    expect_equal(stored(server), [], "events")


@test
def a_header_whose_value_begins_on_the_next_line_is_refused(folder):
    server = Server(folder)
    for header in (
        "Transfer-Encoding:\r\n chunked",
        "Content-Length: \r\n\t11",
        "X-Empty:\r\n Content-Length: 11",
    ):
        statuses = post_chunks(server, b"1\r\nx\r\n0\r\n\r\n", header)
        expect_equal(statuses, [400], f"statuses of {header!r}")
    expect_equal(stored(server), [], "events")


@test
def a_type_with_the_weight_zero_is_not_sent(folder):
    server = Server(folder)
    for accept, sent in (
        ("text/event-stream;q=0, application/json", "application/json"),
        ("application/json; Q=0.000 , */*", "application/x-ndjson"),
        ("application/json, application/x-ndjson;v=1;q=0.0", "application/json"),
        ("application/json;q=0.001", "application/json"),
        ("application/json;seq=0", "application/json"),
    ):
        found = ask(server, EVENTS, Accept=accept)[1].get_content_type()
        expect_equal(found, sent, f"type for {accept}")


# --- Browsers ----------------------------------------------------------------------------------


@test
def pages_from_elsewhere_stay_out(folder):
    server = Server(folder)
    evil = "https://evil.example"
    refused(ask(server, Origin=evil), 403, evil)
    refused(post(server, Origin=evil), 403, evil)
    refused(post(server, Origin="null"), 403, "sandbox")
    refused(ask(server, Host="evil.example:3000"), 403, "http_names")
    refused(ask(server, Sec_Fetch_Site="cross-site", Sec_Fetch_Mode="no-cors"), 403, "fetch")
    expect_equal(server.events(), [], "events")
    own = post(server, Origin=f"http://127.0.0.1:{server.port}")
    expect_equal(own[0], 201, "status of the node's own page")


def send_raw(server, message):
    """Returns the answer to a request that asks the node to close the connection."""
    with server.connect() as client:
        client.sendall(message)
        return read_to_end(client)


@test
def configured_pages_can_read_probes_and_early_errors(folder):
    server = configured(folder, http_origins=["https://shop.example"])
    chunked = "Transfer-Encoding: chunked"
    for status, line, headers, body in (
        (200, "GET /readyz", (), b""),
        (200, "GET /livez", (), b""),
        (204, "OPTIONS /readyz", (), b""),
        (400, "GET /events?a=%zz", (), b""),
        (400, "GET /events", ("Authorization: a", "Authorization: b"), b""),
        (400, "GET /events", ("Bad Name: a",), b""),
        (400, "POST /events/a", (chunked,), b"zz\r\n"),
        (403, "GET /events", ("Via: proxy",), b""),
        (413, "POST /events/a", ("Content-Length: 4000000000",), b""),
        (431, "GET /events", ("A: b",) * 101, b""),
        (431, "GET /events", ("A: " + "b" * 100_000,), b""),
        (501, "POST /events/a", ("Transfer-Encoding: gzip, chunked",), b"0\r\n\r\n"),
    ):
        for origin, count in (("https://shop.example", 1), ("https://other.example", 0)):
            with server.connect() as client:
                client.sendall(request(line, f"Origin: {origin}", *headers) + body)
                answer = http.client.HTTPResponse(client)
                answer.begin()
            allowed = answer.headers.get_all("Access-Control-Allow-Origin", [])
            expect_equal(allowed, [origin] * count, f"allowed origins of {line} with {status}")
            expect(count == 0 or answer.status == status, f"{line}: not {status}", answer.status)


@test
def default_ports_of_origins_may_be_written_or_left_out(folder):
    origins = ["https://a.example:443", "http://b.example:80", "https://c.example"]
    server = configured(folder, http_origins=origins)
    for origin in ("https://a.example", "http://b.example", "https://c.example:443"):
        allowed = ask(server, Origin=origin)[1]["Access-Control-Allow-Origin"]
        expect_equal(allowed, origin, "allowed origin")
    for origin in ("http://a.example", "http://a.example:443", "https://c.example:80"):
        refused(ask(server, Origin=origin), 403, "http_origins")
    expect_equal(ask(server, Origin="https://db1", Host="db1:443")[0], 200, "the node's own page")
    refused(ask(server, Origin="http://db1", Host="db1:443"), 403, "http_origins")


@test
def pages_and_names_that_are_configured_come_in(folder):
    shop = "https://shop.example"
    server = configured(folder, http_origins=[shop], http_names=["weir.example"])
    before = ask(server, method="OPTIONS", Origin=shop, Access_Control_Request_Method="POST")
    expect_equal((before[0], before[1]["Access-Control-Allow-Origin"]), (204, shop), "preflight")
    after = post(server, Origin=shop, Host="weir.example")
    expect_equal((after[0], after[1]["Access-Control-Allow-Origin"]), (201, shop), "request")
    expect_equal(after[1]["Vary"], "Origin", "Vary")


if __name__ == "__main__":
    main()
