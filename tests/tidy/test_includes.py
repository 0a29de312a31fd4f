#!/usr/bin/env python3
"""Folders are layers (docs/internals/architecture.md): no arrow is ever reversed."""

import os
import re

import tidy

BASE = ["proto/base/"]
MODEL = BASE + ["proto/model/"]
PROTO = MODEL + ["proto/wire/"]
TEXT = ["proto/text/"]
OS = ["proto/os/"]
LOGIN = ["proto/login/"]
CURL_NEEDS = ["proto/os/library.h", "proto/tls/authorities.h"]


def model(*names: str) -> list[str]:
    return [f"proto/model/{name}.h" for name in names]


PROGRAM = BASE + TEXT + ["client/weir.h", "client/weir_json.h"]  # as any user of libweir
PROGRAM += model("requests/error_text")  # rewords the errors of nodes
PROGRAM += model("reading/opaque_cursor", "reading/position_resume")  # cursors name their cluster
# Code that two commands need goes to common/ or follow/, unless one is built on the other.
COMMAND = PROGRAM + OS + ["client-cli/common/"]
COPYING_COMMAND = COMMAND + model("removal/ttl")  # a copy gets the time to live that is left
FOLLOWER = COMMAND + ["client-cli/follow/"]
PART_OF_LOG = MODEL + [
    "storage/change_copies.h",
    "storage/disk/disk.h",
    "storage/identity.h",
    "storage/index/rows.h",
    "storage/key_tally.h",
    "storage/keys.h",
    "storage/numbered_names.h",
    "storage/store.h",
    "storage/store_state.h",
    "storage/waiting.h",
]


def removal(*names: str) -> list[str]:
    return [f"storage/removal/{name}.h" for name in names]


def session(*names: str) -> list[str]:
    return [f"server/session/{name}.h" for name in names]


PART_OF_SESSION = MODEL + session("node", "service", "service_state", "session")

