#!/usr/bin/env python3
"""The command line speaks TLS, and says what is wrong with a certificate."""

import os
import socket
import subprocess

from harness.certificates import Authority
from harness.cluster import Cluster
from harness.weir_test import CLI, REDUCED, Process, Server
from harness.weir_test import expect, expect_equal, main, run_weir, test

NO_CONNECTION = 3


def with_certificate(files):
    """Options of a server."""
    return ["--tls-certificate", files[0], "--tls-key", files[1]]


class Setting:
    """A server; its certificate is for localhost and 127.0.0.1 unless told otherwise."""

    def __init__(self, folder, names=("DNS:localhost", "IP:127.0.0.1"), **dates):
        self.authority = Authority(os.path.join(folder, "authority"))
        files = self.authority.sign("node", *names, **dates)
        self.certificate = files[0]
        self.server = Server(folder, *with_certificate(files), "--listen", "tls:127.0.0.1")
        self.port = self.server.port
        self.at = f"127.0.0.1:{self.port}"

    def refused(self, *words, host="127.0.0.1", ca_file=None):
        """Whoever is refused is told why, and by whom."""
        at = f"{host}:{self.port}"
        trusted = ("--ca", ca_file or self.authority.file)
        result = run_weir(*trusted, "-H", at, "ping", status=NO_CONNECTION)
        for word in (at, *words):
            expect(word in result.stderr, f"no word of {word!r}", result)


@test
def every_way_to_ask_for_tls(folder):
    setting = Setting(folder)
    ca_file = setting.authority.file
    for words, environment in (
        (("--ca", ca_file, "ping"), {}),
        (("ping", "--tls", "--ca", ca_file), {}),
        (("--tls", "ping"), {"WEIR_CA": ca_file}),
        (("ping",), {"WEIR_CA": ca_file}),
        (("ping",), {"WEIR_TLS": "1", "SSL_CERT_FILE": ca_file}),  # the system's authorities
        (("ping", "--ca", ca_file), {"WEIR_TLS": "0", "WEIR_CA": "/nonexistent"}),
        (("ping", "--ca", setting.certificate), {}),  # the very certificate is trusted
    ):
        for host in ("localhost", "127.0.0.1"):
            run_weir(*words, env={"WEIR_HOST": f"{host}:{setting.port}", **environment})
    plain = {"WEIR_HOST": setting.at, "WEIR_TLS": "0", "WEIR_CA": ca_file}
    result = run_weir("ping", env=plain, status=NO_CONNECTION)
    expect("use --tls" in result.stderr, "no remedy", result)
    result = run_weir("ping", env={"WEIR_TLS": "maybe"}, status=2)
    expect("WEIR_TLS: 'maybe'" in result.stderr, "the variable is not named", result)


@test
def an_https_url_asks_for_tls(folder: str) -> None:
    setting = Setting(folder)
    url, trusted = f"https://{setting.at}", {"SSL_CERT_FILE": setting.authority.file}
    run_weir("-H", url, "produce", "-n", "/a", "-d", "x", env={**trusted, "WEIR_TLS": "0"})
    worker = ("exec", "--subscription", "s", "-n", "/a", "--attempts", "1", "--stop-when-empty")
    child = ("--", CLI, "consume", "-n", "/a", "--output", "raw")
    expect_equal(run_weir("-H", url, *worker, *child, env=trusted).stdout, "x\n", "its command")
    by_variable = {**trusted, "WEIR_HOST": url}
    run_weir("ping", env=by_variable)
    plain = f"http://{setting.at}"
    result = run_weir("ping", "-H", plain, env=by_variable, status=NO_CONNECTION)
    expect("use --tls" in result.stderr, "the unused variable has counted", result)


@test
def certificate_that_has_expired(folder):
    setting = Setting(folder, end="20210203000000Z")
    setting.refused("has expired (2021-02-03 00:00 UTC)", "renew it")


@test
def certificate_that_is_not_valid_yet(folder):
    Setting(folder, start="20980101000000Z").refused("not valid before 2098-01-01", "clock")


@test
def certificate_of_an_unknown_authority(folder):
    setting = Setting(folder)
    other = Authority(os.path.join(folder, "other"))  # of the same name
    setting.refused("unknown authority", "--ca", ca_file=other.file)
    root = Authority(os.path.join(folder, "root"), "root")  # nothing leads from the node to it
    setting.refused("unknown authority", "--ca", "missing chain", ca_file=root.file)
    result = run_weir("--tls", "-H", setting.at, "ping", status=NO_CONNECTION)
    expect("unknown authority" in result.stderr, "it is trusted, or not explained", result)


@test
def certificate_for_another_host(folder):
    setting = Setting(folder, ("DNS:node1.example", "DNS:*.example", "IP:10.0.0.1"))
    names = "it is for: DNS:node1.example, DNS:*.example, IP Address:10.0.0.1"
    for host in ("127.0.0.1", "localhost"):
        setting.refused(f"of {host}:{setting.port} is not for this name", names, host=host)


