#!/usr/bin/env python3
"""Every package in clients/ logs in with a client certificate, and with JWTs that expire."""

import pathlib

from harness.logins import Authority, Certificate, Provider
from harness.package_client import COMPILED, MOMENT, Client, numbers, scenario, subscribe
from harness.toolchains import run
from harness.weir_test import Server, expect, expect_equal, main, wait_until

TLS = "https://127.0.0.1"
JWT_LENGTH_MAX = 15_000
LEEWAY_SECONDS = 60
LARGE = "x" * 1_000_000  # a node refuses a login before it has read all of this


def close_access(node: Server) -> dict[str, str]:
    """Turns access on, and returns the environment of an administrator."""
    admin = {"WEIR_TOKEN": node.weir("access", "add", "boss", "--admin").lines[0]}
    node.weir("access", "on")
    return admin


def stored(node: Server, admin: dict[str, str], namespace: str) -> list[str]:
    printed = node.weir("consume", "-n", namespace, "--output", "json", env=admin)
    return [event["data"] for event in printed.json_lines()]


def file_for(package: str, certificate: Certificate) -> str:
    """Returns a file with the certificate and its key, in the form that the adapter reads."""
    path = certificate.file + ".both"
    if package == "java":
        sources = "-in", certificate.file, "-inkey", certificate.key_file
        run("openssl", "pkcs12", "-export", *sources, "-passout", "pass:secret", "-out", path)
    else:
        key = pathlib.Path(certificate.key_file).read_bytes()
        pathlib.Path(path).write_bytes(certificate.chain + key)
    return path


def expect_denial(line: dict, reason: str) -> None:
    is_told = line.get("error") == "Denied" and reason in line["detail"]
    expect(is_told, f"this is not a denial with the reason '{reason}'", line)


@scenario
def logs_in_with_a_certificate_until_it_is_blocked(folder: str, package: str) -> None:
    nodes, devices = Authority(f"{folder}/nodes", "nodes"), Authority(f"{folder}/fleet", "fleet")
    own = nodes.issue("node", "server")
    node = Server(folder, "--tls-certificate", own.file, "--tls-key", own.key_file)
    node.weir("access", "trust", "fleet", "--authority", devices.file)
    rights = "--produce", "/{name}", "--read", "/{name}", "--consume", "/s7"
    node.weir("access", "add", "sensors", "--from", "fleet", *rights)
    subscribe(node, "s7")
    admin = close_access(node)

    def connect(certificate: Certificate) -> Client:
        file = file_for(package, certificate)
        return Client(package, node, base=TLS, ca=nodes.file, certificate=file)

    certificate = devices.intermediate().issue("s7")
    producer, tail, worker = (connect(certificate) for _ in range(3))
    producer.ask("produce", namespace="/s7", data="1")
    producer.fails("Denied", "produce", namespace="/s8", data="no")
    tail.send("consume", patterns=["/s7"], follow=True)
    worker.send("work", subscription="s7")
    for client in tail, worker:
        expect_equal(client.take("item")["text"], "1")
    expired = connect(devices.issue("s8", end=-1))
    expect_denial(expired.send("produce", namespace="/s8", data="no").line(), "expired")

    node.weir("access", "block", "fleet", "s7", env=admin)
    expect_denial(worker.line(), "this login")  # a node tells a waiting poll no exact reason
    for client in (
        tail,
        worker.send("work", subscription="s7"),
        producer.send("produce", namespace="/s7", data=LARGE),
    ):
        expect_denial(client.line(), "blocked")
    node.weir("access", "unblock", "fleet", "s7", env=admin)
    producer.ask("produce", namespace="/s7", data="2")
    expect_equal(stored(node, admin, "/s*"), ["1", "2"], "events")


def trusting_node(folder: str, provider: Provider) -> Server:
    node = Server(folder)
    node.weir("access", "trust", "company", *provider.trust_options)
    rights = "--produce", "**", "--consume", "**", "--trim", "**"
    node.weir("access", "add", "staff", "--from", "company", "--anyone", *rights)
    return node


