"""Starts clusters of one node, runs the link `shop` between them, and reads its state."""

import json
import os
import shutil
import signal

from harness.cluster import Member
from harness.weir_test import SERVER, expect, expect_equal, run_weir, wait_until

FAILURE, USAGE, NOT_FOUND, GONE, NO_RESOURCES = 1, 2, 5, 12, 13
SALES = ("--send", "/sales/**", "--send-into", "/shop")
SECONDS = 90


def start(folder, name):
    node = Member(os.path.join(folder, name))
    node.start_with()
    wait_until(node.may_produce, f"{name} has founded its cluster", SECONDS)
    return node


def arguments(action, hub, *options):
    """`hub` is a node, or a list of ports."""
    ports = hub if isinstance(hub, list) else [hub.port]
    remote = ("--remote", ",".join(f"127.0.0.1:{port}" for port in ports))
    return ("link", action, "shop", *remote, "--heartbeat", "500ms", *options)


def link(site, hub, *options, **more):
    return site.weir_start(*arguments("run", hub, *options), **more)


def reset_to(site, hub, where, *options):
    site.weir(*arguments("reset", hub, *options, "--from", where, "--yes"))


def produce_numbered(node, namespace, *options):
    """The first numbered event of a cluster waits for its voters."""
    numbered = ("--expect", "0", "--timeout", f"{SECONDS}s")
    node.weir("produce", "-n", namespace, *options, *numbered, seconds=SECONDS + 10)


def data(node, pattern, **more):
    return node.weir("consume", "-n", pattern, "--output", "raw", **more).lines


def wait_for(node, pattern, expected, **more):
    wait_until(lambda: len(data(node, pattern, **more)) >= len(expected), "the copies", SECONDS)
    expect_equal(data(node, pattern, **more), expected)


def position(node):
    rows = node.weir("link", "list", "--output", "json").json_lines()
    return rows[0] if rows else {}


def wait_for_state(node, state, words=""):
    def has_state():
        row = position(node)
        return row.get("state") == state and words in row.get(state, "")

    wait_until(has_state, f"the state {state} {words}", 2 * SECONDS)


def bookmark(node):
    shown = node.weir("subscriptions", "show", "link.shop", "--output", "json", status=None)
    return json.loads(shown.stdout) if shown.status == 0 else None


def end(process):
    process.signal(signal.SIGTERM)
    expect_equal(process.wait(SECONDS), 128 + signal.SIGTERM, "exit status")


def expect_stop(process, status, words):
    expect_equal(process.wait(SECONDS), status, process.stderr.text())
    expect(words in process.stderr.text(), "another message", process.stderr.text())


def expect_wait(process, words):
    """The link refuses to go on, says why, and runs until it is ended."""
    process.stderr.wait(lambda: words in process.stderr.text(), f"the words {words}", SECONDS)
    process.stderr.wait_line(r"\(will retry\)", SECONDS)
    end(process)


def restore(node, backup):
    node.stop(SECONDS)
    shutil.rmtree(node.data)
    path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
    run_weir("restore", backup, "--data-dir", node.data, env={"PATH": path})
    node.start_with()
    wait_until(node.may_produce, "the restored node", SECONDS)
