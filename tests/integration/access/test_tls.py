#!/usr/bin/env python3
"""Clients that speak TLS, with Python's: what is promised is the protocol, not our library."""

import os
import shutil
import signal
import ssl
import subprocess
import time

from harness import wire
from harness.certificates import Authority
from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    REDUCED,
    SLOWNESS,
    Failure,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

MIB = 1 << 20


def make_certificate(folder, name="localhost"):
    """A certificate that signs itself, and its key, always in the same two files."""
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
         "-nodes", "-days", "2", "-subj", f"/CN={name}",
         "-addext", f"subjectAltName=DNS:{name},IP:127.0.0.1",
         "-keyout", f"{folder}/key.pem", "-out", f"{folder}/certificate.pem"],
        check=True, capture_output=True, stdin=subprocess.DEVNULL, timeout=60 * SLOWNESS,
    )  # fmt: skip


class SecureServer(Server):
    """Its connect speaks TLS, and trusts the certificate that was there at the start."""

    def __init__(self, folder, *options, **others):
        make_certificate(folder)
        self.trusted = ssl.create_default_context(cafile=f"{folder}/certificate.pem")
        options = (
            *("--tls-certificate", f"{folder}/certificate.pem"),
            *("--tls-key", f"{folder}/key.pem"),
            *options,
        )
        super().__init__(folder, *options, **others)

    def connect_plain(self):
        return super().connect()

    def connect(self, timeout=10):
        plain = super().connect(timeout)
        return self.trusted.wrap_socket(plain, server_hostname="localhost")


class Plain:
    """The same server, for wire.Connection without TLS."""

    def __init__(self, server):
        self.connect = server.connect_plain


def names_of(server):
    """Whom the server says it is, to a client that trusts everybody."""
    text = ssl.get_server_certificate(("127.0.0.1", server.port), timeout=10 * SLOWNESS)
    path = os.path.join(server.folder, "seen.pem")
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    command = ["openssl", "x509", "-in", path, "-noout", "-subject"]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


@test
def everything_that_is_produced_comes_back_the_same(folder):
    server = SecureServer(folder)
    size, count = MIB - 1024, 5 if REDUCED else 50
    sent = [os.urandom(1000) + bytes([number]) * (size - 1000) for number in range(count)]
    with wire.Connection(server) as connection:
        expect(connection.socket.version() in ("TLSv1.2", "TLSv1.3"), "an old version of TLS")
        for data in sent:
            expect_equal(connection.produce(wire.event("/a", data))[0], wire.R_PRODUCED, "reply")
        for number in range(2000):  # and small ones, all at once
            connection.send(wire.PRODUCE, None, 1, wire.event("/a", b"%d" % number))
        for _ in range(2000):
            expect_equal(connection.receive()[0], wire.R_PRODUCED, "reply")
    sent += [b"%d" % number for number in range(2000)]
    with wire.Connection(server) as connection:
        connection.send(wire.SUBSCRIBE, None, {wire.CREDIT_BYTES: 1 << 30})
        seen = []
        while len(seen) < len(sent):
            message = connection.receive(30)
            if message[0] == wire.D_SLICES:
                seen += [data for _, _, _, data in wire.slices(message[3])]
        expect(seen == sent, "other events than produced")
    server.stop()


@test
def a_client_may_offer_the_alpn_name_of_mqtt(folder):
    server = SecureServer(folder)
    server.trusted.set_alpn_protocols(["mqtt"])
    with wire.Connection(server) as connection:
        connection.expect_alive()


@test
def both_sides_may_end_in_an_orderly_way(folder):
    server = SecureServer(folder)
    with wire.Connection(server) as connection:  # the client, which waits for the server's word
        connection.expect_alive()
        connection.socket.unwrap().close()
    with wire.Connection(server) as connection:  # the server, for a wrong message
        connection.send_bytes(b"\0\0\0\0")
        expect_equal(len(connection.expect_closed()), 1, "last messages")
    with wire.Connection(server) as connection:  # and when it stops
        server.stop()
        connection.expect_closed()


