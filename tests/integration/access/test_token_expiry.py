#!/usr/bin/env python3
"""Administrators learn beforehand that a token expires or loses rights, and afterwards which."""

import re
import time

from harness.http_requests import ask
from harness.metrics import scrape_text
from harness.resp_client import Resp
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test

DAY = 24 * 3600


def days_left(server: Server) -> dict[str, int]:
    pattern = r'(?m)^weir_token_expiry_timestamp_seconds\{token="(.*)"\} (\S+)$'
    samples = re.findall(pattern, scrape_text(server))
    return {name: round((float(value) - time.time()) / DAY) for name, value in samples}


def add_token(server: Server, name: str, *options: str) -> str:
    return str(server.weir("access", "add", name, *options).stdout.strip())


@test
def the_metric_follows_the_tokens_that_expire_next(folder: str) -> None:
    server = Server(folder)
    ops = {"Authorization": "Bearer " + add_token(server, "ops", "--admin")}
    add_token(server, "shop", "--monitor", "--expires", "90d")
    expect_equal(days_left(server), {"shop": 90})
    server.weir("access", "change", "shop", "--expires", "7d")
    expect_equal(days_left(server), {"shop": 7})
    server.weir("access", "remove", "shop")
    expect_equal(days_left(server), {})
    for days in range(1, 111):
        ask(server, "POST", f"/tokens/t{days}?monitor=true&expires={days}d", None, ops, 201)
    expect_equal(list(days_left(server).items()), [(f"t{n}", n) for n in range(1, 101)])
    expect("\nweir_token_expiries_omitted 10\n" in scrape_text(server), "no count of the others")


@test
def the_log_names_an_expired_or_removed_token(folder: str) -> None:
    server = Server(folder)
    shop, mail = (add_token(server, name, "--monitor") for name in ("shop", "mail"))
    expired = r'127\.0\.0\.1:\d+: token refused: token "shop" expired at \d{4}-\S+Z'
    with Resp(server.port) as shop_client, Resp(server.port) as mail_client:
        shop_client.call("AUTH", shop)
        mail_client.call("AUTH", mail)
        server.weir("access", "remove", "mail")
        server.process.stderr.wait_line('token refused: token "mail" was removed$')
        server.weir("access", "change", "shop", "--expires", f"{round(5 * SLOWNESS)}s")
        server.process.stderr.wait_line(expired, 30)
    expect_equal(days_left(server), {})

    def use_token() -> None:
        answer = ask(server, "GET", "/status", None, {"Authorization": f"Bearer {shop}"}, 401)
        expect("shop" not in answer.json()["detail"], "the client learns the name", answer)

    log = server.process.stderr
    add_token(server, "later", "--monitor")
    use_token()
    log.wait(lambda: len(re.findall(expired, log.text())) == 2, "the line for a new client")
    server.restart()
    use_token()
    server.process.stderr.wait_line(expired)
    server.weir("access", "remove", "shop")
    use_token()
    server.process.stderr.wait_line("token refused: it was removed")


@test
def a_change_says_which_rights_it_drops(folder: str) -> None:
    server = Server(folder)
    add_token(server, "shop", "--produce", "/orders/**", "--consume", "/orders/**", "--monitor")
    for options, dropped in (
        ("--expires 9d", ""),
        ("--connections unlimited", ""),
        ("--produce **", "; it no longer has: monitor, consume /orders/**"),
        ("--admin", ""),
    ):
        said = server.weir("access", "change", "shop", *options.split())
        expect_equal(said.stdout, f"changed token shop{dropped}\n")


if __name__ == "__main__":
    main()
