"""An application with snapshots, a processor, a derived token, and a backup with two points.

record_released stores its state in application.tar.xz, and later versions continue it.
"""

import json
import os
import pathlib
import sys
import time

from harness.weir_test import ROOT, Server

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

from weir import Aggregate, Append, Snapshots, Weir

ACCOUNT = "/accounts/1"


def load_balance(server):
    """Returns the balance, and the amounts that no snapshot covered."""
    applied = []

    def apply(balance, event):
        applied.append(event.json())
        return balance + event.json()

    account = Aggregate(lambda: 0, apply, Snapshots("/snapshots", revision=1, every=3), name="")
    with Weir(f"http://127.0.0.1:{server.port}") as client:
        return client.load(ACCOUNT, account).state, applied


def write_notices(server):
    """Runs a processor that copies the new amounts to /notices. Returns all notices."""

    def notify(event):
        return [Append("/notices", [event.text])]

    with Weir(f"http://127.0.0.1:{server.port}") as client:
        client.process("/positions/notify", "/accounts/*", notify, idle=0.5)
        return [event.json() for event in client.consume("/notices")]


def record(folder):
    """Leaves data/, backup/ and tokens.json in the folder.

    The snapshot, the processor and the first point have the amounts 1, 2 and 3, but not 4.
    """
    server, backup = Server(folder), os.path.join(folder, "backup")
    server.produce(ACCOUNT, "1", "2", "3", options=("--expect", "none"))
    load_balance(server)
    write_notices(server)
    server.weir("backup", backup, "--keep", "7d")
    add = ("access", "add", "web", "--consume", "/accounts/**", "--delegate")
    [maker] = server.weir(*add).lines
    derive = ("access", "derive", "--consume", ACCOUNT, "--expires", "1d")
    [derived] = server.weir(*derive, env={"WEIR_TOKEN": maker}).lines
    server.produce(ACCOUNT, "4", options=("--expect", "3"))
    server.weir("backup", backup)
    server.stop()
    tokens = {"maker": maker, "derived": derived, "made_seconds": int(time.time())}
    pathlib.Path(folder, "tokens.json").write_text(json.dumps(tokens), encoding="utf-8")
