#!/usr/bin/env python3
"""Each administrative act leaves one line in the log, whether it is allowed or refused."""

import base64
import json
import os
import pathlib
import re
from http.client import HTTPConnection

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, free_port, main, test, wait_until
from harness.wire import HELLO, Connection

ACCESS, ACCESS_ADD, ACCESS_REMOVE = 18, 1, 3
NOT_FOUND = 5
ADMIN_RIGHTS = b"\1\0\0"
FIELD = r' (\w+)=("(?:[^"\\]|\\.)*"|\w+)'
NOT_ACTS = re.compile(
    r"POST /(events.*|transactions|followers/.*/report)|DELETE /timers/.*"
    r"|POST /subscriptions/.*/(replay|next|ack|nack|park|extend|return)"
)

Line = dict[str, str]


def parse(text: str) -> Line:
    """The values keep their quotes."""
    act = re.fullmatch(rf"([a-z-]+)(?:{FIELD})+", text)
    assert act, f"a malformed line: {text}"
    fields = re.findall(FIELD, text)
    expect_equal(len(dict(fields)), len(fields), f"different keys in {text}")
    return {"act": act[1], **dict(fields)}


class Audit:
    """Reads the new lines of a node."""

    def __init__(self, server: Server) -> None:
        self.server, self.marks = server, 0

    def take(self) -> list[Line]:
        """An administrator's failure marks the end, since it is never left out."""
        self.marks += 1
        self.server.weir("access", "remove", f"mark-{self.marks}", status=NOT_FOUND)
        log = self.server.process.stderr
        log.wait_line(f'name="mark-{self.marks}"')
        texts = re.findall(r"(?m)^\S+ +\w+ +audit: (.*)$", log.text())
        marks = [-1, *(i for i, text in enumerate(texts) if 'name="mark-' in text)]
        return [parse(text) for text in texts[marks[-2] + 1 : marks[-1]]]

    def expect(self, *wanted: str) -> list[Line]:
        """Each new line has the act and the fields of its wanted line."""
        lines = self.take()
        expect(
            len(lines) == len(wanted)
            and all(parse(w).items() <= line.items() for w, line in zip(wanted, lines)),
            f"expected {wanted}",
            lines,
        )
        return lines


def add_token(server: Server, name: str, *rights: str) -> str:
    return str(server.weir("access", "add", name, *rights).stdout.strip())


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


def start(folder: str) -> tuple[Server, Audit, str, str]:
    """A node with access on, and the tokens "ops" and "shop"."""
    server = Server(folder)
    ops = add_token(server, "ops", "--admin")
    shop = add_token(server, "shop", "--produce", "**", "--read", "**", "--expires", "1d")
    server.weir("access", "on")
    audit = Audit(server)
    lines = audit.expect(
        'access-add name="ops" rights="admin" expires="never" token=socket outcome=done',
        'access-add name="shop" rights="produce **, read **" protocol=native',
        "access-on token=socket outcome=done",
    )
    expect(re.fullmatch(r'"\d{4}-.*Z"', lines[1]["expires"]), "the expiry", lines)
    return server, audit, ops, shop


