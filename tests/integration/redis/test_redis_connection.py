#!/usr/bin/env python3
"""Redis clients connect: who may come in, and the commands about the connection itself."""

import os
import subprocess

from harness.certificates import Authority
from harness.machines import Network
from harness.redis_server import RedisServer
from harness.resp_client import Error, Resp, encode
from harness.weir_test import SLOWNESS, Server
from harness.weir_test import expect, expect_equal, main, test


def refused(reply, prefix, word=""):
    is_right = isinstance(reply, Error) and reply.startswith(prefix + " ") and word in reply
    expect(is_right, f"not {prefix} with {word!r}", reply)


def redis_cli(*arguments, stdin=b""):
    command = ["redis-cli", "--no-auth-warning", *map(str, arguments)]
    ended = subprocess.run(
        command, input=stdin, capture_output=True, timeout=20 * SLOWNESS, check=False
    )
    return (ended.stdout + ended.stderr).decode().strip()


def answer_to(server, data):
    """Returns everything that the node sends until it closes the connection."""
    with server.connect() as connection, connection.makefile("rb") as file:
        connection.sendall(data)
        return file.read().decode()


# --- Commands ----------------------------------------------------------------------------------

SAME_AS_REDIS = """
    PING | PING a | PING a b | ECHO a | ECHO | SELECT 0 | SELECT x | SELECT | AUTH | AUTH a b c
    HELLO 4 | HELLO x | HELLO 3 foo | HELLO 3 AUTH a | HELLO 2 SETNAME | HELLO 2 SETNAME \x7f
    CLIENT | CLIENT GETNAME | client setname a | CLIENT GETNAME | CLIENT SETNAME ä | CLIENT ID x
    CLIENT GETNAME x | CLIENT SETNAME | RESET x | CONFIG | CONFIG GET | CONFIG GET nothing
    COMMAND INFO nothing nor | COMMAND DOCS nothing | INFO nothing | INFO cluster
    RESET | CLIENT GETNAME | QUIT x
"""


@test
def replies_are_those_of_redis(folder):
    server = Server(folder)
    lines = SAME_AS_REDIS.strip().replace("\n", "|").split("|")
    commands = b"".join(encode(*line.split()) for line in lines)
    with RedisServer() as redis:
        for protocol in (2, 3):
            answers = []
            for port in (server.port, redis.port):
                with Resp(port) as client:
                    client.call("HELLO", protocol)
                    client.socket.sendall(commands)
                    answers.append(client.file.read().split(b"\r\n"))
            expect_equal(*answers, f"the answer in RESP{protocol}")


@test
def hello_and_info_describe_the_node(folder):
    server = Server(folder)
    with Resp(server.port) as client, Resp(server.port) as other:
        hello = client.call("HELLO", 3, "SETNAME", "shop")
        expect_equal(b" ".join(hello), b"server version proto id mode role modules", "keys")
        expect_equal((hello[b"proto"], hello[b"version"]), (3, b"7.0.0"), "versions")
        expect_equal(client.call("CLIENT", "GETNAME"), b"shop", "name")
        expect_equal(client.call("CLIENT", "ID"), hello[b"id"], "id")
        expect(other.call("CLIENT", "ID") not in (0, hello[b"id"]), "ids are not unique")
        expect_equal(other.call("HELLO")[4:6], [b"proto", 2], "protocol")
        expect_equal(other.call("CLIENT", "SETINFO", "LIB-NAME", "x"), "OK", "SETINFO")
        for line in (b"redis_version:7.0.0", b"weir_version:", b"loading:0", b"role:master"):
            expect(line in other.call("INFO"), "missing in INFO", line)


@test
def other_commands_are_refused_with_a_sentence(folder):
    with Resp(Server(folder).port) as client:
        for command, word in (
            ("HSET h f v", "no other data type"),
            ("XACKDEL s g IDS 1 1-1", "use XACK and XDEL"),
            ("XDELEX s IDS 1 1-1", "use XACK and XDEL"),
            ("XADD s IDMP p 1 * a b", "IDMP, an option of Redis 8"),
            ("XADD s NOMKSTREAM IDMPAUTO p * a b", "IDMPAUTO, an option"),
            ("XADD s MAXLEN ~ 5 ACKED * a b", "ACKED, an option"),
            ("XADD s KEEPREF * a b", "KEEPREF, an option"),
            ("XTRIM s MAXLEN 5 DELREF", "DELREF, an option"),
            ("XREADGROUP GROUP g c CLAIM 10 STREAMS s >", "CLAIM, an option"),
            ("XADD s 0-1 a b", "explicit ids"),
            ("WATCH a", "--expect"),
            ("EXPIRE a 1", "XTRIM"),
            ("CLUSTER SLOTS", "standalone"),
            ("SELECT 1", "only database 0"),
            ("CLIENT KILL a", "serves only"),
            ("CLIENT SETNAME " + "n" * 1025, "1024 bytes"),
            ("CONFIG SET save 1", "configuration file"),
        ):
            refused(client.call(*command.split()), "ERR", word)


@test
def keys_are_refused_after_a_refused_select(folder):
    with Resp(Server(folder).port) as client:
        for remedy in (["SELECT", 0], ["RESET"]):
            replies = client.pipeline([["SELECT", 1], ["XADD", "s", "*", "a", 1], ["XLEN", "s"]])
            for reply in replies:
                refused(reply, "ERR", "only database 0")
            replies = client.pipeline([["MULTI"], ["XADD", "s", "*", "a", 1], ["EXEC"]])
            refused(replies[2], "EXECABORT")
            client.call(*remedy)
            expect_equal(client.call("XLEN", "s"), 0, f"the length after {remedy}")
        expect_equal(client.pipeline([["READONLY"], ["READWRITE"]]), ["OK", "OK"])


