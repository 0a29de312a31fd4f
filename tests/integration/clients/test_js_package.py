#!/usr/bin/env python3
"""The JavaScript package installs, and its README runs: in Node.js, and in a browser. Deno too."""

import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable

from harness.alerts import expect_alerts_later, watched_node
from harness.balancer import LOST_ANSWER, LOST_SUCCESS, PASS, THROTTLED, Attempt, Balancer, Fate
from harness.browser import Browser
from harness.cluster import Cluster
from harness.certificates import Authority
from harness.conda import conda_install
from harness.weir_test import CLI, ROOT, Process, Server, Skip
from harness.weir_test import expect, expect_equal, free_port, main, slow_test, test

PACKAGE = os.path.join(ROOT, "clients", "js")
CHECKS = os.path.join(ROOT, "tests", "integration", "clients", "js_package_checks.mjs")
NEW_TSC = f"{ROOT}/tests/integration/clients/typescript/node_modules/typescript/bin/tsc"
DENO_PRODUCER = """
import {{ Weir }} from "{package}/src/index.js";
const weir = new Weir("http://127.0.0.1:{port}");
for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {{
  await weir.produce("/a", text);
  console.log("stored", text);
}}
"""

Produce = Callable[[str], object]


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as file:
        return file.read()


def write(folder, name, text):
    with open(os.path.join(folder, name), "w", encoding="utf-8") as file:
        file.write(text)


def run(folder, *command):
    """Returns the lines that the command prints. npm gets no registry, and a cache of its own."""
    env = {"npm_config_offline": "true", "npm_config_cache": os.path.join(folder, ".npm")}
    process = Process(command, cwd=folder, env=env)
    expect_equal(process.wait(60), 0, f"exit of {command[0]}: {process.stdout.text()}")
    return process.stdout.lines()


