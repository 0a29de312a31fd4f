#!/usr/bin/env python3
"""The Rust package: its linters, its own tests, and the manual's examples in a new project."""

import pathlib
import shutil
import signal

from harness.package_client import texts
from harness.toolchains import ADAPTERS, cache, examples, git_url, require, run
from harness.weir_test import ROOT, Process, Server, expect_equal, main, test, wait_until

PACKAGE = pathlib.Path(ROOT, "clients", "rust")
README = PACKAGE / "README.md"


def cargo(verb: str, *arguments: str, cwd: pathlib.Path = PACKAGE, **env: str) -> str:
    """Runs cargo with the adapter's profile and target directory."""
    require("rust")
    profile = ("--release", "--config", ADAPTERS / "rust" / "profile.toml")
    env["CARGO_TARGET_DIR"] = str(cache("rust") / "target")
    return run("cargo", verb, *profile, *arguments, cwd=cwd, env=env)


def install(folder: str, node: Server, **programs: str) -> pathlib.Path:
    """Builds the programs with the README's dependencies, and returns their folder."""
    project = pathlib.Path(folder, "project")
    sources = project / "src" / "bin"
    sources.mkdir(parents=True)
    for name, source in programs.items():
        own = source.replace("localhost:3000", f"127.0.0.1:{node.port}")
        (sources / f"{name}.rs").write_text(own)
    # Cargo keeps a build for each URL, so the repository has the same path in each run.
    shutil.rmtree(cache("rust") / "weir", ignore_errors=True)
    needs = examples(README, "toml")[0].replace("file:///path/to/weir", git_url(cache("rust")))
    (project / "Cargo.toml").write_text(f'[package]\nname = "shop"\nedition = "2024"\n{needs}')
    # With the same versions and features, the dependencies are already compiled.
    shutil.copy(PACKAGE / "Cargo.lock", project)
    cargo("build", "--features", "tokio/io-util", cwd=project)
    return cache("rust") / "target" / "release"


def start_secure_node(folder: str) -> Server:
    """Leaves the files ca.pem and weir.token in the folder."""
    key, certificate = f"{folder}/key.pem", f"{folder}/ca.pem"
    run(
        *"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -noenc".split(),
        *"-subj /CN=node -addext basicConstraints=critical,CA:FALSE".split(),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate),
    )
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    token = node.weir("access", "add", "shop", "--produce", "/secrets").lines[0]
    pathlib.Path(folder, "weir.token").write_text(token + "\n")
    return node


@test
def clippy_rustdoc_and_rustfmt_find_nothing(_: str) -> None:
    cargo("clippy", "--locked", "--all-targets", "--", "-D", "warnings")
    features = "--features=tokio/io-util,tokio/rt-multi-thread,tokio/signal"  # as clippy had them
    cargo("doc", "--locked", "--no-deps", features, RUSTDOCFLAGS="-D warnings")
    run("cargo", "fmt", "--check", cwd=PACKAGE)


@test
def the_tests_of_the_crate_pass(folder: str) -> None:
    url = f"http://127.0.0.1:{Server(folder).port}"
    cargo("test", "--locked", "--test", "client", "--", "--include-ignored", WEIR_URL=url)
    cargo("test", "--locked", "--doc")


@test
def the_readme_and_the_consumer_of_flo_run_in_a_new_project(folder: str) -> None:
    node = start_secure_node(folder)
    first, *rest = examples(README, "rust")
    (flo,) = examples(f"{ROOT}/docs/migrating.md", "rust")
    built = install(folder, node, readme=first.replace("Ok(())", "".join(rest) + "Ok(())"), flo=flo)

    readme = Process([str(built / "readme")], cwd=folder)
    readme.stdout.wait_line("sending thank you", 60)
    readme.signal(signal.SIGINT)
    expect_equal(readme.wait(60), 0, readme.stderr.text())
    expect_equal(readme.stdout.lines()[0], "/food/eggs: I made some eggs")
    expect_equal(texts(node, "/accounts/*"), ["100", "20", "-30", "30", "-70"])
    expect_equal(texts(node, "/secrets"), ["encrypted"])

    Process([str(built / "flo")])
    wait_until(lambda: texts(node, "/dishes"), "the response to the stored event", 60)
    node.produce("/food/lunch/salad", "green")
    wait_until(lambda: len(texts(node, "/dishes")) == 2, "the response to the new event", 60)
    parents = [event["parent"] for event in node.events("-n", "/dishes")]
    expect_equal(parents, [event["id"] for event in node.events("-n", "/food/**")], "parents")


main()