@test
def a_new_certificate_is_read_at_sighup_and_a_broken_one_is_an_alarm(folder):
    server = SecureServer(folder)
    with wire.Connection(server) as old:
        expect_equal(names_of(server), "subject=CN = localhost")
        make_certificate(folder, "second.example")
        server.process.signal(signal.SIGHUP)
        server.process.stderr.wait_line("read the certificate again")
        expect_equal(names_of(server), "subject=CN = second.example")

        with open(f"{folder}/certificate.pem", "w", encoding="ascii") as file:
            file.write("broken\n")
        server.process.signal(signal.SIGHUP)
        server.process.stderr.wait_line("the old certificate is still used: .*certificate.pem")
        expect_equal(names_of(server), "subject=CN = second.example")
        alarms = server.status()["alarms"]
        expect(len(alarms) == 1 and "certificate.pem" in alarms[0], "no alarm", alarms)
        shown = run_weir("cluster", "status", env={"WEIR_HOST": f"127.0.0.1:{server.port}"})
        expect(alarms[0].startswith("certificate: "), "no code", alarms)
        expect(alarms[0] in shown.stdout, "not in cluster status", shown)

        expired = Authority(f"{folder}/authority").sign("old.example", end="20210101000000Z")
        for source, name in zip(expired, ("certificate.pem", "key.pem")):
            shutil.copy(source, os.path.join(folder, name))
        server.process.signal(signal.SIGHUP)
        server.process.stderr.wait_line("the certificate has expired: replace the files")
        expect("has expired" in server.status()["alarms"][0], "no alarm")

        early = Authority(f"{folder}/early").sign("new.example", start="20980101000000Z",
                                                  end="20990101000000Z")  # fmt: skip
        for source, name in zip(early, ("certificate.pem", "key.pem")):
            shutil.copy(source, os.path.join(folder, name))
        server.process.signal(signal.SIGHUP)
        wait_until(lambda: "not valid yet" in server.status()["alarms"][0], "the alarm")

        make_certificate(folder, "third.example")
        server.process.signal(signal.SIGHUP)
        wait_until(lambda: server.status()["alarms"] == [], "the alarm to end")
        expect_equal(names_of(server), "subject=CN = third.example")
        old.expect_alive()
    server.stop()


@test
def half_and_wrong_handshakes_delay_nobody(folder):
    server = SecureServer(folder, env={"WEIR_CONNECTIONS_MAX": "200"})
    half = [server.connect_plain() for _ in range(100)]
    hello = ssl.MemoryBIO()
    context = ssl.create_default_context()
    try:
        context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
    except ssl.SSLWantReadError:
        pass
    first = hello.read()
    for number, connection in enumerate(half):
        connection.sendall(first[: 1 + number * 3])
    wrong = [server.connect_plain() for _ in range(20)]
    for number, connection in enumerate(wrong):
        connection.sendall(b"\x16" + os.urandom(5 + 100 * number))
    started = time.monotonic()
    with wire.Connection(server) as connection:
        connection.expect_alive()
    expect(time.monotonic() - started < 5 * SLOWNESS, "a client had to wait for them")
    for connection in half:  # given up after the time of a greeting
        connection.settimeout(20 * SLOWNESS)
        try:
            while connection.recv(1000):
                pass
        except ConnectionResetError:
            pass
    for connection in half + wrong:
        connection.close()
    wait_until(lambda: server.status()["connections"] == 1, "the others to be forgotten")
    server.stop()


@test
def clients_that_do_not_read_cost_little_memory(folder):
    server = SecureServer(folder)
    server.produce_lines("/a", ["x" * 4000] * (2000 if REDUCED else 20000), seconds=120)
    slow = []
    for _ in range(100):
        connection = wire.Connection(server)
        connection.send(wire.SUBSCRIBE, None, {wire.CREDIT_BYTES: 1 << 30, wire.HEARTBEAT_MS: 10})
        slow.append(connection)
    wait_until(lambda: server.status()["subscriptions"] == 100, "the subscriptions")
    for _ in range(20):
        with wire.Connection(server) as connection:
            connection.expect_alive()
    rss = server.rss_bytes()
    expect(rss < (64 + 192) * MIB * (4 if REDUCED else 1), f"{rss >> 20} MiB resident")
    for connection in slow:
        connection.socket.close()
    wait_until(lambda: server.status()["subscriptions"] == 0, "the subscriptions to end")
    server.stop()


@test
def an_address_may_ask_for_tls_or_allow_plain_text(folder):
    server = SecureServer(folder, "--listen", "tls:127.0.0.1:0", "--listen", "plain:127.0.0.2:0")
    with wire.Connection(server) as connection:
        connection.expect_alive()
    with wire.Connection(Plain(server), hello=False) as connection:
        reply = connection.ask(wire.HELLO, 1, 1, "test", 0)
        connection.expect_error(reply, wire.NEEDS_TLS)
        expect("--tls" in reply[4], "no remedy", reply)
        connection.expect_closed()
    port = server.process.stderr.wait_line(r"native 127\.0\.0\.2:(\d+)").group(1)
    run_weir("ping", env={"WEIR_HOST": f"127.0.0.2:{port}"})
    server.stop()


