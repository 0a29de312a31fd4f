"""A real Redis, against which tests of the Redis protocol run too, to show that they are right."""

import functools

from harness.resp_client import Resp
from harness.weir_test import Process, Server, free_port, test


class RedisServer:
    """Listens on a free loopback port, and ends with the test or with its `with` block.

    With a folder, it keeps its data there across a restart. Without, it stores nothing.
    """

    def __init__(self, folder=None, password=None, options=()):
        self.port = free_port()
        self.options = ["--port", str(self.port), "--bind", "127.0.0.1", "--save", "", *options]
        if folder:
            self.options += ["--dir", folder, "--appendonly", "yes", "--appendfsync", "always"]
        else:
            self.options += ["--dbfilename", ""]  # ignores a dump.rdb in the current folder
        if password:
            self.options += ["--requirepass", password]
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def start(self):
        self.process = Process(["redis-server", *self.options])
        self.process.stdout.wait_line("Ready to accept connections", 20)

    def kill(self):
        self.process.kill()


def on_both(function):
    """Calls the test with a client of Redis, and then with a client of weir."""

    @functools.wraps(function)
    def run(folder):
        with RedisServer() as redis, Resp(redis.port) as client:
            function(client)
        with Resp(Server(folder).port) as client:
            function(client)

    return test(run)
