#!/usr/bin/env python3
"""HTTP with the programs that people use: curl, Python, Node.js, a browser, and nginx in front."""

import contextlib
import http.client
import json
import os
import signal
import subprocess
import urllib.request

from harness.browser import chromium_command
from harness.weir_test import SLOWNESS, Process, Server
from harness.weir_test import expect, expect_equal, free_port, main, slow_test, test


def url_of(server, path=""):
    return f"http://localhost:{server.port}{path}"


def run(*words, stdin=b""):
    """The output of a program that must succeed."""
    ended = subprocess.run(
        words, input=stdin, capture_output=True, timeout=30 * SLOWNESS, check=False
    )
    expect_equal(ended.returncode, 0, f"status of {words[0]}: {ended.stderr.decode()[-1000:]}")
    return ended.stdout.decode()


def curl(*words, stdin=b""):
    return run("curl", "-sS", *words, stdin=stdin)


def events_in(text):
    """What the lines of a read hold, without its marks."""
    lines = [json.loads(line) for line in text.splitlines()]
    return [line["data"] for line in lines if "mark" not in line]


# --- curl -----------------------------------------------------------------------------------------


@test
def curl_produces_and_reads(folder):
    server = Server(folder)
    eggs = url_of(server, "/events/food/eggs")
    produced = json.loads(curl(eggs, "-d", "I made some eggs"))
    curl(eggs, "--json", '{"eggs":2}')
    curl(url_of(server, "/events/drinks"), "-d", "water")
    expect_equal(events_in(curl(eggs)), ["I made some eggs", '{"eggs":2}'], "events")
    expect_equal(len(events_in(curl(url_of(server, "/events")))), 3, "all events")
    food = url_of(server, "/events?namespace=/food/**")
    last = json.loads(curl(food).splitlines()[-1])
    expect_equal(last["mark"], "end", "the last line")
    expect_equal(events_in(curl(f"{food}&from={last['cursor']}")), [], "events behind the end")
    event = json.loads(curl(url_of(server, f"/event/{produced['id']}")))
    expect_equal(event["data"], "I made some eggs", "the event")

    tail = Process(["curl", "-sSN", f"{food}&follow"])
    tail.stdout.wait_line('"caught-up"')
    curl(eggs, "-d", "more")
    tail.stdout.wait_line('"more"')


@test
def curl_uploads_in_every_way(folder):
    server = Server(folder, env={"WEIR_HTTP": "open"})  # HTTP/1.0 could be a proxy
    where = url_of(server, "/events/a")
    large = b"x" * 1000000
    ways = {
        "with a length": ["--data-binary", "@-"],
        "in chunks": ["-X", "POST", "-T", "-"],
        "after asking": ["--data-binary", "@-", "-H", "Expect: 100-continue"],
        "with HTTP/1.0": ["--data-binary", "@-", "--http1.0"],
        "with an offer of HTTP/2": ["--data-binary", "@-", "--http2"],
    }
    for way, words in ways.items():
        produced = json.loads(curl(where, *words, stdin=large))
        raw = curl(url_of(server, f"/event/{produced['id']}?raw"))
        expect(raw.encode() == large, f"an event sent {way} differs", len(raw))

    huge = os.path.join(folder, "huge")
    with open(huge, "wb") as file:
        file.truncate(100 * 1024 * 1024)
    status = ["-o", "/dev/null", "-w", "%{http_code} %{size_upload}"]
    refused = curl(where, *status, "-X", "POST", "-T", huge, "-H", "Expect: 100-continue")
    expect_equal(refused, "413 0", "status of a body that is too large, and what was sent of it")
    refused = curl(where, *status, "-X", "POST", "-T", huge, "-H", "Expect:")
    expect_equal(refused.split()[0], "413", "status when nobody asked before")


@test
def curl_keeps_its_connection(folder):
    server = Server(folder)
    curl(url_of(server, "/events/a"), "-d", "x")
    paths = ["/events/a", "/events?last=1", "/status", "/none", "/events/a?limit=1", "/livez"]
    words = []
    for path in paths:
        words += ["-o", "/dev/null", url_of(server, path)]
    found = curl("-w", "%{http_code} %{num_connects}\n", *words).splitlines()
    expect_equal(found, ["200 1", "200 0", "200 0", "404 0", "200 0", "200 0"], "connections")


# --- Python ---------------------------------------------------------------------------------------


