#!/usr/bin/env python3
"""schemathesis makes requests from docs/openapi.yaml, and holds a node's answers against it."""

import hashlib
import json
import pathlib

from harness import toolchains
from harness.http_requests import ask
from harness.weir_test import ROOT, Server, main, slow_test

SETTINGS = pathlib.Path(__file__).resolve().with_name("openapi_conformance")
PYTHON = "/usr/bin/python3"  # Debian's, which has the module venv


def install_schemathesis() -> pathlib.Path:
    requirements = SETTINGS / "requirements.txt"
    venv = toolchains.cache("schemathesis")
    stamp = venv / hashlib.sha256(bytes(venv) + requirements.read_bytes()).hexdigest()
    with toolchains.lock("schemathesis"):
        if not stamp.exists():
            toolchains.run(PYTHON, "-m", "venv", "--clear", venv)
            toolchains.run(venv / "bin/pip", "install", "--no-deps", "-r", requirements)
            stamp.touch()
    return venv / "bin/schemathesis"


def fill(server: Server, token: str) -> dict[str, str]:
    """Gives each list a row, and returns the values that only a node can make."""
    admin = {"Authorization": f"Bearer {token}"}
    attributes = "attr=k=v&attr=k=%FF"
    stored = ask(server, "POST", f"/events/food/eggs?{attributes}", b"\xff", status=201).json()
    ask(server, "PUT", f"/subscriptions/mail?namespace=/food/eggs&{attributes}", status=201)
    (job,) = ask(server, "POST", "/subscriptions/mail/next?wait=20s").json()["events"]
    server.weir("access", "add", "mail", "--produce", "/a")
    server.weir("retention", "set", "/logs/**", "--age", "1d", "--yes")
    ask(server, "PUT", "/subscriptions/link.a", status=201)
    (removed,) = server.produce("/removed", "x")
    removal = ask(server, "DELETE", f"/event/{removed}", headers=admin).json()["removal"]
    return {**stored, "lease": job["lease"], "removal": removal}


@slow_test
def generated_requests_get_the_described_answers(folder: str) -> None:
    program = install_schemathesis()
    server = Server(folder)
    token = server.weir("access", "add", "conformance-test", "--admin").lines[0]
    env = {
        "SCHEMATHESIS_HOOKS": str(SETTINGS / "hooks.py"),
        "TESTED_NODE": json.dumps(fill(server, token)),
        "PYTHONHASHSEED": "0",
        "no_proxy": "*",
    }
    command = (
        *(program, "--config-file", SETTINGS / "schemathesis.toml"),
        *("run", f"{ROOT}/docs/openapi.yaml", "--url", f"http://127.0.0.1:{server.port}"),
        *("--header", f"Authorization: Bearer {token}"),
        *("--header", "Accept: application/json"),  # it cannot check lines of JSON
    )
    for selection in ("--exclude-method", "--include-method"):  # the others need the rows
        toolchains.run(*command, selection, "DELETE", cwd=folder, env=env)
    server.stop()


if __name__ == "__main__":
    main()