def readme_blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```$", read(PACKAGE, "README.md"), re.M | re.S)


def readme_program(server):
    """Returns the examples as one program, and the lines that its comments say it prints.

    The first of its two nodes is down.
    """
    program = "".join(readme_blocks("js"))
    token = server.weir("access", "add", "backend", "--admin").lines[0]
    program = program.replace("ADMIN_TOKEN", token)
    ports = {"3000": free_port(), "3001": server.port}
    program, count = re.subn(r"(?<=127\.0\.0\.1:)300[01]\b", lambda m: str(ports[m[0]]), program)
    expect_equal(program.count("http://"), count, "the nodes that the README names")
    comments = re.findall(r"console\.log\(.*; // (.*)", program)
    return program, [line for comment in comments for line in comment.split(" // ")]


def install_and_run_readme(folder, command):
    """Installs from a repository that holds the package as the checkout does."""
    repository, project = os.path.join(folder, "weir"), os.path.join(folder, "project")
    shutil.copytree(PACKAGE, os.path.join(repository, "clients", "js"))
    for name in ("package.json", "meson.build"):
        shutil.copy(os.path.join(ROOT, name), repository)
    git = "git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false"
    run(repository, "sh", "-c", f"git init -q && git add . && {git} commit -qm test")
    os.mkdir(project)
    write(project, "package.json", '{"type": "module"}')
    run(project, "sh", "-c", command.replace("/path/to/weir", repository))
    shutil.rmtree(repository)
    installed = os.listdir(os.path.join(project, "node_modules", "weir-client"))
    expect("meson.build" not in installed, "the server's sources were installed", installed)
    node = watched_node(folder)
    program, expected = readme_program(node)
    write(project, "readme.js", program)
    expect_equal(run(project, "node", "readme.js"), expected, "output of the README")
    expect_alerts_later(node)
    write(project, "readme.ts", program)
    run(project, "tsc", *"--strict --noEmit --target es2022 --module node16 readme.ts".split())


@test
def the_readme_runs_and_has_types_after_installing_from_git(folder):
    install_and_run_readme(folder, readme_blocks("sh")[0].splitlines()[0])


@test
def the_readme_runs_and_has_types_after_installing_from_a_file(folder):
    install_and_run_readme(folder, readme_blocks("sh")[0].splitlines()[1])


@test
def both_manifests_have_the_version_of_weir(_):
    version = re.search(r"^  version: '(.*)'", read(ROOT, "meson.build"), re.M)[1]
    for folder in (ROOT, PACKAGE):
        expect_equal(json.loads(read(folder, "package.json"))["version"], version, folder)


WITH_COMMAND_LINE = """
const [module, url, name] = process.argv.slice(1);
const weir = new (await import(module)).Weir(url);
for await (const piece of weir.getBlob(name)) console.log(new TextDecoder().decode(piece));
console.log((await weir.request("/upper", "hello", { timeout: 30000 })).text);
console.log(await weir.putBlob("from JavaScript", { type: "text/plain" }));
"""


@test
def blobs_and_replies_are_shared_with_the_command_line(folder):
    server = Server(folder)
    write(folder, "blob", "from the shell")
    name = server.weir("blob", "put", os.path.join(folder, "blob")).lines[0]
    server.weir_start(*"exec --subscription upper -n /upper --reply -- tr a-z A-Z".split())
    arguments = (os.path.join(PACKAGE, "src", "index.js"), f"http://127.0.0.1:{server.port}", name)
    *texts, name = run(folder, "node", "--input-type=module", "-e", WITH_COMMAND_LINE, *arguments)
    texts.append(server.weir("blob", "get", name).stdout)
    expect_equal(texts, ["from the shell", "HELLO", "from JavaScript"], "blobs and reply")


WITH_UNTRUSTED_CERTIFICATE = """
const [module, url] = process.argv.slice(1);
const weir = new (await import(module)).Weir([url, url + "/"], { timeout: 600000 });
const calls = [
  () => weir.produce("/a", "x"),
  () => weir.produce("/a", "x", { key: true }),
  () => weir.consume("/a", { follow: true }).toArray(),
];
for (const call of calls) await call().catch((error) => console.log(String(error)));
"""


@test
def an_untrusted_certificate_is_an_error_at_once(folder):
    certificate, key = Authority(os.path.join(folder, "authority")).sign("node", "IP:127.0.0.1")
    server = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    arguments = (os.path.join(PACKAGE, "src", "index.js"), f"https://127.0.0.1:{server.port}")
    said = run(folder, "node", "--input-type=module", "-e", WITH_UNTRUSTED_CERTIFICATE, *arguments)
    wanted = "Unavailable: .*certificate.*NODE_EXTRA_CA_CERTS"
    expect_equal([bool(re.match(wanted, line)) for line in said], [True] * 3, f"errors {said}")


WITH_BROWSER_FUNCTIONS = """
import { Weir } from "./package/index.js";

const weir = new Weir("");
const { data } = await weir.get("");
new Blob([data]);
await crypto.subtle.digest("SHA-256", data);
await weir.produce("/a", await weir.putBlob(data));
for await (const piece of weir.getBlob("")) new Response(piece);
"""


@test
def a_new_typescript_lets_browser_functions_take_the_bytes(folder):
    if not os.path.exists(NEW_TSC):
        raise Skip("TypeScript is missing: run deploy/install-deps --tests")
    shutil.copytree(PACKAGE, os.path.join(folder, "package"))
    write(folder, "a.mts", WITH_BROWSER_FUNCTIONS)
    run(folder, "node", NEW_TSC, *"--strict --noEmit --target es2022 --module node16 a.mts".split())


def add_check(name):
    def check(folder):
        server = Server(folder)
        node = (f"http://127.0.0.1:{server.port}", CLI, os.path.join(server.data, "socket"))
        expect_equal(run(folder, "node", CHECKS, name, *node), ["passed"], "output")

    check.__name__ = name
    test(check)


for check_name in re.findall(r"^  async (\w+)\(\) \{$", read(CHECKS), re.M):
    add_check(check_name)


# Browsers have their own code for SHA-256 and base64. The lengths are around the hash's padding.
BLOB_LENGTHS = [0, 55, 56, 63, 64, 65, 1_200_000]
BLOBS_IN_BROWSER = f"""
for (const length of {BLOB_LENGTHS}) {{
  const bytes = new Uint8Array(length).map((_, i) => i % 251);
  await weir.produce("/bytes", bytes.subarray(0, 20000));
  const name = await weir.putBlob(bytes);
  for await (const piece of weir.getBlob(await weir.putBlob(new Blob([bytes]))));
  console.log(name, (await weir.last("/bytes")).data.every((byte, i) => byte === bytes[i]));
}}
"""


def serve_package(folder, port):
    """Returns the folder of the site."""
    site = shutil.copytree(PACKAGE, os.path.join(folder, "site"))
    write(site, "index.html", "<!doctype html><h1>ready</h1>")
    web = [sys.executable, "-u", "-m", "http.server", "--bind", "127.0.0.1", str(port)]
    Process(web, cwd=site).stdout.wait_line("Serving")
    return site


@slow_test
def the_readme_runs_in_a_browser(folder):
    if not shutil.which("chromium"):
        raise Skip("chromium is not installed")
    port = free_port()
    origin = f"http://127.0.0.1:{port}"
    program, expected = readme_program(Server(folder, env={"WEIR_HTTP_ORIGINS": origin}))
    for length in BLOB_LENGTHS:
        digest = hashlib.sha256(bytes(i % 251 for i in range(length))).hexdigest()
        expected.append(f"sha256-{digest} true")
    site = serve_package(folder, port)
    write(site, "a.js", program.replace('"weir-client"', '"./src/index.js"') + BLOBS_IN_BROWSER)
    with Browser(folder) as browser:
        browser.open(origin)
        browser.wait_for("h1", "ready")
        printed = browser.evaluate("""{
            const lines = [];
            console.log = (...words) => lines.push(words.join(" "));
            import("/a.js").then(() => lines);
        }""")
        expect_equal((printed, browser.errors), (expected, []), "output and errors")


@slow_test
def a_produce_that_a_browser_resends_to_another_node_is_stored_once(folder):
    def produce(text):
        return browser.evaluate(f"""import("/src/index.js")
            .then(({{ Weir }}) => new Weir("http://127.0.0.1:{line.port}").produce("/a", "{text}"))
            .then((produced) => Boolean(produced.repeated))""")

    port = free_port()
    origin = f"http://127.0.0.1:{port}"
    serve_package(folder, port)
    with (
        Cluster(folder, 2, env={"WEIR_HTTP_ORIGINS": origin}) as cluster,
        Balancer(cluster[1]) as line,
        Browser(folder) as browser,
    ):
        cluster.wait_equal()
        browser.open(origin)
        browser.wait_for("h1", "ready")
        line.node_for = lambda request: cluster[2 if request.is_produce else 1]
        expect_equal(produce("healthy"), False, "repeated")
        expect_equal([each.status for each in line.attempts if each.status != 421], [201])

        line.plan(LOST_ANSWER)
        line.node_for = lambda request: cluster[2 if line.attempts[1:] else 1]
        expect_equal(produce("resent"), True, "repeated")
        expect_equal([each.status for each in line.attempts[:2]], [201, 421], "statuses")
        expect_equal(line.attempts[1].tag, line.attempts[0].tag, "the tag of Chromium's copy")
        stored = [event["data"] for event in cluster[2].events("-n", "/a")]
        expect_equal(stored, ["healthy", "resent"], "events")


def expect_resent_produces_stored_once(cluster: Cluster, line: Balancer, produce: Produce) -> None:
    """The line's nodes take turns. `produce` uses one client, and waits for the result."""
    texts = [str(number) for number in range(6)]
    for text in texts:  # after these, the client knows that it is behind a balancer
        produce(text)
    for copy in PASS, THROTTLED, PASS, THROTTLED:
        line.plan()
        line.fate = functools.partial(fate_of, line, copy)
        texts.append(f"lost {len(texts)}")
        produce(texts[-1])
        tags = [attempt.tag for attempt in line.attempts]
        expect(len(set(tags)) < len(tags), "the runtime has not sent a copy", tags)
    cluster.wait_equal()
    expect_equal([event["data"] for event in cluster[1].events("-n", "/a")], texts, "events")


def fate_of(line: Balancer, copy: Fate, _: Attempt) -> Fate:
    """Loses the answer of the attempt that is stored. The next one has the fate `copy`."""
    stored = [i for i, attempt in enumerate(line.attempts) if attempt.status == 201]
    if not stored:
        return LOST_SUCCESS
    return copy if stored[0] == len(line.attempts) - 2 else PASS


@slow_test
def behind_a_balancer_a_browser_stores_each_produce_once(folder: str) -> None:
    port = free_port()
    origin = f"http://127.0.0.1:{port}"
    serve_package(folder, port)
    with (
        Cluster(folder, 3, env={"WEIR_HTTP_ORIGINS": origin}) as cluster,
        Balancer(*cluster.nodes.values()) as line,
        Browser(folder) as browser,
    ):
        cluster.wait_equal()
        browser.open(origin)
        browser.wait_for("h1", "ready")
        browser.evaluate(f"""import("/src/index.js").then(({{ Weir }}) => {{
            window.weir = new Weir("http://127.0.0.1:{line.port}");
        }})""")
        expect_resent_produces_stored_once(
            cluster, line, lambda text: browser.evaluate(f'weir.produce("/a", "{text}")')
        )


@slow_test
def behind_a_balancer_deno_stores_each_produce_once(folder: str) -> None:
    prefix = os.path.join(ROOT, "build-conda", "deno")
    if not os.path.exists(f"{prefix}/bin/deno"):
        conda_install(prefix, "deno")
    with Cluster(folder, 3) as cluster, Balancer(*cluster.nodes.values()) as line:
        cluster.wait_equal()
        write(folder, "a.mjs", DENO_PRODUCER.format(package=PACKAGE, port=line.port))
        command = [f"{prefix}/bin/deno", "run", "--allow-net=127.0.0.1", f"{folder}/a.mjs"]
        env = {"DENO_DIR": f"{folder}/deno", "DENO_NO_UPDATE_CHECK": "1"}
        deno = Process(command, env=env, cwd=folder, stdin=subprocess.PIPE)

        def produce(text: str) -> None:
            deno.popen.stdin.write(text.encode())
            deno.stdout.wait_line(f"stored {text}", 45)

        expect_resent_produces_stored_once(cluster, line, produce)


if __name__ == "__main__":
    main()
