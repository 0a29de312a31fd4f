"""mosquitto's commands as a device, for the programs of a release."""

from collections.abc import Callable

from debian_packages import call
from harness.logins import AUDIENCE, Provider
from harness.weir_test import expect_equal

ADMIN_TOKEN = "weir_" + "A" * 43


def mosquitto(action: str, port: int, *arguments: str, host: str = "127.0.0.1") -> str:
    return call(f"mosquitto_{action}", "-h", host, "-p", str(port), "-q", "1", *arguments)


def check_login(weir: Callable[..., str], port: int, provider: Provider, *trust: str) -> None:
    """The node fetches the provider's keys, which needs libcurl, and a device logs in by a JWT.

    `weir` runs a command as an administrator, and returns its output.
    """
    weir("access", "trust", "company", "--issuer", provider.issuer, "--audience", AUDIENCE, *trust)
    weir("access", "add", "devices", "--from", "company", "--anyone", "--produce", "/in/{name}")
    mosquitto("pub", port, "-u", "s7", "-P", provider.token("s7"), "-t", "in/s7", "-m", "warm")
    expect_equal(weir("consume", "-n", "/in/s7", "--output", "raw"), "warm\n", "the message")
