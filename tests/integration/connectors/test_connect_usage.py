#!/usr/bin/env python3
"""The options, secrets, libraries and systemd units of `weir project` and `weir connect`."""

import ctypes
import re
import shlex
import subprocess
from pathlib import Path

from harness.connectors import WAIT_SECONDS, once, sqlite_rows
from harness.webhook_server import Webhook
from harness.weir_test import CLI, ROOT, Process, Server, expect, expect_equal, free_port, main
from harness.weir_test import test

USAGE = 2
SECRET = "opensesame"
UNITS = Path(ROOT, "deploy/systemd")

MISTAKES = {
    "project -n /a": "give --to sqlite:PATH",
    "project -n /a --to kafka://HOST/t": "weir connect",
    "project --to sqlite:FILE": "missing FILE",
    "project -n /a --to sqlite://FILE": "write sqlite:shop.db",
    "project a.yaml -n /a --to sqlite:FILE": "cannot be combined",
    "project a.b.yaml --to sqlite:FILE": "Add --name",
    "project -n /a --to sqlite:FILE --table 'a;b'": "small letters",
    "project -n /a --to sqlite:FILE --table weir_positions": "own tables",
    "project -n '/.links/**' --to sqlite:FILE": "reserved",
    "project -n /a --to @FILE": "cannot read",
    "project -n /a --to postgresql://u:SECRET@HOST/d": "--to @FILE",
    "project -n /a --to postgresql://HOST/d?password=SECRET": "--to @FILE",
    "project -n /a --to 'dbname=d password=SECRET'": "give --to",
    "connect --from kafka://HOST/t --into /a": "missing name",
    "connect amqp://u:SECRET@HOST/e": "invalid NAME",
    "connect c": "either --to",
    "connect c --to kafka://HOST/t --from kafka://HOST/t": "either --to",
    "connect c -n /a --to sqlite:FILE": "weir project",
    "connect c --from amqp://HOST/e": "must begin with",
    "connect c --to kafka://HOST/t": "needs --namespace",
    "connect c --from kafka://HOST/t": "needs --into",
    "connect c --from kafka://HOST/t --into /a/": "not a prefix",
    "connect c --from kafka://HOST/t --into /.links": "reserved",
    "connect c --from kafka://u:SECRET@HOST/t --into /a": "--kafka-config",
    "connect c --from postgresql://HOST/d --start end": "--start cannot be used",
    "connect c -n /a --to amqp://u:SECRET@HOST/e": "--to @FILE",
    "connect c -n /a --to amqp://127.0.0.1:SECRET/x@HOST/e": "%2F",
    "connect c -n /a --to amqp://HOST/e --remote-ca FILE": "amqps://",
    "connect c -n /a --to amqp://HOST/e --attempts 3": "--attempts cannot be used",
    "connect c -n /a --to http://HOST/": "needs --secret-file",
    "connect c -n /a --to http://HOST/ --secret-file FILE --reset": "--reset cannot be used",
}


@test
def mistakes_are_refused_without_showing_a_password(folder: str) -> None:
    node = Server(folder, start=False)
    values = {"HOST": f"127.0.0.1:{free_port()}", "FILE": f"{folder}/missing", "SECRET": SECRET}
    for line, advice in MISTAKES.items():
        words = shlex.split(re.sub("|".join(values), lambda name: values[name[0]], line))
        said = once(node, *words, status=USAGE).stderr
        expect(advice in said and SECRET not in said, line, said)


@test
def the_file_of_a_url_has_one_line_from_any_editor(folder: str) -> None:
    node, file, url = Server(folder), Path(folder, "url"), f"sqlite:{folder}/shop.db"
    command = ("project", "-n", "/a", "--to", f"@{file}")
    for content in (b"", f"{url}\n{url}".encode(), url.encode("utf-16"), url.encode() * 1000):
        file.write_bytes(content)
        once(node, *command, status=USAGE)
    for count, text in enumerate((url, f"{url}\n", f"\ufeff{url} \r\n\r\n"), 1):
        file.write_bytes(text.encode())
        node.produce("/a", "x")
        once(node, *command)
        expect_equal(len(sqlite_rows(f"{folder}/shop.db", "SELECT id FROM weir_events")), count)


@test
def an_outage_shows_no_secret_of_the_url(folder: str) -> None:
    node, file, host = Server(folder), Path(folder, "url"), f"127.0.0.1:{free_port()}"
    node.produce("/a", "x")
    Path(folder, "key").write_text("whsec_" + "A" * 32, encoding="ascii")
    for url, command in {
        f"postgresql://u:{SECRET}@{host}/d?sslpassword={SECRET}": "project",
        f"amqp://u:{SECRET}@{host}/e": "connect broker",
        f"http://u:{SECRET}@{host}/{SECRET}?k={SECRET}": f"connect hook --secret-file {folder}/key",
    }.items():
        file.write_text(url, encoding="ascii")
        words = (*command.split(), "-v", "-n", "/a", "--to", f"@{file}")
        said = once(node, *words, status=3, env={"no_proxy": "*"}).stderr
        expect(host.partition(":")[2] in said and SECRET not in said, command, said)