# folder -> what its files may include besides their own folder: folders (with a slash) or files.
TABLE = {
    "proto/base": [],
    "proto/model": BASE,
    "proto/wire": MODEL,
    "proto/text": MODEL,
    "proto/login": MODEL + TEXT,
    "proto/tls": BASE,
    "proto/os": ["proto/base/err.h"],
    "proto/yaml": BASE,
    "storage": MODEL
    + ["storage/causal/view.h", "storage/causal/delivery_map.h"]
    + ["storage/disk/", "storage/index/index.h", "storage/commit/lifetime.h"]
    + ["storage/indexer/indexer.h", "storage/read/readers.h", "storage/read/steps.h"]
    + removal("gone", "gone_view", "sweep", "sweep_state", "ttl_list"),
    "storage/causal": MODEL,
    "storage/commit": PART_OF_LOG
    + ["storage/indexer/indexer.h", "storage/causal/holdback.h", "storage/causal/relayed_events.h"]
    + removal("gone", "gone_records", "hidden", "sweep", "sweep_state", "timer_lists", "ttl_list"),
    "storage/indexer": PART_OF_LOG
    + ["storage/index/attribute_index.h"]
    + ["storage/read/readers.h", "storage/read/remaining.h"]  # a doubled key's event may be gone
    + removal("gone"),
    "storage/read": PART_OF_LOG
    + ["storage/indexer/indexer.h", "storage/read.h"]
    + ["storage/index/calendar.h", "storage/row_lookup.h", "storage/timers_query.h"]
    + removal("expired", "gone", "gone_notice", "gone_records", "hidden", "pattern_skip")
    + removal("removed_names", "ttl_list"),
    "storage/removal": PART_OF_LOG
    + ["storage/index/calendar.h"]  # the names under which the index has timers
    + ["storage/mqtt_use.h"]
    + ["storage/indexer/indexer.h", "storage/read/index_choice.h", "storage/read/passage.h"],
    "storage/disk": BASE,
    "storage/index": MODEL
    + ["storage/disk/disk.h", "storage/store.h", "storage/row_lookup.h"]
    + ["storage/numbered_names.h", "storage/timer_key.h"],
    "replication": MODEL,
    "server/config": BASE + ["proto/yaml/"],
    "server/log": BASE + OS + ["server/session/node_env.h"],  # it implements the seam's log
    "server/durable/core": MODEL,
    "server/delivery": MODEL + ["storage/store.h"],
    "server/session": MODEL
    + ["storage/store.h", "storage/identity.h", "storage/mqtt_use.h", "server/delivery/"]
    + session("access/access", "access/audit", "access/client_list", "access/derived_access")
    + session("access/client_login", "access/token_log", "access/token_table", "access/token_usage")
    + session("produce/missing_causes", "produce/numbered", "produce/numbered_request")
    + session("produce/produce", "produce/produce_pace", "produce/produce_queue")
    + session("produce/inquiry", "produce/local_key", "produce/replica_wait")
    + session("produce/refusals", "produce/transient", "query/number_lookup", "query/query")
    + session("subscription/kept", "subscription/subscription"),
    "server/session/access": PART_OF_SESSION
    + LOGIN
    + session("call", "timer")
    + session("metrics")  # the audit log names protocols as the metrics do
    + ["proto/text/calendar.h"],  # times in the log
    "server/session/produce": PART_OF_SESSION
    + ["storage/store.h", "storage/causal/relayed_events.h"]
    + ["storage/numbered_names.h"]  # a produce asks it without a read
    + ["storage/row_lookup.h"]  # for local keys
    + session("access/audit")  # only the verdict says what a trim has removed
    + session("access/access", "letter", "timer", "waiter"),
    "server/session/query": PART_OF_SESSION
    + ["storage/store.h", "storage/row_lookup.h", "storage/timers_query.h"]
    + session("access/access", "block_run", "stripping", "waiter"),
    "server/session/subscription": PART_OF_SESSION
    + ["storage/store.h", "server/delivery/"]
    + session("access/access", "block_run", "readiness", "reported_end", "start_read")
    + session("stripping", "subscription_limit", "waiter")
    + session("query/number_lookup", "query/page_read", "query/read_age"),
    "server/durable": MODEL
    + ["storage/store.h", "server/durable/core/group.h", "server/session/"]
    + ["proto/text/json_members.h", "proto/text/parse.h"]  # the positions of incoming links
    + ["replication/replica.h", "replication/fitness.h"],  # for the links that the cluster passes
    "server/numbered": MODEL
    + ["storage/store.h", "storage/row_lookup.h", "storage/timer_key.h", "storage/timers_query.h"]
    + ["replication/backlog_watch.h", "replication/series_status.h", "server/session/"],
    "server/retention": MODEL
    + ["storage/store.h", "storage/removal/expired.h", "replication/replica.h", "server/session/"]
    + ["replication/fitness.h"]  # a node with a forked branch removes nothing
    + ["replication/spread.h"]
    + ["server/durable/progress.h"]  # policies ask what the subscriptions have finished
    + ["storage/timers_query.h"]  # a removal counts the timers that it takes
    + ["storage/mqtt_use.h"]
    + ["storage/row_lookup.h"],  # a removal asks whether a namespace exists
    "server/cluster": MODEL
    + LOGIN
    + [
        "proto/text/calendar.h",
        "storage/store.h",
        "storage/timers_query.h",
        "storage/identity.h",
        "storage/mqtt_use.h",
        "storage/causal/recorded_causes.h",
        "replication/backlog_watch.h",
        "replication/fitness.h",
        "replication/replica.h",
        "replication/series_status.h",
        "replication/spread.h",
        "replication/ticks.h",
        "server/durable/core/group.h",
        "server/durable/",
        "server/numbered/",
        "server/retention/retention.h",
        "server/session/",
    ],
    "server/frontend": PROTO
    + TEXT
    + [
        "server/cluster/peer.h",
        "server/session/access/absent_login.h",
        "server/session/access/access.h",
        "server/session/access/audit.h",
        "server/session/access/client_list.h",
        "server/session/access/token_table.h",
        "server/session/guarded_clock.h",
        "server/session/member_clocks.h",
        "server/session/metrics.h",
        "server/session/node_facts.h",
        "server/session/record_age.h",
        "server/session/resident.h",
        "server/session/timer.h",
        "server/session/produce/transient.h",
        "server/session/produce/produce_room.h",
        "server/session/query/read_age.h",
        "server/session/query/read_ahead.h",
        "server/session/query/read_guard.h",
        "server/session/readiness.h",
        "server/session/reply_guard.h",
        "server/session/produce/refusals.h",
        "server/session/service.h",
        "server/session/subscription/kept.h",
        "server/session/access/token_expiry.h",
        "server/session/access/token_limit.h",
        "server/session/access/token_log.h",
        "server/session/access/token_place.h",
        "server/turn.h",
    ],
    "server/net": BASE
    + OS
    + [
        "proto/tls/",
        "server/cluster/peer.h",
        "server/frontend/frontend.h",
        "server/session/node_env.h",
        "server/session/service.h",
        "server/turn.h",
    ],
    "server/embed": BASE
    + OS
    + ["server/config/", "server/log/"]
    + ["server/process.h", "server/server.h", "server/supervisor.h"],
    "server": PROTO + TEXT + OS + LOGIN + ["storage/", "replication/", "server/"] + CURL_NEEDS,
    "client": PROTO + ["client/core/"],
    "client/core": PROTO + ["client/weir.h", "client/weir/"],
    "client/blocking": PROTO + ["proto/tls/", "client/"],
    "client-cli": PROGRAM + ["client-cli/"],
    "client-cli/admin": COMMAND
    + model("reading/glob")  # which policies overlap
    + model("cluster/alarm")  # the alarms that fail a verify
    + model("cluster/format")  # the formats for which the status suggests an upgrade
    + model("access/access_rows")  # logins are listed as HTTP lists them
    # Signing needs no client.
    + model("access/derived_token", "access/rights_text", "access/token"),
    "client-cli/common": PROGRAM
    + ["proto/os/service_manager.h"]
    + CURL_NEEDS
    + ["proto/os/systemd_copy.h"]  # a refused token may need a restart
    + model("numbered/number_range")  # notices name numbers
    + model("removal/gone_doubt", "removal/gone_notice")  # and causes, as a node does
    + model("removal/removal", "subscriptions/position")  # an export records erasures
    + model("reading/glob", "events/namespace")  # of its own namespaces
    + model("numbered/numbered")  # the cursor of a barrier
    + model("reading/attribute_match")  # --attr and --attr-any
    + model("reading/resume_cursor", "events/version_vector"),  # positions are checked
    "client-cli/follow": COMMAND
    + model("subscriptions/retry_backoff")  # the pauses between attempts
    + model("access/token")  # a token file is checked before the first attempt
    + model("reading/glob")  # a bookmark has its follower's rule for dots
    + model("reading/resume_cursor", "events/version_vector"),  # bookmarks are cursors
    "client-cli/archive": FOLLOWER
    + ["client-cli/bucket/bucket.h"]
    + model("removal/accounted")  # whether a reader knows of earlier removals
    + model("reading/resume_cursor", "events/version_vector"),  # files end at cursors
    "client-cli/backup": FOLLOWER
    + ["client-cli/bucket/bucket.h"]
    + model("events/chunk", "events/version_vector")  # what backups are made of
    + model("numbered/numbered")  # a hole in a series may be a timer
    + model("events/thin_chunk"),  # a backup may end inside an empty range
    "client-cli/bench": COMMAND,
    "client-cli/blobs": COMMAND,
    "client-cli/bucket": COMMAND + ["client-cli/follow/reporter.h"],  # an outage is reported
    "client-cli/connect": FOLLOWER
    + model("reading/resume_cursor", "events/version_vector")  # positions are cursors
    + model("events/namespace")  # whether data is UTF-8
    + ["proto/yaml/"]  # the file of a projection
    + ["proto/tls/authorities.h"]  # for the adapters' libraries
    + model("reading/attribute_match")  # the longest name of an attribute
    + model("subscriptions/parked_event", "subscriptions/retry_backoff")  # webhooks
    + ["client-cli/subscriptions/"],  # webhooks
    "client-cli/link": COPYING_COMMAND
    + ["client-cli/follow/"]
    + model("reading/glob")  # mistakes in its options
    + model("subscriptions/follower")  # when a link counts as failing
    + model("removal/misdating")  # the age of an event that a slow clock has stamped
    + model("events/version_vector")  # how far the backup of a restored target reached
    + model("reading/resume_cursor"),  # a transaction may end inside a batch
    "client-cli/produce": COPYING_COMMAND
    + model("events/import_record")
    + model("reading/resume_cursor", "events/version_vector"),  # how far a link has copied
    "client-cli/subscriptions": COPYING_COMMAND
    + model("subscriptions/parked_event")  # a replay names its progress as the node does
    + model("subscriptions/retry_backoff")  # exec pauses as the coordinator does
    + model("reading/filter", "events/namespace")  # a consumer checks its events
    + model("subscriptions/job_reply"),  # exec replies by the node's rules
    "client-cli/serve": COMMAND + model("removal/ttl"),
    "client-cli/run": COMMAND
    + ["client-cli/subscriptions/"]
    + model("reading/glob"),  # a program must not read its own output
    "client-cli/consume": COMMAND
    + ["client-cli/subscriptions/", "client-cli/bucket/bucket.h"]
    + model("reading/glob")  # numbers need a pattern that is one name
    + ["client-cli/follow/freshness.h"]  # an export must be current
    + model("numbered/number_page")  # --backwards pages as the node's front ends do
    + model("events/event_id")  # --until stops before the next id
    + ["client-cli/archive/"]
    + model("reading/attribute_match", "removal/ttl", "removal/accounted")  # replay
    + model("reading/resume_cursor", "cluster/uuid")  # the side files of an old cursor file
    + model("numbered/numbered", "events/version_vector"),  # the cursor of a barrier
    "client-cli/import": COPYING_COMMAND
    + ["client-cli/produce/", "client-cli/archive/archive.h"]
    + ["client-cli/archive/archive_erasures.h"]
    + ["client-cli/backup/backup_writer.h", "client-cli/backup/restore.h"]  # --data-dir
    + model("events/chunk", "events/version_vector", "reading/resume_cursor")
    + model("events/import_record")
    + model("reading/glob"),  # an import checks that its token may read what it stores
    "examples": [],  # they use the library as it is installed: <weir.h>
    "tests": [""],
}

