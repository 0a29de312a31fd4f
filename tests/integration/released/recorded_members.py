"""The stopped clusters in members.tar.xz, started with today's server."""

import contextlib
import datetime
import json
import os
import pathlib
import time
from collections.abc import Iterator
from unittest import mock

from harness.cluster import Cluster
from harness.released import extract
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import ENVIRONMENT


def printed(old: pathlib.Path) -> list[dict]:
    """The events as the release printed them."""
    return [json.loads(line) for line in (old / "events.json").read_bytes().splitlines()]


@contextlib.contextmanager
def unpacked(folder: str, version: str) -> Iterator[pathlib.Path]:
    """Yields the recording's folder. Meanwhile, all programs get its secret and its token.

    Their clock is set to an hour after the recording. Otherwise its timers would become due one
    day, and a single node would doubt its clock after a month.
    """
    old = pathlib.Path(extract(version, os.path.join(folder, "old"), "members"))
    made = datetime.datetime.fromisoformat(max(event["timestamp"] for event in printed(old)))
    env = adjustable_env(folder)
    set_clock_offset(env, int(made.timestamp() + 3600 - time.time()))
    if (old / "secret").exists():
        env["WEIR_CLUSTER_SECRET_FILE"] = str(old / "secret")
        env["WEIR_TOKEN"] = (old / "admin.token").read_text("ascii").strip()
    with mock.patch.dict(ENVIRONMENT, env):
        yield old


@contextlib.contextmanager
def started(folder: str, old: pathlib.Path) -> Iterator[Cluster]:
    with Cluster(folder, 3, "--start-wait=500ms", start=False) as cluster:
        for number, node in cluster.nodes.items():
            os.rename(old / f"node{number}", node.data)
        cluster.start()
        cluster.wait_equal()
        yield cluster
