#!/usr/bin/env python3
"""systemd passes on copies of certificates and tokens, so messages say to restart the unit."""

import pathlib
import signal

from harness.certificates import Authority
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

ADVICE = "restart the unit"


def with_expired_certificate(folder: str, credentials: str) -> Server:
    files = Authority(f"{folder}/authority").sign("node", "IP:127.0.0.1", end="20210101000000Z")
    options = ("--tls-certificate", files[0], "--tls-key", files[1])
    return Server(folder, *options, env={"CREDENTIALS_DIRECTORY": credentials})


@test
def a_reload_does_not_claim_a_new_copy_of_the_certificate(folder: str) -> None:
    server = with_expired_certificate(folder, f"{folder}/authority")
    expect(ADVICE in server.status()["alarms"][0], "the alarm lacks the remedy")
    server.process.signal(signal.SIGHUP)
    server.process.stderr.wait_line(f"SIGHUP: the certificate has not changed: .*{ADVICE}")
    expect("certificate again" not in server.process.stderr.text(), "a false claim")


@test
def a_reload_says_that_other_files_have_not_changed(folder: str) -> None:
    server = with_expired_certificate(folder, f"{folder}/author")
    server.process.signal(signal.SIGHUP)
    server.process.stderr.wait_line("SIGHUP: .*files have not changed")
    expect(ADVICE not in server.process.stderr.text(), "advice for systemd")


@test
def a_refused_copy_of_a_token_asks_for_a_restart(folder: str) -> None:
    server = Server(folder)
    path = pathlib.Path(folder, "token")
    path.write_text(server.weir("access", "add", "shop", "--consume", "**").stdout, "ascii")
    env, options = {"CREDENTIALS_DIRECTORY": folder}, ("--token-file", str(path))
    server.produce("/a", "first")
    export = server.weir_start("export", f"{folder}/archive/", "--follow", *options, env=env)
    wait_until(lambda: any(pathlib.Path(folder, "archive").glob("**/*")), "the archive", 30)
    server.weir("access", "remove", "shop")
    expect_equal(export.wait(30), 1, "exit")
    export.stderr.wait_line(f"not valid here.*{ADVICE}")
    expect(ADVICE in server.weir("last", *options, env=env, status=1).stderr, "no advice")
    expect(ADVICE not in server.weir("last", *options, status=1).stderr, "advice for systemd")


if __name__ == "__main__":
    main()
