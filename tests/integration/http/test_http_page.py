#!/usr/bin/env python3
"""docs/http.md does what it says: its examples, its recipes, and the script of docs/scripts.md."""

import os
import re
import signal
import subprocess

from harness.browser import chromium_command
from harness.nginx import start_nginx
from harness.pages import examples, read_page
from harness.weir_test import CLI, ENVIRONMENT, SLOWNESS, Process, Server
from harness.weir_test import expect, expect_equal, free_port, main, run_weir, slow_test, test

WHERE = "localhost:3000"  # in the page

# Confirms each order and then saves its cursor, so a crash repeats at most one order.
WORKER = """
import base64, json, os, pathlib, urllib.request

CURSOR = pathlib.Path("confirmed.cursor")

def ask(path, data=None):
    headers = {"Authorization": "Bearer " + os.environ["WEIR_TOKEN"]}
    request = urllib.request.Request(os.environ["WEIR_URL"] + path, data, headers)
    return urllib.request.urlopen(request, timeout=60)

def confirm(order):
    data = order["data"].encode() if "data" in order else base64.b64decode(order["data_base64"])
    ask("/events/confirmed?parent=" + order["id"], data)

def save(cursor):  # by renaming, so that a crash never leaves half a cursor
    new = CURSOR.with_suffix(".new")
    new.write_text(cursor)
    new.replace(CURSOR)

start = CURSOR.read_text() if CURSOR.exists() else "beginning"
for line in ask("/events?namespace=/orders/**&follow&cursors&from=" + start):
    event = json.loads(line)
    if "id" in event:
        confirm(event)
    save(event["cursor"])
"""


def recipe(language, server):
    """The text of the block in that language, for this server."""
    pages = read_page("http.md") + read_page("scripts.md")
    text = re.search(rf"^```{language}\n(.*?)^```$", pages, re.M | re.S)[1]
    return re.sub(r"(localhost|127\.0\.0\.1):3000", f"127.0.0.1:{server.port}", text)


def run(folder, server, script, status=0):
    """What bash prints, when it ends with that status."""
    ended = subprocess.run(
        ["bash", "-c", script.replace(WHERE, f"127.0.0.1:{server.port}")],
        cwd=folder,
        env={
            **ENVIRONMENT,
            **server.client_env(),  # or `weir` would use whatever is at port 3000
            "PATH": os.path.dirname(CLI) + ":" + os.environ["PATH"],
        },
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60 * SLOWNESS,
        check=False,
    )
    expect_equal(ended.returncode, status, f"exit: {ended.stdout} {ended.stderr}")
    return ended.stdout


@test
def the_examples_print_what_the_page_says(folder):
    found = examples("http.md")
    script = "set -euo pipefail\n" + "".join(f"{text}\nprintf '\\0'\n" for text, _ in found)
    for (command, expected), printed in zip(found, run(folder, Server(folder), script).split("\0")):
        if expected != ["..."]:
            expect_equal(printed.splitlines(), expected, f"what {command!r} prints")
    expect(len(found) >= 5, "too few examples", found)


@test
def the_script_continues_where_it_stopped(folder):
    server = Server(folder)
    script = recipe("sh", server)
    for order in ("eggs", "toast"):
        server.produce("/orders/1", order)
        expect_equal(run(folder, server, script), f"{order}\n", "new orders")
        server.stop()
        expect_equal(run(folder, server, script, status=7), "", "orders of a node that is down")
        server.start()
    expect_equal(run(folder, server, script), "", "new orders")
    server.produce("/orders/1", "removed")
    server.produce("/orders/2", "kept")
    server.weir("rm", "--yes", "--namespace", "/orders/1")
    expect_equal(run(folder, server, script), "kept\n", "orders after a removal")


@test
def the_worker_confirms_orders_behind_nginx(folder):
    server = Server(folder)
    rights = ("--consume", "/orders/**", "--produce", "/confirmed")
    token = server.weir("access", "add", "worker", *rights).stdout.strip()
    port = free_port()
    start_nginx(folder, recipe("nginx", server), port)
    env = {"WEIR_URL": f"http://127.0.0.1:{port}", "WEIR_TOKEN": token}
    refused = Process(["python3", "-c", WORKER], env=env, cwd=folder)
    refused.stderr.wait_line("HTTP Error 403")  # access is off, and nginx lets strangers in
    order = server.produce("/orders/1", "eggs")[0]
    server.weir("access", "on")
    Process(["python3", "-c", WORKER], env=env, cwd=folder)
    follow = ("consume", "-n", "/confirmed", "-t", "-l", "1", "--output", "json")
    confirmed = run_weir("--socket", server.data + "/socket", *follow).json_lines()[0]
    expect_equal((confirmed["parent"], confirmed["data"]), (order, "eggs"), "confirmation")


@test
def the_worker_repeats_at_most_one_order_when_the_node_is_killed(folder):
    server = Server(folder)
    token = server.weir("access", "add", "worker", "--consume", "/**", "--produce", "/**").stdout
    orders = server.produce_lines("/orders/1", map(str, range(250)))
    tail = server.weir_start("consume", "-n", "/confirmed", "-t", "--output", "json")
    env = {"WEIR_URL": f"http://127.0.0.1:{server.port}", "WEIR_TOKEN": token.strip()}
    worker = Process(["python3", "-c", WORKER], env=env, cwd=folder)
    tail.stdout.wait_count(30, 30)
    server.kill()
    worker.wait()
    server.start()
    Process(["python3", "-c", WORKER], env=env, cwd=folder)
    orders += server.produce("/orders/1", "after the crash")
    tail.stdout.wait_line("after the crash", 60)
    confirmed = [event["parent"] for event in server.events("-n", "/confirmed")]
    expect_equal(sorted(set(confirmed)), orders, "confirmed orders")
    expect(len(confirmed) <= len(orders) + 1, "orders were repeated", len(confirmed) - len(orders))


TELL = """<script>
new MutationObserver(() => console.log("shown: " + document.querySelector("ul").innerHTML))
  .observe(document.querySelector("ul"), { childList: true });
</script>"""


@slow_test
def the_web_page_shows_orders_and_survives_a_restart_behind_nginx(folder):
    port = free_port()
    env = {"WEIR_HTTP_ORIGINS": f"http://127.0.0.1:{port}", "WEIR_HTTP": "open"}
    server = Server(folder, env=env)
    proxy_port = free_port()  # not the origin of the page
    os.mkdir(os.path.join(folder, "proxy"))
    proxy = start_nginx(os.path.join(folder, "proxy"), recipe("nginx", server), proxy_port)
    server.produce("/orders/1", "<b>eggs</b>")
    with open(os.path.join(folder, "index.html"), "w", encoding="utf-8") as file:
        file.write(recipe("html", server).replace(f":{server.port}/", f":{proxy_port}/") + TELL)
    start_nginx(folder, f"location / {{ default_type text/html; root {folder}; }}", port)
    words = [*chromium_command(folder), "--enable-logging=stderr"]
    browser = Process([*words, f"http://127.0.0.1:{port}/"], env={"HOME": folder})
    browser.stderr.wait_line("shown: <li>&lt;b&gt;eggs", 30)
    server.stop()
    proxy.stderr.wait_line("Connection refused", 30)
    server.start()
    server.produce("/orders/2", "toast")
    browser.stderr.wait_line("<li>toast</li>", 30)
    browser.signal(signal.SIGTERM)  # so that its own processes end, too
    browser.wait()


if __name__ == "__main__":
    main()
