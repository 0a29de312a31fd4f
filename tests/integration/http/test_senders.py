#!/usr/bin/env python3
"""Real senders deliver into a cluster with access on, configured as docs/integrations.md says."""

import contextlib
import glob
import json
import os
import re
import shlex
import shutil
import socket

from harness.cluster import Cluster, secret_env
from harness.http_requests import ask, post
from harness.weir_test import ROOT, SLOWNESS, Process, expect, expect_equal, free_port, main, test
from harness.weir_test import wait_until

UNPACKED = os.path.join(ROOT, "build-senders")
NODE_MODULES = os.path.join(ROOT, "tests/integration/http/senders/node_modules")
NO_PROXY = {"no_proxy": "*", "NO_PROXY": "*"}
AWKWARD = 'a "quoted" 50% \\ of Käse'


def blocks(heading):
    """Returns the code blocks between this heading of the page and the next heading."""
    with open(os.path.join(ROOT, "docs/integrations.md"), encoding="utf-8") as page:
        section = re.search(rf"^#+ {heading}\n(.*?)(?=^## |\Z)", page.read(), re.M | re.S)[1]
    return re.findall(r"^```\w+\n(.*?)^```$", section, re.M | re.S)


def installed(path):
    expect(path and os.path.exists(path), "a sender is missing: run deploy/install-deps --tests")
    return path


class Site:
    """A cluster with access on, and the token that the page makes for one sender."""

    def __init__(self, folder, cluster, name):
        self.folder, self.cluster = folder, cluster
        commands = [*blocks("Integrations")[0].splitlines(), blocks("GitHub")[0]]
        command = next(line for line in commands if f" add {name} " in line)
        self.token = cluster[1].weir(*shlex.split(command)[1:]).stdout.strip()
        reader = cluster[1].weir("access", "add", "reader", "--admin").stdout.strip()
        self.headers = {"Authorization": f"Bearer {reader}"}
        cluster[1].weir("access", "on")
        for node in cluster.running():
            wait_until(lambda node=node: node.status()["access"] == "on", "access is on")
            post(node, "/events/refused", status=401)

    def write(self, name, text):
        """Writes a file with the nodes' addresses and the token filled in, and returns its path."""
        text = re.sub(r"db(\d):3000", lambda m: f"127.0.0.1:{self.cluster[int(m[1])].port}", text)
        path = os.path.join(self.folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text.replace("TOKEN", self.token))
        return path

    def wait_events(self, namespace, is_complete):
        """Waits until the events at the last node are complete, and returns them."""

        def read():
            headers = {**self.headers, "Accept": "application/json"}
            answer = ask(self.cluster[3], "GET", f"/events{namespace}", headers=headers)
            events = answer.json()["events"]
            return is_complete(events) and events

        return wait_until(read, f"the events of {namespace}", 30)


@contextlib.contextmanager
def open_site(folder, name):
    with Cluster(folder, 3, env=secret_env(folder)) as cluster:
        yield Site(folder, cluster, name)


class Alertmanager:
    def __init__(self, site, name, config):
        self.port = free_port()
        self.process = Process(
            [
                installed(shutil.which("prometheus-alertmanager")),
                f"--config.file={site.write(name + '.yml', config)}",
                f"--storage.path={site.folder}/{name}",
                f"--web.listen-address=127.0.0.1:{self.port}",
                "--cluster.listen-address=",  # by default it gossips on every address
            ],
            env=NO_PROXY,
        )
        self.process.stderr.wait_line("Listening on", 30)

    def fire(self, name):
        alerts = [{"labels": {"alertname": name}, "annotations": {"summary": AWKWARD}}]
        post(self, "/api/v2/alerts", json.dumps(alerts), {"Content-Type": "application/json"}, 200)


@test
def alertmanager_delivers_also_after_the_node_was_down(folder):
    with open_site(folder, "alertmanager") as site:
        config = blocks("Alertmanager")[0]
        manager = Alertmanager(site, "password", config)
        manager.fire("first")
        in_url = config.split("        http_config:")[0].replace("//", "//weir:TOKEN@")
        Alertmanager(site, "url", in_url).fire("second")
        site.wait_events("/alerts", lambda events: len(events) == 2)
        site.cluster[1].stop()
        manager.fire("third")
        manager.process.stderr.wait_line("will retry later", 30)
        site.cluster[1].start()
        events = site.wait_events("/alerts", lambda events: len(events) >= 3)
        alerts = [json.loads(event["data"])["alerts"][0] for event in events]
        expect_equal(sorted(a["labels"]["alertname"] for a in alerts), ["first", "second", "third"])
        expect_equal({alert["annotations"]["summary"] for alert in alerts}, {AWKWARD})
        expect_equal(events[0]["attributes"], {"content-type": "application/json"})