@test
def python_produces_and_reads(folder):
    server = Server(folder)
    connection = http.client.HTTPConnection("localhost", server.port, timeout=10 * SLOWNESS)
    for body in (b"1", iter([b"2", b"", b"3"])):
        connection.request("POST", "/events/a", body, encode_chunked=True)
        answer = connection.getresponse()
        answer.read()
        expect_equal(answer.status, 201, "status")
    first_socket = connection.sock
    connection.request("GET", "/events/a?follow")
    expect(connection.sock is first_socket, "the connection was not kept")
    answer = connection.getresponse()
    expect_equal([json.loads(answer.readline())["data"] for _ in range(2)], ["1", "23"], "events")
    expect_equal(json.loads(answer.readline())["mark"], "caught-up", "mark")
    request = urllib.request.Request(url_of(server, "/events/a"), b"4")
    with urllib.request.urlopen(request, timeout=10 * SLOWNESS) as produced:
        expect_equal(produced.status, 201, "status")
    expect_equal(json.loads(answer.readline())["data"], "4", "an event that followed")
    connection.close()

    as_document = {"Accept": "application/json"}
    request = urllib.request.Request(url_of(server, "/events"), headers=as_document)
    with urllib.request.urlopen(request, timeout=10 * SLOWNESS) as answer:
        events = json.load(answer)["events"]
    expect_equal([event["data"] for event in events], ["1", "23", "4"], "events")


# --- Node.js --------------------------------------------------------------------------------------

FETCH = """
const [url] = process.argv.slice(2);
async function* chunks() { for (const part of ['2', '3']) yield new TextEncoder().encode(part); }

async function main() {
  const posted = [];
  for (const options of [{body: '1'}, {body: chunks(), duplex: 'half'}]) {
    const answer = await fetch(`${url}/events/a`, {method: 'POST', ...options});
    posted.push(answer.status, typeof (await answer.json()).id);
  }
  console.log(JSON.stringify(posted));
  const read = await fetch(`${url}/events/a?follow`);
  const decoder = new TextDecoder();
  let text = '';
  for await (const part of read.body) {
    text += decoder.decode(part, {stream: true});
    if (text.includes('"caught-up"') && !text.includes('"4"')) {
      await fetch(`${url}/events/a`, {method: 'POST', body: '4'});
    }
    if (text.includes('"4"')) break;
  }
  console.log(JSON.stringify(text.trim().split('\\n').map((line) => JSON.parse(line).data ?? '-')));
}
main();
"""

REQUEST = """
const http = require('http');
const [url] = process.argv.slice(2);
const agent = new http.Agent({keepAlive: true, maxSockets: 1});
const sockets = new Set();

function ask(path, options, parts = []) {
  return new Promise((resolve, reject) => {
    const request = http.request(url + path, {agent, ...options}, (answer) => {
      let text = '';
      answer.setEncoding('utf8').on('data', (part) => { text += part; });
      answer.on('end', () => resolve([answer.statusCode, text]));
    });
    request.on('socket', (socket) => sockets.add(socket)).on('error', reject);
    parts.forEach((part) => request.write(part));
    request.end();
  });
}

async function main() {
  const post = {method: 'POST'};
  console.log((await ask('/events/a', post, ['1', '2']))[0]);
  console.log((await ask('/events/a', {...post, headers: {'Content-Length': 1}}, ['3']))[0]);
  console.log((await ask('/events/a'))[1].trim().split('\\n').length);
  console.log(sockets.size);
  agent.destroy();
}
main();
"""


def node(server, program):
    return run("node", "-", url_of(server), stdin=program.encode()).splitlines()


@test
def node_fetches(folder):
    posted, read = map(json.loads, node(Server(folder), FETCH))
    expect_equal(posted, [201, "string", 201, "string"], "answers")
    expect_equal(read, ["1", "23", "-", "4"], "events")


@test
def node_requests_on_one_connection(folder):
    expect_equal(node(Server(folder), REQUEST), ["201", "201", "3", "1"], "answers, and sockets")


# --- nginx ----------------------------------------------------------------------------------------

# As docs/http.md recommends, for streams that go on, and for a node that is down.
FOR_STREAMS = """
    proxy_http_version 1.1;
    proxy_set_header Connection "";
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-For $remote_addr;
    error_page 502 504 = @down;
"""

DOWN = """
  location @down {
    default_type text/event-stream;
    if ($http_accept = text/event-stream) { return 200 "retry: 1000\\n"; }
    return 502;
  }
"""