@test
def only_a_connector_needs_its_library(folder: str) -> None:
    node, host = Server(folder), f"127.0.0.1:{free_port()}"
    env = {"LD_LIBRARY_PATH": folder}
    Path(folder, "key").write_text("whsec_" + "A" * 32, encoding="ascii")
    for library, package, command in (
        ("libsqlite3.so.0", "libsqlite3-0", f"project --to sqlite:{folder}/shop.db"),
        ("libpq.so.5", "libpq5", f"project --to postgresql://{host}/d"),
        ("librdkafka.so.1", "librdkafka1", f"connect c --to kafka://{host}/t"),
        ("librabbitmq.so.4", "librabbitmq4", f"connect c --to amqp://{host}/e"),
        ("libcurl.so.4", "libcurl4", f"connect c --to http://{host}/ --secret-file {folder}/key"),
    ):
        Path(folder, library).touch()
        said = once(node, *command.split(), "-n", "/a", status=1, env=env).stderr
        expect(f"apt install {package}" in said, "no remedy", said)
        expect(f"{folder}/{library}: file too short" in said, "not the loader's error", said)
    node.weir("status", env=env)


@test
def amqps_is_refused_if_the_library_has_another_openssl(folder: str) -> None:
    ctypes.CDLL("librabbitmq.so.4")
    mapped = Path("/proc/self/maps").read_text(encoding="utf-8").split()
    for name, copy in (("librabbitmq.so.4", "librabbitmq.so.4"), ("libssl.so.3", "libssl.so.9")):
        content = Path(next(path for path in mapped if f"/{name}" in path)).read_bytes()
        Path(folder, copy).write_bytes(content.replace(b"libssl.so.3", b"libssl.so.9"))
    node, env = Server(folder), {"LD_LIBRARY_PATH": folder}
    command, place = ("connect", "c", "-n", "/a", "--to"), f"://127.0.0.1:{free_port()}/e"
    said = once(node, *command, "amqps" + place, status=1, env=env).stderr
    expect("another OpenSSL" in said and "for OpenSSL 3" in said, "no cause or remedy", said)
    for scheme, variables in (("amqp", env), ("amqps", {})):
        said = once(node, *command, scheme + place, status=3, env=variables).stderr
        expect("no connection to RabbitMQ" in said, f"{scheme} was not tried", said)


@test
def a_policy_names_the_positions_of_connectors(folder: str) -> None:
    node = Server(folder)
    node.produce("/.links/connect/orders", "a position")
    for pattern, expected in ("/.links/**", {"count": 1, "at_least": False}), ("**", None):
        result = node.weir("retention", "set", pattern, "--age", "1d", "--dry-run", "-o", "json")
        expect_equal(result.json_lines()[0]["connectors"], expected, pattern)


def unit_text(command: str) -> str:
    text = (UNITS / f"weir-{command}@.service").read_text(encoding="utf-8")
    return text.replace("/usr/share/weir", str(UNITS)).replace("/usr/bin/weir", CLI)


def run_unit(node: Server, command: str, options: str, **files: str) -> int:
    """Runs the instance `shop` as systemd would. `files` has the contents by their extension."""
    unit, credentials = unit_text(command), Path(node.folder, command)
    credentials.mkdir(exist_ok=True)
    defaults = dict(re.findall(r"(?m)^SetCredential=(\w+):(.*)", unit))
    for name, extension in re.findall(r"(?m)^LoadCredential=(\w+):.*%i\.(\w+)", unit):
        (credentials / name).write_text(files.get(extension, defaults[name]), encoding="utf-8")
    (line,) = re.findall(r"(?m)^ExecStart=(.*)", unit)
    words = line.replace("%i", "shop").replace("$OPTIONS", f"{options} --once").split()
    env = node.client_env({"CREDENTIALS_DIRECTORY": str(credentials), "no_proxy": "*"})
    return int(Process(words, env).wait(WAIT_SECONDS))


@test
def the_units_pass_on_secrets_and_never_start_over(folder: str) -> None:
    node, database = Server(folder), f"{folder}/shop.db"
    ids = node.produce("/orders/7", "paid")
    expect_equal(run_unit(node, "project", f"-n /orders/** --to sqlite:{database}"), 0)
    expect_equal(sqlite_rows(database, "SELECT name FROM weir_positions"), [("shop",)])
    token = node.weir("access", "add", "shop", "--consume", "/orders/**").stdout
    node.weir("access", "on")
    files = {"token": token, "to": f"sqlite:{database}"}
    expect_equal(run_unit(node, "project", "-n /orders/**", **files), 0)
    expect_equal(run_unit(node, "project", "-n /orders/** --rebuild", **files), USAGE)
    expect_equal(run_unit(node, "project", "-n /orders/** --accept-changes", **files), USAGE)
    with Webhook() as receiver:
        files = {"token": token, "to": receiver.url, "secret": receiver.secret}
        files["headers"] = "Authorization: Bearer key"
        expect_equal(run_unit(node, "connect", "-n /orders/**", **files), 0)
        expect_equal(set(receiver.ids()), set(ids))
        expect_equal(receiver.requests[0].headers["authorization"], "Bearer key")


@test
def systemd_accepts_the_units(folder: str) -> None:
    for command in ("project", "connect"):
        unit = Path(folder, f"weir-{command}@shop.service")
        unit.write_text(unit_text(command), encoding="utf-8")
        verify = ["systemd-analyze", "verify", "--man=no", str(unit)]
        said = subprocess.check_output(verify, stderr=subprocess.STDOUT, text=True, timeout=60)
        expect(unit.name not in said, "systemd complains about the unit", said)


if __name__ == "__main__":
    main()