@test
def redis_cli_pipes_commands_and_typed_lines_are_refused(folder):
    server = Server(folder)
    piped = redis_cli("-p", server.port, "--pipe", stdin=encode("PING") * 1000)
    expect(piped.endswith("errors: 0, replies: 1000"), "not piped", piped)
    for line in (b"PING\r\n", b"ping\n", b"XADD /orders * a 1\r\n"):
        answer = answer_to(server, line)
        expect(answer.startswith("-ERR Protocol error: inline commands"), "no sentence", answer)


@test
def a_web_page_cannot_send_commands_in_a_body(folder):
    server = Server(folder)
    for method in (b"*", b"*0", b"*1", b"PING", b"POST"):
        head = method + b" / HTTP/1.1\r\nHost: shop.example\r\n\r\n"
        answer = answer_to(server, head + encode("ECHO", "served") + encode("QUIT"))
        expect(answer and "served" not in answer, "the body was run", method, answer)


@test
def metrics_count_redis_clients(folder):
    server = Server(folder)
    with Resp(server.port) as client:
        client.call("PING")
        text = answer_to(server, b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
    for name, value in (("connections", 1), ("network_received_bytes_total", 14)):
        expect(f'weir_{name}{{protocol="redis"}} {value}\n' in text, f"{name} differs", text)


# --- Who may come in ---------------------------------------------------------------------------


@test
def auth_takes_tokens(folder):
    server = Server(folder, "--log", "trace")
    token = server.weir("access", "add", "shop", "--consume", "/orders").stdout.strip()
    unknown = "weir_" + "A" * 43
    server.weir("access", "on")
    with Resp(server.port) as client:
        for command in (["PING"], ["HELLO", 3], ["INFO"], ["NOTHING"]):
            refused(client.call(*command), "NOAUTH", "weir access add")
        refused(client.call("AUTH", "secret"), "WRONGPASS", "weir token")
        refused(client.call("HELLO", 3, "AUTH", "default", unknown), "WRONGPASS", "not valid")
        for login in (["AUTH", token], ["AUTH", "anna", token], ["HELLO", 3, "AUTH", "", token]):
            long = b"x" * 100000
            expect_equal(client.pipeline([login, ["ECHO", long]])[1], long, "echo")
            refused(client.call("AUTH", unknown), "WRONGPASS")
            expect_equal(client.call("PING"), "PONG", "the answer after a failed AUTH")
            expect_equal(client.call("RESET"), "RESET", "the answer")
            refused(client.call("PING"), "NOAUTH")
        client.call("AUTH", token)
        server.weir("access", "remove", "shop")
        refused(client.call("PING"), "NOAUTH", "was removed")
    server.stop()
    log = server.process.stderr.text()
    expect("token refused" in log and token not in log and unknown not in log, "wrong log", log)


@test
def other_machines_need_tokens_or_an_open_node(folder):
    with Network(folder, "ab") as machines:
        serve = "weir-server --data-dir /var/lib/weir --listen '*'"

        def ping(options=""):
            command = f"redis-cli --no-auth-warning -h a -p 3000 {options} PING"
            return machines["b"].run(command).stdout.strip()

        node = machines["a"].start(f"env WEIR_HTTP=open {serve}")
        node.stderr.wait_line("^ready: ")
        answer = ping()
        expect(answer.startswith("DENIED") and "redis: open" in answer, "not refused", answer)
        token = machines["a"].run("weir access add shop --consume '/**' -q").stdout.strip()
        machines["a"].run("weir access on")
        expect_equal(ping()[:6], "NOAUTH", "the answer without a token")
        expect_equal(ping(f"-a {token}"), "PONG", "the answer with a token")
        machines["a"].run("weir access off")
        expect_equal(ping()[:6], "DENIED", "the answer when access is off again")
        node.kill()
        machines["a"].start(f"env WEIR_REDIS=open {serve}").stderr.wait_line("^ready: ")
        expect_equal(ping(), "PONG", "the answer of an open node")


@test
def the_protocol_can_be_turned_off(folder):
    server = Server(folder, env={"WEIR_REDIS": "off"})
    for data in (encode("PING") * 2, b"*2\r\n$4\r\nECHO\r\n$1000000\r\n"):
        answer = answer_to(server, data)
        expect(answer.startswith("-DENIED") and answer.endswith("redis: off\r\n"), "open", answer)
    server.produce("/orders", "paid")


@test
def addresses_for_tls_take_only_tls(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")[:2]
    options = ("--tls-certificate", certificate, "--tls-key", key)
    port = Server(folder, "--listen", "tls:127.0.0.1", *options).port
    with Resp(port) as client:
        refused(client.call("PING"), "DENIED", "TLS")
    secure = ("-p", port, "--tls", "--cacert", authority.file)
    expect_equal(redis_cli(*secure, "-x", "ECHO", stdin=b"x" * 500000), "x" * 500000, "echo")


@test
def the_nodes_own_user_needs_no_token_at_its_socket(folder):
    server = Server(folder)
    server.weir("access", "on")
    expect_equal(redis_cli("-p", server.port, "PING")[:6], "NOAUTH", "the answer by TCP")
    expect_equal(redis_cli("-s", os.path.join(server.data, "socket"), "PING"), "PONG", "answer")


@test
def a_full_node_says_so(folder):
    server = Server(folder, env={"WEIR_CONNECTIONS_MAX": "1"})
    with Resp(server.port) as first:
        expect_equal(first.call("PING"), "PONG", "the first answer")
        answer = answer_to(server, encode("PING"))
        expect(answer.startswith("-ERR max number of clients reached"), "not refused", answer)


if __name__ == "__main__":
    main()