def longest_jwt(provider: Provider, **claims: object) -> str:
    spare = JWT_LENGTH_MAX - len(provider.token(**claims, padding=""))
    jwt = provider.token(**claims, padding="x" * (spare * 3 // 4))
    expect(JWT_LENGTH_MAX - 4 < len(jwt) <= JWT_LENGTH_MAX, "a wrong length", len(jwt))
    return jwt


def replace(file: pathlib.Path, text: str) -> None:
    """A token function never sees half of the text."""
    file.with_suffix(".new").write_text(text)
    file.with_suffix(".new").replace(file)


def expect_unprinted(jwt: str, *clients: Client) -> None:
    for client in clients:
        said = client.process.stdout.text() + client.process.stderr.text()
        expect(jwt[:100] not in said and jwt[-40:] not in said, "a JWT was printed", said[:2000])


@scenario
def renews_a_jwt_that_expires_amid_a_tail_and_a_job(folder: str, package: str) -> None:
    with Provider(f"{folder}/provider") as provider:
        node = trusting_node(folder, provider)
        for name in "waiting", "held":
            subscribe(node, name, "--ack-wait", "5m")
            node.produce(f"/{name}", "1")
        admin = close_access(node)
        renewed, stale = pathlib.Path(folder, "renewed"), pathlib.Path(folder, "stale")
        files = [renewed] * 5 + [stale]
        for file in renewed, stale:
            file.write_text("fail")
        clients = [Client(package, node, token_file=file) for file in files]
        for client in clients:  # they start before the JWT's short life begins
            client.send("produce", namespace="/a", data="no").take("error")
        producer, tail, waiting, holder, processor, witness = clients

        old, new = longest_jwt(provider, lifetime=5 * MOMENT - LEEWAY_SECONDS), provider.token()
        for file in renewed, stale:
            replace(file, old)
        for client in tail, witness:
            client.send("consume", patterns=["/waiting"], follow=True)
        waiting.send("work", subscription="waiting")
        holder.send("work", subscription="held", hold=True)
        if package not in COMPILED:
            processor.send("process", position="/position", patterns=["/waiting"], into="/out")
            wait_until(lambda: stored(node, admin, "/out"), "the first result", 45)
        producer.ask("produce", namespace="/held", data="2")
        for client in tail, witness, waiting, holder:
            expect_equal(client.take("item")["text"], "1")
        replace(renewed, new)

        expect_denial(witness.line(), "expired")
        producer.ask("produce", namespace="/large", data=LARGE)
        expect_equal(holder.send("go on").take("item")["text"], "2", "the job after the held job")
        for text in "2", "3":
            producer.ask("produce", namespace="/waiting", data=text)
            for client in tail, waiting:
                expect_equal(client.take("item")["text"], text)
        expect_equal(len(stored(node, admin, "/large")), 1, "the number of large events")
        if package not in COMPILED:
            wait_until(lambda: "3" in stored(node, admin, "/out"), "the last result", 45)
            expect_equal(stored(node, admin, "/out"), numbers(3), "the processor's results")
        for jwt in old, new:
            expect_unprinted(jwt, *clients)


@scenario
def waits_while_the_node_fetches_a_rotated_key(folder: str, package: str) -> None:
    with Provider(f"{folder}/provider") as provider:
        node = trusting_node(folder, provider)
        admin = close_access(node)
        Client(package, node, token=provider.token()).ask("produce", namespace="/a", data="1")
        provider.hang()
        provider.rotate()
        jwt, fetches = longest_jwt(provider), provider.fetches
        client = Client(package, node, token=jwt).send("produce", namespace="/a", data="2")
        wait_until(lambda: provider.fetches > fetches, "the fetch that the produce causes", 45)
        provider.resume()
        expect(not client.take("ok")["repeated"], "the refused attempt was stored")
        expect_unprinted(jwt, client)
        expect_equal(stored(node, admin, "/a"), ["1", "2"], "events")


main()
