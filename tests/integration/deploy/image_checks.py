#!/usr/bin/env python3
"""The image of a release: its settings, licences, health check, MQTT, logins and connectors.

test_release.py runs this file through container.check_image, in a network with only loopback.
"""

import os
import re
import signal
import socket
import subprocess
from pathlib import Path

import yaml
from container import OUTSIDE, Image
from debian_packages import call
from device_checks import ADMIN_TOKEN, check_login, mosquitto
from harness.certificates import Authority
from harness.logins import Provider
from harness.s3_server import S3Server
from harness.webhook_server import Webhook
from harness.weir_test import (
    READY,
    ROOT,
    Process,
    expect,
    expect_equal,
    main,
    test,
)

AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
PATIENCE = 60
PORT = 3000


class Container:
    """Has a new volume, which an engine copies from the image, and the folder /given."""

    def __init__(self, folder: str, user: tuple[int, int] | None = None, **env: str) -> None:
        self.image = Image(Path(os.environ["WEIR_IMAGE"]))
        self.user, self.env = user, {"WEIR_MAX_MEMORY_MB": "64", **env}
        self.given = Path(folder, "given")
        self.given.mkdir(parents=True)
        self.mounts = {"/given": str(self.given)}
        for place in self.image.inspected["Config"]["Volumes"]:
            self.mounts[place] = f"{folder}/volume"
            call("cp", "--archive", f"{self.image.root}{place}", self.mounts[place])

    def give(self, name: str, text: str) -> str:
        path = self.given / name
        path.write_text(text, "utf-8")
        path.chmod(0o400)
        os.chown(path, 999, 0)
        return f"/given/{name}"

    def start(self, *command: str, prefix: tuple[str, ...] = ()) -> Process:
        arguments = self.image.arguments(command, self.env, self.mounts, self.user)
        return Process(arguments, prefix=prefix)

    def run(self, *command: str) -> str:
        process = self.start(*command)
        expect_equal(process.wait(PATIENCE), 0, f"exit status of {command}")
        return process.stdout.text()

    def start_node(self) -> Process:
        node = self.start(*self.image.entry_point)
        node.stderr.wait_line(READY, PATIENCE)
        return node

    def is_healthy(self) -> bool:
        status = self.start(*self.image.health_check).wait(PATIENCE)
        expect(status != 2, "Docker reserves the exit status 2")
        return status == 0


@test
def the_entry_point_is_process_1_and_keeps_its_events_in_the_volume(folder: str) -> None:
    for user, ids in ((None, (999, 999)), ((100123, 0), (100123, 0))):
        container = Container(f"{folder}/{ids[0]}", user)
        for events in ("apple\n", "apple\napple\n"):
            parent = container.start(
                *container.image.entry_point, prefix=("unshare", "--pid", "--fork")
            )
            parent.stderr.wait_line(READY, PATIENCE)
            node = int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_bytes())
            try:
                expect(container.is_healthy(), "the node is not healthy")
                container.run("weir", "produce", "-n", "/a", "-d", "apple")
                expect_equal(container.run("weir", "consume", "--output", "raw"), events, "events")
            finally:
                os.kill(node, signal.SIGTERM)
            expect_equal(parent.wait(PATIENCE), 0, "exit status of the node")
            expect("warn" not in parent.stderr.text().lower(), "a warning", parent.stderr.text())
            expect(not container.is_healthy(), "a stopped node is healthy")
        data = Path(container.mounts["/var/lib/weir"], "weir-data").stat()
        expect_equal((data.st_uid, data.st_gid), ids, "owner of the data")


@test
def the_health_check_follows_the_settings_of_the_node(folder: str) -> None:
    certificate, key = Authority(f"{folder}/authority").sign("node", "DNS:weir.example")
    files = {"certificate": Path(certificate).read_text(), "key": Path(key).read_text()}
    files["secret"] = "a secret of the cluster"
    tls = {"WEIR_TLS_CERTIFICATE_FILE": "/given/certificate", "WEIR_TLS_KEY_FILE": "/given/key"}
    waiting = {"WEIR_PEERS": "127.0.0.1:3001", "WEIR_CLUSTER_SECRET_FILE": "/given/secret"}
    for number, env in enumerate((
        {"WEIR_PORT": "4000"},
        {"WEIR_PORT": "tcp://127.0.0.9:3000"},  # from a Service called weir
        {"WEIR_HTTP": "off", "WEIR_HOST": "127.0.0.1:1"},
        {"WEIR_ADMIN_TOKEN": ADMIN_TOKEN},
        tls,
        waiting,
        {**waiting, "WEIR_ADMIN_TOKEN": ADMIN_TOKEN},
    )):  # fmt: skip
        container = Container(f"{folder}/{number}", None, **env)
        for name, text in files.items():
            container.give(name, text)
        node = container.start_node()
        expect(container.is_healthy(), "the node is not healthy", env)
        node.kill()