class Nginx:
    """In front of a server, which it passes everything to but /page."""

    def __init__(self, folder, server, for_streams=False, port=0):
        self.port = port or free_port()
        self.folder = os.path.join(folder, "nginx")
        os.makedirs(self.folder)
        path = os.path.join(self.folder, "nginx.conf")
        with open(path, "w", encoding="ascii") as file:
            file.write(self.configuration(server, for_streams))
        self.process = Process(["nginx", "-e", "stderr", "-p", self.folder, "-c", path])

    def configuration(self, server, for_streams):
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        paths = "\n".join(f"{kind}_temp_path {self.folder}/{kind};" for kind in kinds)
        return f"""
daemon off;
master_process off;
pid {self.folder}/pid;
error_log stderr;
events {{ }}
http {{
{paths}
access_log off;
server {{
  listen 127.0.0.1:{self.port};
  location = /page {{ default_type text/html; alias {self.folder}/page; }}
  location / {{
    proxy_pass http://127.0.0.1:{server.port};
{FOR_STREAMS if for_streams else ""}
  }}
{DOWN if for_streams else ""}
}}
}}
"""

    def serve(self, page):
        with open(os.path.join(self.folder, "page"), "w", encoding="ascii") as file:
            file.write(page)


def behind_nginx(folder, for_streams=False):
    server = Server(folder, env={"WEIR_HTTP": "open"})
    nginx = Nginx(folder, server, for_streams)
    curl("--retry-connrefused", "--retry", "10", url_of(nginx, "/livez"))
    return server, nginx


def pass_through(folder, for_streams):
    server, nginx = behind_nginx(folder, for_streams)
    where = url_of(nginx, "/events/food/eggs")
    large = "x" * 900000  # nginx itself refuses more than 1 MB
    for body in ("1", large):
        expect("id" in json.loads(curl(where, "--data-binary", "@-", stdin=body.encode())), "no id")
    expect_equal(events_in(curl(where)), ["1", large], "events")
    document = curl(f"{where}?limit=9", "-H", "Accept: application/json")
    expect_equal(len(json.loads(document)["events"]), 2, "events of a document")
    for accept, first in (("*/*", '"caught-up"'), ("text/event-stream", "^event: caught-up")):
        words = ["curl", "-sSN", "-H", f"Accept: {accept}", f"{where}?follow&from=end"]
        tail = Process(words)
        tail.stdout.wait_line(first)
        server.produce("/food/eggs", f"for {accept}")
        tail.stdout.wait_line(f"for {accept}".replace("*", "."))


@test
def nginx_passes_everything_with_its_defaults(folder):
    pass_through(folder, for_streams=False)


@test
def nginx_passes_everything_as_recommended(folder):
    pass_through(folder, for_streams=True)


# --- A browser ------------------------------------------------------------------------------------

PAGE = """<!doctype html><script>
const source = new EventSource('%s');
source.onmessage = (event) => console.log('event ' + JSON.parse(event.data).data + ' end');
source.onerror = () => console.log('error ' + source.readyState + ' end');
source.addEventListener('caught-up', () => console.log('caught up end'));
</script>"""


@contextlib.contextmanager
def browser(folder, url):
    """What the page there writes to the console comes on stderr."""
    words = [*chromium_command(folder), "--enable-logging=stderr"]
    process = Process([*words, url], env={"HOME": folder})
    try:
        yield process
    finally:
        process.signal(signal.SIGTERM)  # so that its own processes end, too
        process.wait()


def events_seen(process):
    words = [line.split('"event ')[1].split(" end")[0] for line in seen_lines(process)]
    return [int(word) for word in words]


def seen_lines(process):
    return [line for line in process.stderr.lines() if "CONSOLE" in line and '"event ' in line]


def resume(folder, server, nginx, source):
    """An EventSource misses nothing, and gets nothing twice, though its node is killed."""
    nginx.serve(PAGE % source)
    with browser(folder, url_of(nginx, "/page")) as page:
        page.stderr.wait_line("caught up end", 30)
        for begin in (0, 2000):
            server.produce_lines("/orders/1", map(str, range(begin, begin + 1000)))
            server.kill()
            page.stderr.wait_line("error 0 end", 30)
            server.start()
            server.produce_lines("/orders/2", map(str, range(begin + 1000, begin + 2000)))
            page.stderr.wait_line(f"event {begin + 1999} end", 30)
        expect_equal(events_seen(page), list(range(4000)), "events")


@slow_test
def a_page_from_elsewhere_resumes_when_its_node_was_killed(folder):
    origin_port = free_port()
    server = Server(folder, env={"WEIR_HTTP_ORIGINS": f"http://localhost:{origin_port}"})
    nginx = Nginx(folder, server, port=origin_port)
    resume(folder, server, nginx, url_of(server, "/events?namespace=/orders/*&follow&from=end"))


@slow_test
def a_page_resumes_behind_nginx_when_the_node_was_killed(folder):
    server, nginx = behind_nginx(folder, for_streams=True)
    resume(folder, server, nginx, "/events?namespace=/orders/*&follow&from=end")


if __name__ == "__main__":
    main()