@test
def certificate_without_names(folder):
    Setting(folder, names=()).refused("nobody (it has no subjectAltName)")


@test
def files_of_authorities_that_are_none(folder):
    empty = os.path.join(folder, "empty.pem")
    with open(empty, "w", encoding="ascii"):
        pass
    for path, word in (("/nonexistent/ca.pem", "No such file"), (empty, "no certificate")):
        result = run_weir("--ca", path, "ping", status=1)
        expect(path in result.stderr and word in result.stderr, "another reason", result)


@test
def node_without_tls(folder):
    server = Server(folder)
    result = server.weir("--tls", "ping", status=NO_CONNECTION)
    for word in (f"127.0.0.1:{server.port} does not speak TLS", "without --tls"):
        expect(word in result.stderr, f"no word of {word!r}", result)


@test
def unix_sockets_are_plain(folder):
    path = os.path.join(folder, "socket")
    Server(folder, "--socket", path)
    result = run_weir("--tls", "-v", "--socket", path, "ping")
    expect(f"connected to {path}\n" in result.stderr, "how", result)


@test
def connection_that_is_cut_in_the_handshake(_):
    for answer in (b"", b"\x16\x03\x03\x00\x7a\x02\x00"):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            at = "127.0.0.1:%d" % listener.getsockname()[1]
            client = Process([CLI, "--tls", "-H", at, "ping"])
            connection, _ = listener.accept()
            expect(connection.recv(1 << 16)[:1] == b"\x16", "no handshake")
            connection.sendall(answer)
            connection.shutdown(socket.SHUT_WR)
            expect_equal(client.wait(), NO_CONNECTION, "exit status")
            connection.close()
        text = client.stderr.text()
        expect(f"{at} has ended the connection in the TLS handshake" in text, "why", text)


@test
def everything_comes_back_the_same(folder):
    setting = Setting(folder)
    secure = ("--ca", setting.authority.file, "-H", setting.at)
    big = [os.urandom(450000).hex() for _ in range(4 if REDUCED else 40)]
    lines = big + [f"line {n}" for n in range(20000 if REDUCED else 200000)]
    text = "".join(line + "\n" for line in lines)
    run_weir("produce", *secure, "-n", "/a", "--lines", "-", stdin=text, seconds=120)
    for words in ((), ("--subscription", "s", "--stop-when-empty")):
        result = run_weir(
            "consume", *secure, *words, "-n", "/a", "--output", "raw", seconds=120
        )
        expect(result.stdout == text, "other events than produced", result.stderr)
    # A loop of its own around weir_turn and weir_descriptor.
    run_weir("bench", "fanout", *secure, "--consumers", "5", "--duration", "1", "--rate", "500")


@test
def a_node_that_comes_back_unfit(folder):
    """Who waits for it is told why, and again when there is another reason."""
    setting = Setting(folder)
    secure = ("--ca", setting.authority.file, "-H", setting.at)
    waiting = [
        Process([CLI, *words, "-n", "/a", *secure], stdin=subprocess.PIPE)
        for words in (
            ("consume", "--tail", "-v"),
            ("consume", "--subscription", "s", "-v"),
            ("produce", "--lines", "-", "--connect-timeout", "1h", "-v"),
        )
    ]
    for process in waiting:
        process.stderr.wait_line("connected to")
    names = ("DNS:localhost", "IP:127.0.0.1")
    expired = setting.authority.sign("expired", *names, end="20210203000000Z")
    setting.server.stop()
    for process in waiting:
        process.stderr.wait_line("connecting again")
        process.stderr.wait_line("Connection refused")
    setting.server.options = with_certificate(expired)
    setting.server.start()
    for process in waiting:
        process.stderr.wait_line("has expired")
    setting.server.options = []
    setting.server.restart()
    for process in waiting:
        process.stderr.wait_line("does not speak TLS")
        expect_equal(process.stderr.text().count("has expired"), 1, "how often it is said")
        process.kill()


@test
def the_next_node_must_have_its_name_too(folder):
    authority = Authority(os.path.join(folder, "authority"))
    with Cluster(folder, 3, start=False) as cluster:
        for number, name in (1, "IP:127.0.0.1"), (2, "DNS:somebody.example"), (3, "IP:127.0.0.1"):
            files = authority.sign(f"node{number}", name)
            cluster[number].options += with_certificate(files)
        cluster.start()
        hosts = ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes.values())
        secure = ("--ca", authority.file, "-H", hosts)
        consumer = Process([CLI, *secure, "consume", "-t", "-n", "/a", "--output", "raw"])
        cluster[2].produce("/a", "one")
        consumer.stdout.wait_count(1)
        cluster[1].kill()
        consumer.stderr.wait_line("connected again")
        cluster[2].produce("/a", "two")
        expect_equal(consumer.stdout.wait_lines(2), ["one", "two"], "events")
        asked = run_weir("-v", "ping", *secure)
        expect(f"connected to 127.0.0.1:{cluster[3].port} with TLS\n" in asked.stderr, "who", asked)


if __name__ == "__main__":
    main()