@test
def a_device_outside_needs_a_token_or_an_open_protocol(folder: str) -> None:
    message = ("-t", "readings/7", "-m", "warm")
    container = Container(folder)
    node = container.start_node()
    publish = ["mosquitto_pub", "-h", OUTSIDE, "-p", str(PORT), "-q", "1", *message]
    refused = subprocess.run(publish, capture_output=True, text=True, timeout=PATIENCE, check=False)
    expect(refused.returncode != 0 and "not authorised" in refused.stderr, "no refusal", refused)
    node.kill()
    container.env["WEIR_MQTT"] = "open"
    container.start_node()
    mosquitto("pub", PORT, *message, host=OUTSIDE)
    expect_equal(container.run("weir", "consume", "--output", "raw"), "warm\n", "events")


@test
def the_session_and_the_retained_value_of_a_device_outlast_the_container(folder: str) -> None:
    container = Container(folder, None, WEIR_ADMIN_TOKEN=ADMIN_TOKEN, WEIR_TOKEN=ADMIN_TOKEN)
    node = container.start_node()
    token = container.run("weir", "access", "add", "door", "--produce", "/state", "--read", "**")

    def device(action: str, *arguments: str) -> str:
        return mosquitto(action, PORT, "-u", "door", "-P", token.strip(), *arguments, host=OUTSIDE)

    session = ("-c", "-i", "door", "-t", "commands/#")
    device("sub", *session, "-E")
    device("pub", "-r", "-t", "state", "-m", "shut")
    container.run("weir", "produce", "-n", "/commands/door", "-d", "open")
    node.kill()
    container.start_node()
    first = ("-C", "1", "-W", str(PATIENCE), "-v")
    expect_equal(device("sub", *session, *first), "commands/door open\n", "the queued command")
    expect_equal(device("sub", "-t", "state", *first), "state shut\n", "the retained value")


@test
def the_node_fetches_an_issuers_keys_with_the_authorities_of_the_image(folder: str) -> None:
    container = Container(folder, None, WEIR_ADMIN_TOKEN=ADMIN_TOKEN, WEIR_TOKEN=ADMIN_TOKEN)
    with Provider(f"{folder}/provider") as provider:
        container.mounts[AUTHORITIES] = provider.authority.file
        os.chmod(provider.authority.file, 0o644)
        container.start_node()
        check_login(lambda *words: container.run("weir", *words), PORT, provider)


@test
def a_webhook_over_tls_trusts_the_authorities_of_the_image(folder: str) -> None:
    authority = Authority(f"{folder}/authority")
    container = Container(folder)
    container.start_node()
    container.run("weir", "produce", "-n", "/a", "-d", "apple")
    with Webhook(certificate=authority.sign("hook", "IP:127.0.0.1")) as webhook:
        connect = ("weir", "connect", "--to", webhook.url, "-n", "/a", "--once", "--secret-file")
        connect += (container.give("key", webhook.secret),)
        doubting = container.start(*connect, "doubting")
        doubting.stderr.wait_line("certificate", PATIENCE)
        doubting.kill()
        expect_equal(webhook.requests, [], "requests to an unknown receiver")

        known = Path(f"{container.image.root}{AUTHORITIES}").read_text("ascii")
        expect(known.count("-----BEGIN CERTIFICATE-----\n") > 100, "authorities are missing")
        container.give("authorities", known + Path(authority.file).read_text("ascii"))
        container.mounts[AUTHORITIES] = str(container.given / "authorities")
        container.run(*connect, "trusting")
        expect_equal([request.event["data"] for request in webhook.requests], ["apple"], "events")


@test
def a_client_over_tls_trusts_the_same_authorities(folder: str) -> None:
    authority = Authority(f"{folder}/authority")
    container = Container(folder)
    names = ("WEIR_TLS_CERTIFICATE_FILE", "WEIR_TLS_KEY_FILE")
    for name, path in zip(names, authority.sign("node", "IP:127.0.0.1"), strict=True):
        container.env[name] = container.give(name, Path(path).read_text("ascii"))
    container.start_node()
    container.mounts[AUTHORITIES] = authority.file
    os.chmod(authority.file, 0o644)
    container.run("weir", "--tls", "-H", "127.0.0.1", "ping")