# Installed together: they find one another wherever that is, and need nobody else.
PUBLIC_HEADERS = ("client/weir.h", "client/weir/")

# In server/ itself only these may know everybody: they build the parts and run them.
SERVER_ROOT_FILES = {
    f"server/{name}.{ending}"
    for name in ("main", "run", "node_storage", "backup_intake", "receive_backup", "supervisor")
    + ("process", "server")
    + ("admin_token", "certificate_watch", "process_memory", "temporary_directory", "turn")
    + ("https_fetcher", "key_download", "lifecycle", "parent_watch", "repair")
    for ending in "ch"
}

# library header -> (where it may be included, how many files may).
LIBRARIES = {
    "rocksdb/": (("storage/disk/disk_rocksdb_state.h",), 1),
    "msgpack": (("proto/",), 2),
    "libfyaml.h": (
        ("proto/yaml/", "server/config/", "client-cli/connect/projection/projection_file.c"),
        3,
    ),
    "sqlite3.h": (("client-cli/connect/database/sqlite.c",), 1),
    "libpq-fe.h": (("client-cli/connect/database/postgres",), 1),
    "librdkafka/": (("client-cli/connect/broker/kafka",), 1),
    "http_parser.h": (("server/frontend/http/parser.c",), 1),
    "llhttp.h": (("server/frontend/http/parser.c",), 1),
    "zlib.h": (("server/frontend/http/gzip.c", "client-cli/archive/gzip.c"), 2),
    "ev.h": (("server/net/", "examples/"), None),
    "xxhash.h": (("proto/base/hash.c",), 1),
    "lz4": (("proto/base/compress.c",), 1),
    "openssl/": (
        ("proto/base/hmac.c", "proto/tls/tls.c", "server/net/tls.c", "client/blocking/tls.c")
        + ("client-cli/run/signature.c", "client-cli/bucket/s3_request.c", "proto/base/ed25519.c")
        + ("server/embed/exit_handlers.c", "proto/tls/authorities.c")
        + ("proto/login/authority.c", "proto/login/key_set.c")
        + ("client/blocking/certificate.c",)
        + ("client-cli/connect/broker/amqp.c",),  # sets up the context that rabbitmq-c creates
        13,
    ),
    "microhttpd.h": (("client-cli/serve/gateway.c",), 1),
    "curl/": (("client-cli/common/http.c", "server/key_download.c"), 2),
    "jansson.h": (
        (
            "proto/text/event_json.c",
            "proto/text/json_members.c",
            "server/frontend/resp/eventflow_argument.c",
            "client/weir_json.h",
            "proto/login/strict_json.h",
        ),
        5,
    ),
    "argp.h": (("server/config/", "server/main.c", "client-cli/"), None),
    "sys/socket.h": (
        ("proto/tls/tls.c", "server/net/", "client/", "examples/")
        + ("client-cli/connect/broker/amqp.c",)
        + ("client-cli/connect/database/postgres_connection.c",)  # gives up a server that is silent
        + ("client-cli/serve/",)
        + ("proto/os/service_manager.c",),  # a datagram to systemd
        None,
    ),
    "netinet/": (
        ("server/net/", "client/", "client-cli/connect/broker/amqp.c")
        + ("client-cli/connect/database/postgres_connection.c",),
        None,
    ),
    "netdb.h": (
        ("server/net/", "client/", "examples/", "client-cli/serve/listener.c")
        + ("client-cli/connect/database/postgres_connection.c",),
        None,
    ),
    "sys/epoll.h": (
        ("server/net/greeter.c", "client-cli/bench/bench_loop.c", "client-cli/common/wakes.c"),
        3,
    ),
}

INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"]+)[>"]', re.MULTILINE)


def folder_of(path):
    """The row of the table that a file belongs to; None: no row."""
    rows = [row for row in TABLE if path.startswith(row + "/")]
    return max(rows, key=len) if rows else None


def allowed(path, target):
    if path.startswith(PUBLIC_HEADERS):
        return target.startswith(PUBLIC_HEADERS)
    row = folder_of(path)
    if row is None:
        return False
    if row == "server" and path not in SERVER_ROOT_FILES:
        return target.startswith("proto/base/")
    if folder_of(target) == row and (row != "server" or target in SERVER_ROOT_FILES):
        return True
    return any(
        target.startswith(entry) if entry == "" or entry.endswith("/") else target == entry
        for entry in TABLE[row]
    )


def includes(root, path):
    text = tidy.c_without_comments(tidy.read(root, path), keep_strings=True)
    for match in INCLUDE.finditer(text):
        kind, target = match.groups()
        if kind == '"' and path.startswith(PUBLIC_HEADERS):
            target = os.path.normpath(os.path.join(os.path.dirname(path), target))
        yield tidy.line_of(text, match.start()), kind, target


def check_libraries(path, line, target, users):
    for header, (places, files_max) in LIBRARIES.items():
        if not (target.startswith(header) if header[-1] != "h" else target == header):
            continue
        if path.startswith("tests/"):
            return []
        users.setdefault(header, set()).add(path)
        if not any(path.startswith(place) for place in places):
            where = " ".join(places) or "no file"
            return [f"{path}:{line}: <{target}> belongs to {where} alone"]
        if files_max and len(users[header]) > files_max:
            names = " ".join(sorted(users[header]))
            return [f"{path}:{line}: <{target}> is wrapped in {files_max} file(s), not in {names}"]
    return []