def check_log_shipper(site, path, wait_for_failure):
    """Logs to the shipper's socket while all nodes run, with a node down, and with all down."""
    sent = []

    def log(count):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.settimeout(20 * SLOWNESS)
            for _ in range(count):
                sent.append(f"{len(sent)} {AWKWARD}")
                sender.sendto(f"<14>Nov 21 10:00:00 shop: {sent[-1]}".encode(), path)

    def wait_for_all():
        def messages(events):
            records = [json.loads(event["data"]) for event in events]
            return {record["message"].strip() for record in records if record["program"] == "shop"}

        events = site.wait_events("/logs", lambda events: len(messages(events)) >= len(sent))
        expect_equal(messages(events), set(sent), "the set of messages")

    wait_until(lambda: os.path.exists(path), "the shipper's socket", 30)
    log(1500)
    wait_for_all()
    site.cluster[1].stop()
    log(10)
    wait_for_all()
    site.cluster[2].stop()
    site.cluster[3].stop()
    log(10)
    wait_for_failure()
    site.cluster.start()
    wait_for_all()


@test
def syslog_ng_delivers_every_message_while_nodes_stop(folder):
    program = installed(f"{UNPACKED}/usr/sbin/syslog-ng")
    libraries = f"{UNPACKED}/usr/lib/syslog-ng"
    modules = os.path.dirname(glob.glob(f"{libraries}/*/libhttp.so")[0])
    with open_site(folder, "logs") as site:
        head = (
            f"@version: {os.path.basename(modules)}\n"
            "options { use-dns(no); dns-cache(no); };\n"
            f'source s_src {{ unix-dgram("{folder}/log"); }};\n'
        )
        options = [
            *("--foreground", "--stderr", "--no-caps", f"--module-path={modules}"),
            f"--cfgfile={site.write('syslog-ng.conf', head + blocks('syslog-ng')[0])}",
            *(f"--{name}={folder}/{name}" for name in ("persist-file", "pidfile", "control")),
        ]
        shipper = Process([program, *options], env={**NO_PROXY, "LD_LIBRARY_PATH": libraries})
        failure = f"error sending HTTP request.*:{site.cluster[3].port}/"
        check_log_shipper(site, f"{folder}/log", lambda: shipper.stderr.wait_line(failure, 30))


@test
def rsyslog_delivers_every_message_while_nodes_stop(folder):
    program = installed(f"{UNPACKED}/usr/sbin/rsyslogd")
    modules = glob.glob(f"{UNPACKED}/usr/lib/*/rsyslog")[0]
    with open_site(folder, "logs") as site:
        config, script = blocks("rsyslog")
        # rsyslog hides the script's errors, so the script writes them to a file.
        errors = site.write("errors", "")
        script = script.replace("\n", f"\nexec 2>>{errors}\n", 1)
        script_path = site.write("rsyslog-to-weir", script)
        os.chmod(script_path, 0o700)
        head = (
            f'global(workDirectory="{folder}" localHostname="test" net.enableDNS="off")\n'
            'module(load="imuxsock" SysSock.Use="off")\n'
            f'input(type="imuxsock" Socket="{folder}/log")\n'
        )
        config = head + config.replace("/usr/local/bin/rsyslog-to-weir", script_path)
        Process([program, "-n", "-iNONE", "-M", modules, "-f", site.write("rsyslog.conf", config)])

        def has_failed():
            with open(errors, encoding="utf-8") as file:
                return f"port {site.cluster[3].port}" in file.read()

        check_log_shipper(site, f"{folder}/log", lambda: wait_until(has_failed, "a failure", 30))


OTHER_MODES = """
await send(HTTP.structured(event));
const batch = { "content-type": "application/cloudevents-batch+json" };
await send({ headers: batch, body: JSON.stringify([event, event]) });
const bytes = new CloudEvent({
  type: "picture", source: "/shop", subject: '5" disk',
  datacontenttype: "image/png", data: new Uint8Array([255, 0, 10]),
});
await send(HTTP.binary(bytes));
await send(HTTP.structured(bytes));
"""


@test
def the_cloudevents_sdk_stores_the_same_events_in_every_mode(folder):
    os.symlink(installed(NODE_MODULES), os.path.join(folder, "node_modules"))
    with open_site(folder, "shop") as site:
        sender = Process(["node", site.write("send.mjs", blocks("CloudEvents")[0] + OTHER_MODES)])
        expect_equal(sender.wait(60), 0, "the sender's exit status")
        events = site.wait_events("/orders", lambda events: len(events) == 6)
    for event in events:  # in binary mode, the SDK adds a charset to the default type
        event["attributes"]["content-type"] = event["attributes"]["content-type"].split(";")[0]
    for order in events[:4]:
        expect_equal(order["attributes"], events[0]["attributes"])
        expect_equal(order["data"], '{"total":12}')
    for picture in events[4:]:
        expect_equal(picture["attributes"], events[4]["attributes"])
        expect_equal(picture["data_base64"], "/wAK")
    expect_equal([events[n]["attributes"]["ce-subject"] for n in (0, 4)], ["50% off", '5" disk'])


@test
def the_url_for_github_keeps_headers_and_needs_no_majority(folder):
    with open_site(folder, "github") as site:
        target = blocks("GitHub")[1].strip().removeprefix("https://weir.example")
        kept = {
            "x-github-event": "push",
            "x-github-delivery": "d-1",
            "x-hub-signature-256": "sha256=00",
        }
        site.cluster[1].stop()
        site.cluster[2].stop()
        post(site.cluster[3], target.replace("TOKEN", site.token), "{ }", kept, 201)
        (event,) = site.wait_events("/hooks/github", bool)
        expect(kept.items() <= event["attributes"].items(), "headers are missing", event)
        expect_equal(event["data"], "{ }")


if __name__ == "__main__":
    main()
