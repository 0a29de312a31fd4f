"""Backups that have points: followers, their objects, and the events that a point restores."""

import contextlib
import ctypes
import datetime
import json
import os
import random
import re
import select
import shutil
import socket
import tempfile
import threading

from harness.weir_test import SERVER, Server, run_weir

POINT = re.compile(r"point (\d{6}/\d{10}) at (\S+)")
PATH = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}


class Relay:
    """Passes on what a client and a node say, but only `limit` bytes of the node. Then it is
    silent, or closes the connection."""

    def __init__(self, port, limit, closes):
        self.port, self.limit, self.closes = port, limit, closes
        self.is_silent = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        client, _ = self.listener.accept()
        with client, socket.create_connection(("127.0.0.1", self.port)) as node:
            others = {client: node, node: client}
            while self.limit > 0:
                for ready in select.select([client, node], [], [])[0]:
                    data = ready.recv(min(65536, self.limit))
                    if not data:
                        return
                    others[ready].sendall(data)
                    self.limit -= len(data) if ready is node else 0
            self.is_silent.set()
            with contextlib.suppress(ConnectionResetError):
                while not self.closes and client.recv(65536):
                    pass


def administrator(node):
    """Switches access on, and returns the environment of an administrator."""
    env = {"WEIR_TOKEN": node.weir("access", "add", "root", "--admin").stdout.strip()}
    node.weir("access", "on")
    return env


def fill(node, megabytes):
    """Events that cannot be compressed much. An object has 8 MiB."""
    text = random.Random(1).randbytes(megabytes << 19).hex()
    node.produce_lines("/a", [text[at : at + 16384] for at in range(0, len(text), 16384)])


def without_points(*parts: str) -> str:
    """Makes a directory in which 1.3.0 has just begun a backup without points. Returns its path."""
    path = os.path.join(*parts)
    os.mkdir(path, 0o700)
    os.close(os.open(os.path.join(path, "backup.lock"), os.O_CREAT, 0o600))
    return path


def follow(node, location, *options, env=None):
    arguments = ("-v", "backup", location, "--follow", "--every", "50ms", *options)
    return node.weir_start(*arguments, env=env)


def points(follower):
    """(key, time) of each point that the follower has reported."""
    return POINT.findall(follower.stderr.text())


def add_point(node, location, *options, env=None):
    """One run. Returns its summary."""
    arguments = ("backup", location, "--output", "json", *options)
    return json.loads(node.weir(*arguments, env=env, seconds=60).stdout)


def generations(location, env=None):
    arguments = ("backup", "--list", location, "--output", "json")
    return run_weir(*arguments, env=env, status=None).json_lines()


def verified(location, env=None):
    """The summary of --verify; empty while the backup has no point."""
    result = run_weir("backup", "--verify", location, "--output", "json", env=env, status=None)
    if result.status not in (0, 5) and "No such file" not in result.stderr:
        raise AssertionError(repr(result))
    return json.loads(result.stdout or "{}")


def head_of(data):
    """The head of an object, by name."""
    lines = data[: data.index(b"\ncheck ")].decode().splitlines()[1:]
    return {name: int(value) for name, value in map(str.split, lines)}


def shift_times(generation, days):
    """Rewrites the heads in that folder, as if the backup's clock had been ahead by so much."""
    checksum = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    checksum.argtypes, checksum.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    for name in os.listdir(generation):
        with open(os.path.join(generation, name), "rb") as file:
            head, _, rest = file.read().partition(b"check ")
        head = re.sub(
            rb"(?<=time )[1-9]\d*", lambda ms: b"%d" % (int(ms[0]) + days * 86400000), head
        )
        with open(os.path.join(generation, name), "wb") as file:
            file.write(head + b"check %016x" % checksum(head, len(head)) + rest[16:])


def time_text(ms):
    moment = datetime.datetime(1970, 1, 1) + datetime.timedelta(milliseconds=ms)
    return moment.isoformat(timespec="milliseconds") + "Z"


def run_restore(location, data, *options, env=None, status=0):
    arguments = ("restore", location, "--data-dir", data, *options)
    return run_weir(*arguments, env={**PATH, **(env or {})}, status=status, seconds=60)


def restored_events(folder, location, *options, env=None):
    """The events of a node that is restored with these options."""
    node = Server(tempfile.mkdtemp(dir=folder), start=False)
    run_restore(location, node.data, *options, env=env)
    events = events_of(node.start(), env)
    node.kill()
    shutil.rmtree(node.folder)
    return events


def events_of(node, env=None):
    arguments = ("consume", "--no-reconnect", "--output", "json")
    return node.weir(*arguments, env=env, seconds=60).json_lines()
