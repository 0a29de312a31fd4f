#!/usr/bin/env python3
"""The cluster's secret changes in rolling restarts."""

import pathlib

from harness.cluster import Cluster
from harness.weir_test import SERVER, Process, expect, expect_equal, main, test, wait_until


def write_secret(folder: str, name: str, text: str = "", mode: int = 0o600) -> str:
    path = pathlib.Path(folder, name)
    path.write_text(text or f"the {name} secret of the cluster\n")
    path.chmod(mode)
    return str(path)


def secrets(first: str, other: str = "") -> dict[str, str]:
    files = {"WEIR_CLUSTER_SECRET_FILE": first, "WEIR_CLUSTER_SECRET_OTHER_FILE": other}
    return {name: path for name, path in files.items() if path}


@test
def three_rolling_restarts_replace_the_secret(folder: str) -> None:
    old, new = write_secret(folder, "old"), write_secret(folder, "new")
    sent: list[str] = []
    with Cluster(folder, 3, env=secrets(old)) as cluster:
        nodes = cluster.running()
        for env in (secrets(old, new), secrets(new, old), secrets(new)):
            for node in nodes:
                node.stop()
                expect("secrets differ" not in node.process.stderr.text(), "a refused link")
                sent += cluster.running()[0].produce("/a", "x", options=("--replicas", "2"))
                node.env = env
                node.start()
                cluster.wait_ready()
                sent += node.produce("/a", "x", options=("--replicas", "3"))
                expect(not any(each.has_alarm("secret") for each in nodes), "an alarm")
        cluster.wait_equal()
        for node in nodes:
            expect_equal(sorted(event["id"] for event in node.events("-n", "/a")), sorted(sent))
        nodes[2].stop()
        nodes[2].env = secrets(old)
        nodes[2].start()
        wait_until(lambda: nodes[2].has_alarm("secret"), "the refusal of the old secret", 30)


@test
def the_other_file_is_checked_like_the_first(folder: str) -> None:
    good = write_secret(folder, "good")
    for env, words in (
        (secrets("", good), "also set cluster_secret_file"),
        (secrets(good, f"{folder}/missing"), "cannot read"),
        (secrets(good, write_secret(folder, "short", "short")), "must hold 16"),
        (secrets(good, write_secret(folder, "public", mode=0o644)), "other users have access"),
    ):
        check = Process([SERVER, "--check-config", "--data-dir", f"{folder}/data"], env=env)
        check.stderr.wait_line(f"cluster_secret_other_file.*{words}")
        expect(check.wait() != 0, "the file is accepted", env)


if __name__ == "__main__":
    main()