@test
def commands_are_logged_but_lists_and_dry_runs_are_not(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    as_ops, as_shop = {"WEIR_TOKEN": ops}, {"WEIR_TOKEN": shop}
    server.weir("produce", "-n", "/orders/7", "-d", "paid", env=as_shop)
    acts = {
        "subscriptions create mail -n /orders/**": 'subscription-create subscription="mail"',
        "subscriptions set mail --attempts 7": 'subscription-set attempts="7"',
        "subscriptions reset mail --from end --yes": 'subscription-reset from="end"',
        "subscriptions delete mail --yes": 'subscription-delete subscription="mail"',
        "retention set /logs/** --age 1h --yes": 'retention-set age_ms="3600000"',
        "retention delete /logs/**": 'retention-delete pattern="/logs/**"',
        "access change ops --expires 9d": 'access-change name="ops"',
        "access change shop --connections 9": 'access-change connections="9"',
        "access change shop --connections unlimited": 'access-change connections="unlimited"',
        f"backup {folder}/backup": "backup-start",
        "rm --namespace /orders/7 --yes": 'remove namespace="/orders/7"',
        "rm --tree /orders/7 --yes": 'remove tree="/orders/7"',
    }
    for command, line in acts.items():
        server.weir(*command.split(), env=as_ops)
        [logged] = audit.expect(f'{line} token="ops" protocol=native outcome=done')
        expect(re.fullmatch(r'"127\.0\.0\.1:\d+"', logged["address"]), "the address", logged)
    for command in ("access list", "clients", "cluster status", "rm -n /a --dry-run"):
        server.weir(*command.split(), env=as_ops)
    audit.expect()
    server.weir("access", "off", env=as_shop, status=1)
    server.weir("cluster", "upgrade", "--yes", env=as_shop, status=1)
    server.weir("access", "remove", "nobody", env=as_ops, status=NOT_FOUND)
    audit.expect(
        'access-off token="shop" outcome=denied',
        'cluster-upgrade token="shop" outcome=denied',
        'access-remove token="ops" outcome=failed reason="there is no token nobody"',
    )


@test
def a_removal_has_its_count_and_its_id(folder: str) -> None:
    server, audit, ops, _ = start(folder)
    for _ in range(3):
        ask(server, "POST", "/events/gone", b"x", bearer(ops), 201)
    result = server.weir("rm", "-n", "/gone", "--yes", "--output", "json")
    [line] = audit.expect('remove namespace="/gone" events="3" outcome=done')
    expect(line["removal"] in result.stdout, f"another id than {line['removal']}", result)


@test
def http_names_the_token_of_each_request(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    connection = HTTPConnection("127.0.0.1", server.port, timeout=60)
    for headers in (bearer(ops), bearer("hunter2"), bearer(shop), bearer("weir_" + "Q" * 43), {}):
        connection.request("DELETE", "/events/orders/7", headers=headers)
        connection.getresponse().read()
    connection.close()
    refused = 'http-request method="DELETE" path="/events/orders/7" outcome=denied'
    audit.expect(
        'remove namespace="/orders/7" token="ops" protocol=http outcome=done',
        f"{refused} token=unknown",
        'remove namespace="/orders/7" token="shop" protocol=http outcome=denied',
        f"{refused} token=unknown",
        f"{refused} token=none",
    )
    for status in (201, 200):
        ask(server, "PUT", "/subscriptions/mail?namespace=/mail", None, bearer(ops), status)
    ask(server, "POST", "/subscriptions/mail/discard", None, bearer(shop), 403)
    audit.expect("subscription-create outcome=done", 'parked-discard ids="all" outcome=denied')


@test
def each_route_that_changes_something_is_an_act_or_is_listed(folder: str) -> None:
    server, audit, _, _ = start(folder)
    wanted = []
    for template, item in ask(server, "GET", "/openapi.json").json()["paths"].items():
        path = re.sub(r"\{\w+\}", "x", template)
        for method in sorted({"POST", "PUT", "PATCH", "DELETE"} & {key.upper() for key in item}):
            ask(server, method, f"{path}?secret=hunter2", status=401)
            if not NOT_ACTS.fullmatch(f"{method} {path}"):
                wanted.append(f'http-request method="{method}" path="{path}" outcome=denied')
    expect(len(wanted) > 10, "too few routes", wanted)
    audit.expect(*wanted)
    expect("hunter2" not in server.process.stderr.text(), "a query is in the log")


@test
def redis_logs_each_deleted_key_and_each_change_of_a_group(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    with Resp(server.port) as redis:
        for who in ("none", '"shop"'):
            redis.call("DEL", "a")
            redis.call("XGROUP", "DESTROY", "a", "g")
            redis.call("XGROUP", "DELCONSUMER", "a", "g", "c")
            redis.call("XGROUP", "CREATECONSUMER", "a", "g", "c")
            audit.expect(
                f'key-delete key="a" token={who} protocol=redis outcome=denied',
                f'subscription-delete subscription="g@a" token={who} outcome=denied',
                f'consumer-delete subscription="g@a" token={who}',
            )
            redis.call("AUTH", shop)
        redis.call("AUTH", add_token(server, "worker", "--consume", "**"))
        redis.pipeline([("DEL", "a"), ("DEL", "b")])
        audit.expect(
            'access-add name="worker"',
            'key-delete key="a" token="worker" outcome=denied',
            'key-delete key="b" token="worker" outcome=denied',
        )
        redis.call("AUTH", ops)
        redis.call("XADD", "a", "*", "f", "v")
        redis.call("XTRIM", "a", "MAXLEN", "1")
        for _ in range(2):
            redis.call("XGROUP", "CREATE", "a", "g", "$")
        redis.call("XGROUP", "DELCONSUMER", "a", "g", "c")
        expect_equal(redis.pipeline([("DEL", "b", "c"), ("UNLINK", "a")]), [0, 1])
    audit.expect(
        'subscription-create subscription="g@a" outcome=done',
        'consumer-delete consumer="c" outcome=done',
        *(f'key-delete key="{key}" token="ops" protocol=redis outcome=done' for key in "bca"),
        'subscription-delete subscription="g@a" token="ops" outcome=done',
    )


@test
def a_trim_that_keeps_nothing_is_logged(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    with Resp(server.port) as redis:
        redis.call("AUTH", ops)
        redis.pipeline([("XADD", "a", "*", "f", "v")] * 3)
        for length, removed in (("2", 1), ("0", 2), ("0", 0)):
            expect_equal(redis.call("XTRIM", "a", "MAXLEN", length), removed)
        redis.call("AUTH", shop)
        redis.call("XTRIM", "a", "MAXLEN", "0")
    audit.expect(
        'trim-all namespace="a" events="2" token="ops" protocol=redis outcome=done',
        'trim-all namespace="a" token="shop" outcome=denied',
    )
    append = {"namespace": "/b", "expect": "any", "events": [{"data": "x"}] * 2}
    conflict = {"namespace": "/b", "expect": 99}
    trim = {"namespace": "/b", "trim": {"keep": 0}}
    for token, parts, status in (
        (ops, [append, {**trim, "trim": {"keep": 1}}], 201),
        (ops, [trim, conflict], 412),
        (shop, [trim], 403),
        (ops, [trim, append], 201),
    ):
        headers = {**bearer(token), "Content-Type": "application/json"}
        ask(server, "POST", "/transactions", json.dumps(parts), headers, status)
    audit.expect(
        'trim-all namespace="/b" token="shop" outcome=denied',
        'trim-all namespace="/b" events="1" token="ops" protocol=http outcome=done',
    )
    server.weir("transact", "-", stdin=json.dumps([trim]), env={"WEIR_TOKEN": ops})
    audit.expect('trim-all namespace="/b" events="2" protocol=native outcome=done')


@test
def each_run_of_a_following_backup_has_one_line(folder: str) -> None:
    server, audit, ops, _ = start(folder)
    location = pathlib.Path(folder, "backup")

    def count_files() -> int:
        return sum(len(files) for _, _, files in os.walk(location))

    for env in ({"WEIR_TOKEN": ops}, {"WEIR_TOKEN": ops}, {}):
        follower = server.weir_start("backup", str(location), "--follow", "--every", "1s", env=env)
        follower.stderr.wait_line("following")
        before = count_files()
        ask(server, "POST", "/events/a", b"x", bearer(ops), 201)
        wait_until(lambda count=before: count_files() > count, "another point")
        follower.kill()
        expect_equal([line["act"] for line in audit.take()].count("backup-start"), 1, "lines")


@test
def the_housekeeping_of_a_webhook_is_not_logged(folder: str) -> None:
    server, audit, ops, _ = start(folder)
    key = pathlib.Path(folder, "hook.key")
    key.touch(0o600)
    key.write_text("whsec_" + "Q" * 32)
    target = ("--to", f"http://127.0.0.1:{free_port()}/", "--secret-file", str(key))
    server.weir("connect", "crm", "-n", "/a", *target, "--once", env={"WEIR_TOKEN": ops})
    audit.expect()
    ask(server, "DELETE", "/subscriptions/process.crm.outage", None, bearer(ops), 404)
    audit.expect("subscription-delete outcome=failed")


@test
def only_its_own_level_turns_the_audit_log_off(folder: str) -> None:
    for parts, count in (("net=error", 1), ("audit=warning", 0)):
        env = {"WEIR_LOG_LEVEL": "warning", "WEIR_LOG_PARTS": f"server=info,{parts}"}
        server = Server(folder, env=env)
        server.weir("access", "add", f"token-{count}", "--monitor")
        expect_equal(len(Audit(server).take()), count, f"lines with {parts}")
        server.stop()


def connect(server: Server, token: str) -> Connection:
    """Its name imitates the fields of a line."""
    connection = Connection(server, hello=False)
    secret = base64.urlsafe_b64decode(token.removeprefix("weir_") + "=")
    connection.ask(HELLO, 1, 1, '10.9.9.9" token="other', 0, secret)
    return connection


@test
def a_client_cannot_hide_by_leaving_or_by_removing_its_token(folder: str) -> None:
    server, audit, ops, _ = start(folder)
    with connect(server, ops) as connection:
        connection.send(ACCESS, ACCESS_ADD, "socket", ADMIN_RIGHTS, 0)
    server.process.stderr.wait_line('access-add name="socket"')
    ask(server, "DELETE", "/tokens/ops", None, bearer(ops), None)
    lines = audit.expect(
        'access-add name="socket" token="ops" outcome=done',
        'access-remove name="ops" token="ops" outcome=done',
    )
    expect(lines[0]["address"].startswith('"127.0.0.1:'), "the address", lines)


@test
def a_flood_of_denials_hides_no_act_and_no_known_token(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    with Resp(server.port) as redis:
        redis.pipeline([("DEL", "a")] * 200)
    ask(server, "DELETE", "/events/a", None, bearer(shop), 403)
    for _ in range(70):
        ask(server, "DELETE", "/tokens/nobody", None, bearer(ops), 404)
    ask(server, "DELETE", "/events/a", None, bearer(ops))
    audit.expect(
        *["key-delete token=none"] * 60,
        'remove token="shop" outcome=denied',
        *['access-remove token="ops" outcome=failed'] * 70,
        'remove token="ops" outcome=done',
    )


@test
def names_cannot_forge_lines_and_secrets_stay_out(folder: str) -> None:
    server, audit, ops, shop = start(folder)
    server.weir("access", "remove", shop, status=NOT_FOUND)
    with connect(server, shop) as connection:
        for name in ('a" token="ops"\noutcome=done \\', '"\n' * 5000):
            connection.ask(ACCESS, ACCESS_REMOVE, name, b"", 0)
    longest = "/" + "n" * 1023
    ask(server, "DELETE", f"/events{longest}", None, bearer(ops))
    audit.expect(
        'access-remove name="weir_[hidden]" outcome=failed',
        *['access-remove token="shop" outcome=denied'] * 2,
        f'remove namespace="{longest}" token="ops" outcome=done',
    )
    log = server.process.stderr.text()
    expect(ops[5:] not in log and shop[5:] not in log, "a secret is in the log", log)


@test
def the_token_of_the_configuration_is_logged(folder: str) -> None:
    path = pathlib.Path(folder, "admin.token")
    path.touch(0o600)
    path.write_text("weir_" + "Q" * 43)
    server = Server(folder, env={"WEIR_ADMIN_TOKEN_FILE": os.fspath(path)})
    server.process.stderr.wait_line("access-on")
    Audit(server).expect(
        'access-add rights="admin" token=none protocol=config outcome=done',
        "access-on token=none protocol=config outcome=done",
    )


@test
def only_the_node_that_was_asked_logs(folder: str) -> None:
    with Cluster(folder, 2) as cluster:
        cluster[2].weir("subscriptions", "create", "mail", "-n", "/mail")
        cluster[2].weir("rm", "--namespace", "/mail", "--yes")
        cluster.wait_equal()
        Audit(cluster[1]).expect()
        Audit(cluster[2]).expect("subscription-create outcome=done", "remove outcome=done")


if __name__ == "__main__":
    main()
