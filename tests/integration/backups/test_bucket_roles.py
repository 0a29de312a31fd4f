#!/usr/bin/env python3
"""Keys from the roles of EKS and ECS. Every address here is that of a mock on loopback.

Default addresses and refused hosts belong in the unit test, which does not connect.
"""

import contextlib
import http.server
import json
import signal
import socketserver
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Any

from harness import backups
from bucket_tool import TOKEN, expect_said, run, start, write
from harness.s3_server import SECRET_KEY, S3Server, error, store_env
from harness.weir_test import Server, expect, expect_equal, free_port, main, test, wait_until

ARN = "arn:aws:iam::123456789012:role/weir+backup"
KINDS = ("web identity", "pod identity", "ecs")
GET = ("s3://acme", "get", "a")


class Issuer(socketserver.ThreadingTCPServer):
    """Both STS and a container's agent. Each answer has new keys, which the store then takes."""

    daemon_threads = True

    def __init__(self, s3: S3Server, folder: str, kind: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.s3, self.folder, self.kind = s3, folder, kind
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.expiration = "2999-01-01T00:00:00.123456789Z"
        self.faults: list[tuple[int, bytes] | None] = []  # the next answers; None is silence
        self.issued = 0
        self.set_token("hunter2.a+b/c=")

    def set_token(self, token: str) -> None:
        self.token = token
        self.file = write(self.folder, "token", token.encode() + b"\r\n")

    def env(self, **more: str) -> dict[str, str]:
        env = self.s3.env(AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="")
        env["AWS_ENDPOINT_URL_STS"] = self.url
        if self.kind == "web identity":
            return {**env, "AWS_WEB_IDENTITY_TOKEN_FILE": self.file, "AWS_ROLE_ARN": ARN, **more}
        if self.kind == "pod identity":
            env["AWS_CONTAINER_AUTHORIZATION_TOKEN"] = "the file comes first"
            env["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = self.file
        return {**env, "AWS_CONTAINER_CREDENTIALS_FULL_URI": self.url + "/v2/hunter2", **more}

    def issue(self, token_name: str) -> dict[str, str]:
        self.issued += 1
        self.s3.keys[f"key{self.issued}"] = (SECRET_KEY, TOKEN)
        keys = {"AccessKeyId": f"key{self.issued}", "SecretAccessKey": SECRET_KEY}
        return {**keys, token_name: TOKEN, "Expiration": self.expiration}

    def answer_as_sts(self, headers: Any, body: bytes) -> tuple[int, bytes]:
        is_form = headers["content-type"] == "application/x-www-form-urlencoded"
        if not is_form or dict(urllib.parse.parse_qsl(body.decode())) != {
            "Action": "AssumeRoleWithWebIdentity",
            "Version": "2011-06-15",
            "RoleArn": ARN,
            "RoleSessionName": "weir",
            "WebIdentityToken": self.token,
        }:
            return error(403, "AccessDenied", "Not authorized")
        keys = self.issue("SessionToken")
        xml = "".join(f"<{name}>{value}</{name}>\n" for name, value in keys.items())
        return 200, f"<Credentials>{xml}</Credentials>".encode()

    def answer_as_agent(self, headers: Any, path: str) -> tuple[int, bytes]:
        token = None if self.kind == "ecs" else self.token
        if (path, headers["authorization"]) != ("/v2/hunter2", token):
            return 400, b"Unknown pod\n"
        return 200, json.dumps({"RoleArn": ARN, **self.issue("Token")}).encode()


class Handler(http.server.BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.server.faults:
            answer = self.server.faults.pop(0)
        elif self.command == "POST":
            answer = self.server.answer_as_sts(self.headers, body)
        else:
            answer = self.server.answer_as_agent(self.headers, self.path)
        with contextlib.suppress(OSError):  # the client may have given up
            if answer is None:
                self.rfile.read()
                return
            self.send_response_only(answer[0])
            self.end_headers()
            self.wfile.write(answer[1])

    do_POST = do_GET


@contextlib.contextmanager
def role(folder: str, kind: str) -> Iterator[Issuer]:
    with S3Server() as s3, Issuer(s3, folder, kind) as issuer:
        threading.Thread(target=issuer.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield issuer
        finally:
            issuer.shutdown()


@test
def each_role_makes_a_backup_without_other_programs(folder: str) -> None:
    node = Server(folder)
    node.produce("/a", "one", "two")
    for kind in KINDS:
        with role(folder, kind) as issuer:
            url, env = issuer.s3.url("b"), issuer.env(PATH=folder)
            backups.add_point(node, url, env=env)
            expect_equal(issuer.issued, 1, "requests for keys")
            restored = backups.restored_events(folder, url, env=issuer.env())
            expect_equal(restored, backups.events_of(node), kind)


@test
def refused_and_expired_keys_are_renewed_with_the_newest_token(folder: str) -> None:
    for kind in KINDS[:2]:
        for year, refusal in ((2999, error(400, "ExpiredToken")), (2020, 503)):
            with role(folder, kind) as issuer:
                issuer.expiration = f"{year}-01-01T00:00:00Z"
                tool = start(*GET, "follow", "wait", "get", "b", env=issuer.env())
                tool.stdout.wait_count(1, 120)
                issuer.set_token("x" * 20000)
                issuer.faults = [error(403, "AccessDenied")]  # a follower outlasts this
                issuer.s3.inject(lambda r: refusal if r.access_key == "key1" else None, times=None)
                tool.popen.stdin.close()
                expect_equal(tool.wait(120), 0, "exit status")
                expect_equal(issuer.s3.requests[-1].access_key, "key2", "the last key")


@test
def a_command_and_keys_come_before_a_role(folder: str) -> None:
    with role(folder, "web identity") as issuer:
        path = write(folder, "keys", json.dumps(issuer.issue("Token")).encode())
        run("--credentials-command", f"cat {path}", *GET, env=issuer.env())
        run(*GET, env=issuer.env(**store_env(issuer.s3.endpoint)))
        expect_said(run(*GET, env=issuer.env(AWS_ACCESS_KEY_ID="half"), status=1), "needs keys")
        expect_equal(issuer.issued, 1, "keys")


@test
def the_agent_gets_its_token_and_no_proxy_sees_it(folder: str) -> None:
    with role(folder, "pod identity") as issuer:
        env = issuer.env(**issuer.s3.as_proxy(), AWS_MAX_ATTEMPTS="1")
        del env["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"]
        expect_said(run(*GET, env=env, status=3), "(400, Unknown pod)", "check the role")
        run(*GET, env={**env, "AWS_CONTAINER_AUTHORIZATION_TOKEN": issuer.token})


@test
def failures_are_repeated_or_get_cause_and_remedy(folder: str) -> None:
    with role(folder, "web identity") as issuer:
        issuer.faults = [error(400, "IDPCommunicationError"), error(400, "Throttling")]
        run(*GET, env=issuer.env())
        for name, value, *phrases in (
            ("AWS_ROLE_ARN", "", "set AWS_ROLE_ARN"),
            ("AWS_ROLE_SESSION_NAME", "other", "403 AccessDenied, Not authorized", "trust policy"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", folder + "/hunter2", "cannot read", "No such file"),
        ):
            expect_said(run(*GET, env=issuer.env(**{name: value}), status=1), *phrases)
        for answer, phrase in (
            (error(400, "InvalidIdentityToken", issuer.token), "(400 InvalidIdentityToken)"),
            ((200, b"<AccessKeyId>hunter2</AccessKeyId>"), "not answer with the keys"),
            ((200, b" " * 100_000), "not answer with the keys"),
        ):
            issuer.faults = [answer]
            expect_said(run(*GET, env=issuer.env(), status=1), phrase)
    with role(folder, "pod identity") as issuer:
        issuer.faults = [(400, b"not yet")]
        run(*GET, env=issuer.env())
        closed = f"http://127.0.0.1:{free_port()}"
        env = issuer.env(AWS_MAX_ATTEMPTS="1")
        env["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = closed + "/hunter2"
        expect_said(run(*GET, env=env, status=3), f"cannot get the role's keys from {closed}")
        for token in ("", "hunter2\r\nHost: x", "a\0b", "x" * 30000):
            issuer.set_token(token)
            expect_said(run(*GET, env=issuer.env(), status=1), "must be one line")


@test
def a_signal_ends_the_wait_for_keys(folder: str) -> None:
    with role(folder, "ecs") as issuer:
        issuer.faults = [None]
        tool = start(*GET, env=issuer.env())
        wait_until(lambda: not issuer.faults, "the request", 120)
        tool.signal(signal.SIGTERM)
        expect_equal(tool.wait(60), 143, "exit status")
        expect(not issuer.s3.requests, "a request without keys")


if __name__ == "__main__":
    main()