def cycles(graph):
    """One violation for each include that closes a circle."""
    found, state = [], {}

    def visit(path, trail):
        state[path] = "open"
        for target in graph.get(path, ()):
            if state.get(target) == "open":
                circle = trail[trail.index(target) :] + [target] if target in trail else [target]
                found.append("include cycle: " + " -> ".join(circle))
            elif target not in state:
                visit(target, trail + [target])
        state[path] = "done"

    for path in sorted(graph):
        if path not in state:
            visit(path, [path])
    return found


def command_folders(graph: dict[str, list[str]]) -> dict[str, list[str]]:
    """The includes between the folders of the command line, which must form no cycle either."""
    folders: dict[str, list[str]] = {}
    for path, targets in graph.items():
        own = folder_of(path)
        if own.startswith("client-cli/"):
            others = {folder_of(target) for target in targets} - {own, None}
            folders[own] = sorted(others.union(folders.get(own, ())))
    return folders


def check(root):
    found, users, graph = [], {}, {}
    known = set(tidy.files(root, ".c", ".h"))
    for path in sorted(known):
        if folder_of(path) is None:
            found.append(f"{path}: this folder is not in the include table")
            continue
        for line, kind, target in includes(root, path):
            if kind == "<":
                found += check_libraries(path, line, target, users)
                continue
            graph.setdefault(path, []).append(target)
            if target not in known:
                found.append(f'{path}:{line}: "{target}" is not written from the root')
            elif not allowed(path, target):
                found.append(f'{path}:{line}: {folder_of(path)} may not include "{target}"')
    return found + cycles(graph) + cycles(command_folders(graph))