@test
def plain_text_from_another_machine_is_refused(folder):
    if os.getuid() != 0 or not shutil.which("ip"):
        raise Skip("needs root and ip, for machines of its own")
    spaces = [f"weir-tls-{os.getpid()}-{name}" for name in "ab"]
    try:
        for space in spaces:
            subprocess.run(["ip", "netns", "add", space], check=True)
            subprocess.run(["ip", "-n", space, "link", "set", "lo", "up"], check=True)
        subprocess.run(["ip", "-n", spaces[0], "link", "add", "eth0", "type", "veth",
                        "peer", "name", "eth0", "netns", spaces[1]], check=True)  # fmt: skip
        for number, space in enumerate(spaces, 1):
            address = ["address", "add", f"10.0.0.{number}/24", "dev", "eth0"]
            subprocess.run(["ip", "-n", space, *address], check=True)
            subprocess.run(["ip", "-n", space, "link", "set", "eth0", "up"], check=True)
        inside = [("ip", "netns", "exec", space) for space in spaces]
        server = SecureServer(folder, "--listen", "*", prefix=inside[0])

        def ping(where):
            command = [*where, CLI, "-H", f"10.0.0.1:{server.port}", "ping"]
            return subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True,
                                  timeout=60 * SLOWNESS, check=False)  # fmt: skip

        expect_equal(ping(inside[0]).returncode, 0, "status on the same machine")
        refused = ping(inside[1])
        expect(refused.returncode != 0, "plain text was accepted", refused)
        expect("accepts only TLS from other machines: use --tls" in refused.stderr, "?", refused)
        command = [*inside[1], "openssl", "s_client", "-connect", f"10.0.0.1:{server.port}",
                   "-CAfile", f"{folder}/certificate.pem", "-verify_return_error"]  # fmt: skip
        subprocess.run(command, input=b"", capture_output=True, check=True, timeout=60 * SLOWNESS)
        server.stop()
    finally:
        for space in spaces:
            subprocess.run(["ip", "netns", "delete", space], check=False)


@test
def a_member_that_speaks_tls_is_refused(folder):
    server = SecureServer(folder)
    with wire.Connection(server, hello=False) as connection:
        connection.send(wire.P_FIRST)
        expect_equal(connection.expect_closed(), [], "answers")
    server.process.stderr.wait_line("a member of a cluster begins with TLS")
    server.stop()


@test
def a_node_without_a_certificate_says_so_in_its_log(folder):
    server = Server(folder)
    context = ssl.create_default_context()
    try:
        context.wrap_socket(server.connect(), server_hostname="localhost")
        raise Failure("a handshake without a certificate")
    except ssl.SSLError:
        pass
    server.process.stderr.wait_line("the client uses TLS: set tls_certificate_file")
    server.stop()


@test
def wrong_files_are_explained(folder):
    make_certificate(folder)
    certificate, key = f"{folder}/certificate.pem", f"{folder}/key.pem"
    other = f"{folder}/other.pem"
    locked = f"{folder}/locked.pem"
    subprocess.run(["openssl", "genrsa", "-out", other, "2048"], check=True, capture_output=True)
    subprocess.run(["openssl", "rsa", "-aes128", "-passout", "pass:secret", "-in", other,
                    "-out", locked], check=True, capture_output=True)  # fmt: skip
    for options, word in (
        (("--tls-certificate", certificate), "tls_key_file is not"),
        (("--tls-key", key), "tls_certificate_file is not"),
        (("--tls-certificate", "/none", "--tls-key", key), "cannot read /none"),
        (("--tls-certificate", key, "--tls-key", key), "are the two files swapped?"),
        (("--tls-certificate", certificate, "--tls-key", certificate), "not a private key"),
        (("--tls-certificate", certificate, "--tls-key", locked), "without a password"),
        (("--tls-certificate", certificate, "--tls-key", other), "does not belong"),
        (("--listen", "tls:127.0.0.1"), "needs a certificate"),
    ):
        server = Server(folder, *options, start=False)
        ended = subprocess.run([*server.arguments(), "--check-config"], capture_output=True,
                               text=True, check=False, env=ENVIRONMENT,
                               stdin=subprocess.DEVNULL, timeout=20 * SLOWNESS)  # fmt: skip
        expect_equal(ended.returncode, 2, "status")
        expect(word in ended.stderr, f"no word of {word!r}", ended)
        expect("cancelled" not in ended.stderr, "a reason that explains nothing", ended)


if __name__ == "__main__":
    main()
