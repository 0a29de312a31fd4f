#!/usr/bin/env python3
"""Real Redis clients connect, authenticate, add, read, block, pipeline, share work and reconnect.

Each scenario also runs against Redis, which shows that the scenario is right. The programs in
redis_clients/ check the replies themselves. They print "restart", wait for a line while the test
kills and restarts the server, and print "done".
"""

import json
import os
import subprocess

from harness.redis_server import RedisServer
from harness.weir_test import SLOWNESS, Process, Server, expect, expect_equal, main, test

CLIENTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "redis_clients")
KEY = "/app/orders"


def start_weir(folder):
    server = Server(folder)
    rights = ("--produce", "/app/**", "--consume", "/app/**", "--trim", "/app/**")
    token = server.weir("access", "add", "app", *rights).stdout.strip()
    server.weir("access", "on")
    return server, token


def start_redis(folder):
    return RedisServer(folder, password="secret"), "secret"


def with_both_servers(scenario):
    """Decorator: makes two tests of scenario(folder, server, password)."""
    for name, start in (("redis", start_redis), ("weir", start_weir)):

        def run_scenario(folder, start=start):
            scenario(folder, *start(folder))

        run_scenario.__name__ = f"{scenario.__name__}_with_{name}"
        test(run_scenario)


def run(*words, stdin=b""):
    """Returns the output of a program that must succeed."""
    ended = subprocess.run(
        words, input=stdin, capture_output=True, timeout=30 * SLOWNESS, check=False
    )
    expect_equal(ended.returncode, 0, f"status of {words[0]}: {ended.stdout + ended.stderr}")
    return ended.stdout.decode()


def kill_and_restart(server):
    server.kill()
    server.start()


def run_client(server, password, *program):
    client = Process([*program, str(server.port), password], stdin=subprocess.PIPE)
    client.stdout.wait_line("^restart$", 60)
    kill_and_restart(server)
    client.popen.stdin.write(b"restarted\n")
    client.stdout.wait_line("^done$", 30)
    expect_equal(client.wait(), 0, "the client's exit status")


def run_node_client(server, password, name):
    is_installed = os.path.isdir(os.path.join(CLIENTS, "node_modules"))
    expect(is_installed, "the Redis clients of npm are missing: run deploy/install-deps --tests")
    run_client(server, password, "node", os.path.join(CLIENTS, name))


@with_both_servers
def redis_py_works(_, server, password):
    # Debian's python3-redis is not visible to other builds of Python.
    run_client(server, password, "/usr/bin/python3", os.path.join(CLIENTS, "redis_py.py"))


@with_both_servers
def ioredis_works(_, server, password):
    run_node_client(server, password, "ioredis.mjs")


@with_both_servers
def node_redis_works(_, server, password):
    run_node_client(server, password, "node_redis.mjs")


@with_both_servers
def hiredis_works(folder, server, password):
    program = os.path.join(folder, "hiredis")
    run("cc", "-o", program, os.path.join(CLIENTS, "hiredis.c"), "-lhiredis")
    run_client(server, password, program)


def cli_command(server, password):
    return ["redis-cli", "-p", str(server.port), "-a", password, "--no-auth-warning"]


@with_both_servers
def redis_cli_works(_, server, password):
    cli = cli_command(server, password)

    def ask(*words):
        return json.loads(run(*cli, "-e", "--json", *words))  # --json speaks RESP3

    expect("NOAUTH" in run(*cli[:3], "XLEN", KEY), "a command without the password was served")
    first = run(*cli, "XADD", KEY, "*", "sku", "42").strip()
    expect_equal(run(*cli, "XRANGE", KEY, "-", "+").split(), [first, "sku", "42"], "the entry")
    expect_equal(run(*cli, "--scan").split(), [KEY], "the keys")

    reader = Process([*cli, "XREAD", "BLOCK", "0", "STREAMS", KEY, first])
    expect_equal(ask("XREAD", "BLOCK", "10", "STREAMS", KEY, "$"), None, "an expired read")
    second = ask("XADD", KEY, "*", "n", "2")
    expect_equal(reader.stdout.wait_lines(4), [KEY, second, "n", "2"], "the blocked read")

    xadd = b"*5\r\n$4\r\nXADD\r\n$10\r\n/app/piped\r\n$1\r\n*\r\n$1\r\nf\r\n$1\r\nv\r\n"
    summary = run(*cli, "--pipe", stdin=xadd * 1000).splitlines()[-1]
    expect_equal(summary, "errors: 0, replies: 1000", "the summary of --pipe")
    expect_equal(ask("XLEN", "/app/piped"), 1000, "the length after --pipe")

    ask("XGROUP", "CREATE", KEY, "mail", first)
    taken = ask("XREADGROUP", "GROUP", "mail", "a", "STREAMS", KEY, ">")
    expect_equal(taken, {KEY: [[second, ["n", "2"]]]}, "the group's entries")
    expect_equal(ask("XACK", KEY, "mail", first, second), 1, "acknowledged entries")

    typed = Process(cli, stdin=subprocess.PIPE)
    typed.popen.stdin.write(f"XLEN {KEY}\n".encode())
    typed.stdout.wait_line("^2$")
    kill_and_restart(server)
    typed.popen.stdin.write(f"PING\nTYPE {KEY}\n".encode())  # PING notices the broken connection
    typed.stdout.wait_line("^stream$")


@with_both_servers
def redis_benchmark_works(_, server, password):
    def repeat(count, options, *words):
        """redis-benchmark fails at the first error that a server answers."""
        address = ("-p", str(server.port), "-a", password)
        run("redis-benchmark", *address, "-q", "-n", str(count), *options.split(), *words)

    def ask(*words):
        return run(*cli_command(server, password), "-e", *words).split()[0]

    repeat(1024, "-c 1 -P 64", "XADD", KEY, "*", "n", "__rand_int__")
    repeat(20, "-c 1 -k 0", "XADD", KEY, "*", "n", "a connection for each entry")
    expect_equal(ask("XLEN", KEY), "1044", "the length")
    repeat(20, "-c 4", "XRANGE", KEY, "-", "+", "COUNT", "1000")
    repeat(20, "-c 10", "XREAD", "BLOCK", "1", "STREAMS", KEY, "$")
    ask("XGROUP", "CREATE", KEY, "mail", "0")
    repeat(50, "-c 1", "XREADGROUP", "GROUP", "mail", "a", "COUNT", "10", "STREAMS", KEY, ">")
    expect_equal(ask("XPENDING", KEY, "mail"), "500", "pending entries")


if __name__ == "__main__":
    main()