@test
def the_restore_job_reads_a_bucket(folder: str) -> None:
    _, job = yaml.safe_load_all(Path(ROOT, "deploy/kubernetes/restore.yaml").read_bytes())
    [restore] = job["spec"]["template"]["spec"]["containers"]
    with S3Server() as s3:
        old, new = (Container(f"{folder}/{name}", None, **s3.env()) for name in ("old", "new"))
        node = old.start_node()
        old.run("weir", "produce", "-n", "/a", "-d", "apple")
        old.run("weir", "backup", s3.url("weir"))
        node.kill()
        new.run(*restore["command"])
    new.start_node()
    expect_equal(new.run("weir", "consume", "-n", "/a", "--output", "raw"), "apple\n", "events")


@test
def each_connector_loads_its_library(folder: str) -> None:
    container = Container(folder)
    container.start_node()
    container.run("weir", "produce", "-n", "/a", "-d", "apple")
    container.run("weir", "project", "-n", "/a", "--to", "sqlite:a.db", "--once")
    database = Path(container.mounts["/var/lib/weir"], "a.db")
    expect_equal(call("sqlite3", database, "SELECT namespace FROM weir_events"), "/a\n", "rows")

    # A library is loaded, with all its symbols, before it connects.
    for name, words in {
        "libpq": "project --to postgresql://127.0.0.1:{}/a",
        "librabbitmq": "connect rabbit --to amqps://127.0.0.1:{}/a",
        "librdkafka": "connect kafka --to kafka://127.0.0.1:{}/a",
    }.items():
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(PATIENCE)
            command = words.format(listener.getsockname()[1]).split()
            connector = container.start("weir", *command, "-n", "/a")
            with listener.accept()[0]:
                maps = Path(f"/proc/{connector.pid}/maps").read_text("utf-8")
                expect(re.search(f"/rootfs/.*/{name}.so", maps), f"{name} is not loaded", maps)
                connector.kill()

    gateway = container.start("weir", "serve", "-n", "/web", "--listen", "8080", "--expire", "1m")
    worker = ("weir", "exec", "--subscription", "web", "-n", "/web", "--reply")
    container.run("weir", "subscriptions", "create", "web", "-n", "/web")
    container.start(*worker, "--", "sh", "-c", 'read -r name; echo "Hello, $name"')
    curl = ("curl", "--noproxy", "*", "--silent", "--retry", "8", "--retry-connrefused")
    expect_equal(call(*curl, "127.0.0.1:8080", "-d", "world"), "Hello, world\n", "the reply")
    gateway.kill()


@test
def the_libraries_know_scram_of_kafka_4_and_the_systems_authorities(folder: str) -> None:
    query = ("dpkg-query", f"--admindir={Container(folder).image.root}/var/lib/dpkg", "--show")
    for name, least in ("librdkafka1", "2.6.1"), ("libpq5", "16"):
        version = call(*query, "--showformat=${Version}", name)
        call("dpkg", "--compare-versions", version, "ge", least)


@test
def each_package_has_its_licence_and_source_and_libfyaml_is_ours(folder: str) -> None:
    image = Container(folder).image
    fields = "--showformat=${Package} ${source:Package}=${source:Version}\n"
    listed = call("dpkg-query", f"--admindir={image.root}/var/lib/dpkg", "--show", fields)
    packages = dict(line.split() for line in listed.splitlines())
    expect({"libc6", "dash", "libcurl4t64"} <= set(packages), "packages are missing", packages)
    sources = (image.root / "usr/share/doc/weir/image-sources").read_text("utf-8")
    for name, source in packages.items():
        expect(f"apt source {source}\n" in sources, "no source", name)
        notice = (image.root / "usr/share/doc" / name / "copyright").resolve(strict=True)
        expect(notice.is_relative_to(image.root.resolve()), "the notice is outside", name)
        for text in re.findall(r"usr/share/common-licenses/[\w.-]*\w", notice.read_text("utf-8")):
            expect((image.root / text).exists(), "the text of a licence is missing", name, text)
    copies = list(image.root.rglob("libfyaml.so*"))
    expect(copies and all("/usr/lib/weir/" in str(path) for path in copies), "libfyaml", copies)

    version = call(*image.arguments(["weir", "--version"], {}, {})).split()[1]
    tags = sorted(tag.rpartition("/")[2] for tag in image.inspected["RepoTags"])
    expect_equal(tags, [f"weir:{version}", "weir:latest"], "tags")
    expect_equal(image.inspected["Config"]["ExposedPorts"], {"3000/tcp": {}}, "ports")
    expect_equal((image.root / "tmp").stat().st_mode & 0o7777, 0o1777, "mode of /tmp")


if __name__ == "__main__":
    main()
