"""A node and signing keys, for the tests of `weir run`."""

import base64
import hashlib
import json
import pathlib
import subprocess

from harness.weir_test import Process, Result, Server, expect_equal, wait_until

FUTURE = 1 << 50  # a version above those that `add` takes from the clock


def openssl(*arguments: object) -> bytes:
    return subprocess.run(["openssl", *map(str, arguments)], check=True, capture_output=True).stdout


class Site:
    """A node, the keys `me` and `other`, and a home directory for `serve` and its programs."""

    def __init__(self, folder: str) -> None:
        self.home = pathlib.Path(folder).resolve()
        self.state = self.home / ".local/state/weir/run"
        self.server = Server(folder)
        for name in ("me", "other"):
            key = self.home / f"{name}.pem"
            openssl("genpkey", "-algorithm", "ed25519", "-out", key)
            openssl("pkey", "-in", key, "-pubout", "-out", key.with_suffix(".pub"))

    def path(self, name: str) -> str:
        return str(self.home / name)

    def lines(self, name: str) -> list[str]:
        path = self.home / name
        return path.read_text().splitlines() if path.exists() else []

    def add(
        self, name: str, script: str, *options: str, key: str = "me", status: int = 0
    ) -> Result:
        (self.home / "script").write_text("#!/bin/sh\n" + script)
        if (
            any(option.split("=")[0] == "--on" for option in options)
            and "--fallback" not in options
        ):
            options += ("--fallback", "failure")
        arguments = (name, self.path("script"), "--sign-key", self.path(f"{key}.pem"), *options)
        return self.server.weir("run", "add", *arguments, status=status)

    def remove(self, name: str, key: str = "me") -> Result:
        return self.server.weir("run", "remove", name, "--sign-key", self.path(f"{key}.pem"))

    def serve(self, *arguments: str, trust: str = "me.pub") -> Process:
        env = {"HOME": str(self.home), "XDG_STATE_HOME": ""}
        options = ("--as-root", "--trust", self.path(trust))
        return self.server.weir_start("run", "serve", *options, *arguments, env=env)

    def versions(self, name: str) -> list[dict]:
        return self.server.events("-n", f"/programs/{name}")

    def store(self, name: str, event: dict) -> str:
        """Produces a copy of the event as a version of this program, and returns its id."""
        line = {key: event[key] for key in ("data", "attributes") if key in event}
        arguments = ("produce", "-n", f"/programs/{name}", "--json", "-")
        return self.server.weir(*arguments, stdin=json.dumps(line) + "\n").lines[0]

    def signed(
        self,
        script: str,
        name: str = "job",
        version: int = FUTURE,
        key: str = "me",
        cluster: str | None = None,
        more: str = "",
    ) -> dict:
        """Makes a version without weir, in the format that the manual describes."""
        data = "#!/bin/sh\n" + script
        cluster = cluster or self.server.status()["cluster"]["uuid"]
        manifest = (
            f"weir program 1\ncluster {cluster}\nname {name}\n"
            f"version {version}\nsha256 {hashlib.sha256(data.encode()).hexdigest()}\n{more}"
        )
        (self.home / "manifest").write_text(manifest)
        inputs = ("-inkey", self.path(f"{key}.pem"), "-in", self.path("manifest"))
        signature = base64.b64encode(openssl("pkeyutl", "-sign", "-rawin", *inputs)).decode()
        return {"data": data, "attributes": {"manifest": manifest, "signature": signature}}

    def wait_ran(self, *words: str) -> None:
        wait_until(lambda: len(self.lines("ran")) >= len(words), f"runs of {words}")
        expect_equal(self.lines("ran"), list(words), "the versions that ran")

    def wait_data(self, namespace: str, count: int) -> list[str]:
        arguments = ("consume", "-n", namespace, "--tail", "--limit", str(count), "--output", "raw")
        return self.server.weir(*arguments).lines

    def states(self, name: str, count: int) -> list[dict]:
        return [json.loads(line) for line in self.wait_data(f"/programs/{name}/state", count)]