STORE = {"storage/store.h": "#pragma once\n"}
BAD = [
    ("a reversed arrow", {**STORE, "proto/model/events/event.c": '#include "storage/store.h"\n'}),
    ("an include not from the root", {**STORE, "storage/store.c": '#include "store.h"\n'}),
    ("rocksdb outside its wrapper", {"storage/store.c": "#include <rocksdb/c.h>\n"}),
    ("libev outside net", {"server/session/service.c": "#include <ev.h>\n"}),
    (
        "a third file with msgpack",
        {f"proto/wire/{name}.c": "#include <msgpack.h>\n" for name in "abc"},
    ),
    (
        "a cycle",
        {
            "storage/a.h": '#include "storage/b.h"\n',
            "storage/b.h": '#include "storage/a.h"\n',
        },
    ),
    (
        "a command borrowing from another",
        {"client-cli/link/a.h": "\n", "client-cli/connect/a.c": '#include "client-cli/link/a.h"\n'},
    ),
    ("a folder nobody knows", {"extra/a.c": "\n"}),
    (
        "the command line looking into the library",
        {"client/core/core.h": "\n", "client-cli/admin/ping.c": '#include "client/core/core.h"\n'},
    ),
    (
        "the command line with the model",
        {
            "proto/model/requests/reply.h": "\n",
            "client-cli/admin/ping.c": '#include "proto/model/requests/reply.h"\n',
        },
    ),
    (
        "the command line with a part of the public header",
        {"client/weir/value.h": "\n", "client-cli/a.c": '#include "client/weir/value.h"\n'},
    ),
    (
        "the public header looking into the library",
        {"client/core/core.h": "\n", "client/weir/value.h": '#include "../core.h"\n'},
    ),
    (
        "the store looking into the index",
        {"storage/index/a.h": "\n", "storage/store.c": '#include "storage/index/a.h"\n'},
    ),
    (
        "durable subscriptions looking into the cluster",
        {"server/cluster/peer.h": "\n", "server/durable/a.c": '#include "server/cluster/peer.h"\n'},
    ),
    ("a file beside main.c", {**STORE, "server/other.c": '#include "storage/store.h"\n'}),
    (
        "a session looking into the disk",
        {
            "storage/disk/disk.h": "\n",
            "server/session/service.c": '#include "storage/disk/disk.h"\n',
        },
    ),
]
GOOD = [
    ("a session using the store", {**STORE, "server/session/a.c": '#include "storage/store.h"\n'}),
    (
        "the public header in parts",
        {"client/weir.h": '#include "weir/value.h"\n', "client/weir/value.h": "\n"},
    ),
    ("main.c using anybody", {**STORE, "server/main.c": '#include "storage/store.h"\n'}),
    ("an include in a comment", {**STORE, "proto/base/a.c": '// #include "storage/store.h"\n'}),
]

if __name__ == "__main__":
    tidy.run("include table", check, BAD, GOOD)
