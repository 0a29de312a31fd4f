"""Every command that removes, moves a position or changes membership, and what it must do.

A cell is "ANSWERS" or "ANSWERS: LEFT", and `|` separates alternatives in both parts.

ANSWERS has one word for each run, in any order:
  done      exit status 0, HTTP 2xx, or a Redis reply other than these below
  partial   done, and the answer says that a member was not reached
  zero      Redis has counted or returned nothing
  asks      nothing is done without --yes
  missing, invalid, unreachable, refused   an error with a message

LEFT is the subject's description of its state at every node afterwards, or "untouched". Without it,
the state is "untouched" for `wrong_node`, and otherwise the same as after one run.
"""

from dataclasses import dataclass

from destructive_subjects import (
    Archive,
    Backup,
    CursorFile,
    Device,
    ExportFile,
    Group,
    Imported,
    Intact,
    Jobs,
    Leased,
    Members,
    Parked,
    Policy,
    Posted,
    Program,
    Projection,
    Received,
    Restored,
    Sent,
    Source,
    Stream,
    Subject,
    Timers,
    Token,
)


@dataclass
class Row:
    subject: type[Subject]
    command: str
    once: str  # at node 1 of three
    other_options: str  # a command that follows the first runs
    changed: str  # its cell
    twice: str = "done"  # the second run, at node 2
    at_once: str = "done done"  # at nodes 1 and 2
    wrong_node: str = "missing"  # at a node of another cluster
    down: str = "done"  # while node 3 and the other end of links are stopped
    clone: str = "done"  # at a node that runs on a copy of the data directory
    restored: str = "done"  # at a cluster that was restored from a backup


# The cells that several rows share.
OF_ONE_THING = {"twice": "missing", "at_once": "done done|missing"}
OF_A_NAME = {"wrong_node": "done", "down": "partial"}
COUNTED = {"twice": "zero", "at_once": "done zero", "wrong_node": "zero"}
REFUSED = {column: "refused" for column in ("twice", "down", "clone", "restored")}
REFUSED["at_once"] = "refused refused"
NOT_AT_A_COPY = {"clone": "refused: untouched", "restored": "refused: untouched"}
IMPORTED = "done|partial"  # an import waits only 10 s for the other members to confirm
TRIM = '{"namespace":"{ns}","trim":{%s}}'

# fmt: off
EVENTS = [
    Row(Subject, "weir rm {b} --yes", "done: acdz",
        "weir rm {c}", "asks", **OF_ONE_THING, down="partial"),
    Row(Subject, "weir rm -n {ns} --before {c} --yes", "done: cdz",
        "weir rm -n {ns} --before {b} --yes", "done", **OF_A_NAME | {"wrong_node": "refused"}),
    Row(Subject, "weir rm -n {ns} --yes", "done: -z",
        "weir rm -n {ns}/* --yes", "refused", **OF_A_NAME),
    Row(Subject, "weir rm --tree {ns} --yes", "done: -",
        "weir rm --tree {ns}/ --yes", "refused", **OF_A_NAME),
    Row(Subject, "DELETE /events{ns}?tree", "done: -",
        "DELETE /events{ns}?tree&before={c}", "invalid", **OF_A_NAME),
    Row(Subject, "DELETE /event/{b}", "done: acdz",
        "DELETE /event/{c}?dry-run", "done", **OF_ONE_THING, down="partial"),
    Row(Subject, "DELETE /events{ns}?before={c}", "done: cdz",
        "DELETE /events{ns}?befor={d}", "invalid", **OF_A_NAME | {"wrong_node": "invalid"}),
    Row(Subject, "DELETE /events?namespace={ns}&before={c}", "done: cdz",
        "DELETE /events?namespace={ns}&before=", "invalid",
        **OF_A_NAME | {"wrong_node": "invalid"}),
    Row(Stream, "weir transact --timeout 60s <<< " + TRIM % '"keep":2', "done: cdz",
        "weir transact --timeout 60s <<< " + TRIM % '"keep":3', "done", wrong_node="done"),
    Row(Stream, "POST /transactions?timeout=60s " + TRIM % '"keep":2', "done: cdz",
        "POST /transactions?timeout=60s " + TRIM % "", "invalid", wrong_node="done"),
    Row(Stream, "XTRIM {ns} MAXLEN 2", "done: cdz",
        "XTRIM {ns} MINID {b}", "zero", **COUNTED),
    Row(Stream, "XADD {ns} MINID {c} * data e", "done: cdez",
        "XADD {ns} MAXLEN 9 * data f", "done: cdeefz",
        twice="done: cdeez", at_once="done done: cdeez", wrong_node="done"),
    Row(Stream, "MULTI; XTRIM {ns} MAXLEN 2; EXEC", "done: cdz",
        "MULTI; XTRIM {ns} MAXLEN 0; DISCARD", "done", **COUNTED),
    Row(Stream, "XDEL {ns} {b}", "done: acdz",
        "XDEL {ns} 1-3", "zero", **COUNTED),
    Row(Stream, "UNLINK {ns}", "done: -z",
        "UNLINK {ns}/below", "refused", **COUNTED),
    Row(Group, "DEL {ns}", "done: -, to do none",
        "DEL {ns}/*", "zero", twice="zero", at_once="done done|zero", wrong_node="zero"),
]

TIMERS = [
    Row(Timers, "weir timers cancel {b}", "done: acd",
        "weir timers cancel", "invalid", wrong_node="refused"),
    Row(Timers, "DELETE /timers/{b}", "done: acd",
        "DELETE /timers/{c}?dry-run", "invalid", wrong_node="done"),
    Row(Timers, "weir rm -n {ns} --yes", "done: -",
        "weir rm {b} --yes", "missing|refused", **OF_A_NAME),
]

SETTINGS = [
    Row(Policy, "weir retention set {ns} --last 2 --yes", "done: cdz, last 2",
        "weir retention set {ns} --last 1", "asks", wrong_node="done"),
    Row(Policy, "weir retention delete {ns}", "done: abcdz, no limit",
        "weir retention delete {ns}/**", "missing", **OF_ONE_THING, down="partial"),
    Row(Policy, "PUT /retention?pattern={ns}&last=2", "done: cdz, last 2",
        "PUT /retention?pattern={ns}&last=1&dry-run", "done", **OF_A_NAME),
    Row(Policy, "DELETE /retention?pattern={ns}", "done: abcdz, no limit",
        "DELETE /retention", "invalid", **OF_ONE_THING, down="partial"),
    Row(Token, "weir access remove {name}", "done: none",
        "weir access change {name} --monitor", "missing", **OF_ONE_THING),
    Row(Token, "weir access change {name} --produce {ns}", "done: produce",
        "weir access change {name} --expires 1d", "done: produce expires"),
    Row(Source, "weir access remove {name}", "done: none",
        "weir access change {name} --audience other", "missing", **OF_ONE_THING),
    Row(Token, "DELETE /tokens/{name}", "done: none",
        "PUT /tokens/{name}/rights?monitor", "missing", **OF_ONE_THING, down="partial"),
    Row(Token, "PUT /tokens/{name}/rights?produce={ns}", "done: produce",
        "PUT /tokens/{name}/rights", "invalid", down="partial"),
    Row(Token, "PUT /tokens/{name}/expiry?expires=1d", "done: consume expires",
        "PUT /tokens/{name}/expiry", "invalid", down="partial"),
    Row(Program, "weir run remove {name} --sign-key {path}", "done: removed",
        "weir run remove {name}", "invalid", wrong_node="done"),
]

POSITIONS = [
    Row(Jobs, "weir subscriptions reset {name} --from {c}", "done: abcd, to do cd",
        "weir subscriptions reset {name}", "invalid"),
    Row(Jobs, "weir subscriptions delete {name} --yes", "done: abcd, to do none",
        "weir subscriptions reset {name} --from end", "missing", **OF_ONE_THING),
    Row(Jobs, "weir subscriptions create {name} -n {ns} --from end", "refused: untouched",
        "weir subscriptions create {name} -n {ns}/below", "refused", **REFUSED, wrong_node="done"),
    Row(Jobs, "weir consume --subscription {name} --stop-when-empty", "done: abcd, to do -",
        "weir consume --subscription {name} -n {ns}/below --stop-when-empty", "refused"),
    Row(Jobs, "weir exec --subscription {name} --stop-when-empty -- true", "done: abcd, to do -",
        "weir exec --subscription {name} --from beginning --stop-when-empty -- true", "done"),
    Row(Jobs, "POST /subscriptions/{name}/reset?from={c}", "done: abcd, to do cd",
        "POST /subscriptions/{name}/reset", "invalid"),
    Row(Jobs, "DELETE /subscriptions/{name}", "done: abcd, to do none",
        "POST /subscriptions/{name}/reset?from=end", "missing", **OF_ONE_THING),
    Row(Jobs, "PUT /subscriptions/{name}?namespace={ns}&from=end&" + Jobs.options,
        "done: untouched",
        "PUT /subscriptions/{name}?namespace={ns}/below", "refused", wrong_node="done"),
    Row(Leased, "POST /subscriptions/{name}/ack?lease={lease_a}", "done: abcd, to do bcd, parked -",
        "POST /subscriptions/{name}/nack?lease={lease_a}", "refused"),
    Row(Leased, "POST /subscriptions/{name}/nack?lease={lease_a}",
        "done: abcd, to do bcd, parked a",
        "POST /subscriptions/{name}/ack?lease={lease_a}", "done",
        twice="refused", at_once="done done|refused"),
    Row(Leased, "POST /subscriptions/{name}/park?lease={lease_a}",
        "done: abcd, to do bcd, parked a",
        "POST /subscriptions/{name}/ack?lease={lease_a}", "done",
        twice="refused", at_once="done done|refused"),
    Row(Parked, "weir subscriptions discard {name} {a}", "done: parked b, back -",
        "weir subscriptions discard {name}", "asks", **OF_ONE_THING),
    Row(Parked, "weir subscriptions retry {name} {a}", "done: parked b, back a",
        "weir subscriptions discard {name} {a}", "missing", **OF_ONE_THING),
    Row(Parked, "weir subscriptions replay {name}", "done: parked ab, back ab",
        "weir subscriptions replay {name} --limit 1", "done", at_once="done done|refused"),
    Row(Parked, "POST /subscriptions/{name}/discard?id={a}", "done: parked b, back -",
        'POST /subscriptions/{name}/discard {"ids":[]}', "invalid"),
    Row(Parked, "POST /subscriptions/{name}/retry?id={a}", "done: parked b, back a",
        "POST /subscriptions/{name}/retry?id=", "invalid"),
    Row(Parked, "POST /subscriptions/{name}/replay", "done: parked ab, back ab",
        "POST /subscriptions/{name}/replay?limit=1", "done", at_once="done done|refused"),
    Row(Group, "XACK {ns} g {a}", "done: abcd, to do bcd",
        "XACK {ns} h {b}", "zero", **COUNTED),
    Row(Group, "XREADGROUP GROUP g v NOACK STREAMS {ns} >", "done: untouched",
        "XACK {ns} g {a}", "done: abcd, to do -", twice="zero", at_once="done done|zero"),
    Row(Group, "XGROUP SETID {ns} g {b}", "done: abcd, to do cd",
        "XGROUP SETID {ns} g 0", "done: untouched"),
    Row(Group, "XGROUP CREATE {ns} g $", "refused: untouched",
        "XGROUP CREATE {ns} g $ MKSTREAM", "refused", **REFUSED),
    Row(Group, "XGROUP DESTROY {ns} g", "done: abcd, to do none",
        "XGROUP SETID {ns} g $", "missing", twice="zero", at_once="done done|zero"),
    Row(Group, "XGROUP DELCONSUMER {ns} g w", "done: abcd, to do bcd",
        "XGROUP DELCONSUMER {ns} g v", "zero", twice="zero", at_once="done zero"),
    Row(Device, "weir mqtt delete {name}", "done: abcdz, no session",
        "weir mqtt delete {name}*", "missing", **OF_ONE_THING, down="partial"),
]

COPIES = [
    Row(CursorFile, "weir consume -n {ns} --cursor-file {path}", "done: to do -",
        "weir consume -n {ns} --from beginning --cursor-file {path}", "done",
        at_once="done done|refused", wrong_node="refused", clone="done: untouched",
        restored="refused: untouched"),
    Row(ExportFile, "weir export {path} -n {ns}", "done: abcd",
        "weir export {path}", "refused",
        at_once="done done|refused", wrong_node="refused", down="partial", **NOT_AT_A_COPY),
    Row(Restored, "weir restore {path} --data-dir {path}.new", "done: abcdz",
        "weir restore {path} --data-dir {data}", "refused",
        twice="refused", at_once="done refused", wrong_node="done: abcdz"),
    Row(Imported, "weir import {path}", f"{IMPORTED}: bcd",
        "weir import {path} --with-removed", f"{IMPORTED}: abcd",
        at_once=f"{IMPORTED}|refused {IMPORTED}|refused", wrong_node=IMPORTED,
        down="refused: untouched", clone=IMPORTED, restored=IMPORTED),
    Row(Archive, "weir export {path}/ -n {ns} --bookmark export.{name}", "done: abcd, to do -",
        "weir export {path}.new/ -n {ns} --bookmark export.{name}", "refused",
        wrong_node="refused", down="partial", clone="refused: ab, to do x",
        restored="refused: ab, to do x"),
    Row(Backup, "weir backup {path} --reset", "done: untouched",
        "weir backup {path} --keep 1d", "done",
        at_once="done done|refused", wrong_node="refused", down="partial", clone="asks",
        restored="refused"),
    Row(Backup, "weir backup {path} --take-over", "done: untouched",
        "weir backup {path} --delete-generation 1 --yes", "refused",
        at_once="done done|refused", wrong_node="refused", down="partial", clone="refused",
        restored="asks"),
    Row(Backup, "weir backup {path}", "done: untouched",
        "weir backup {path} --renew now", "done: 3 generations",
        at_once="done done|refused", wrong_node="refused", down="partial",
        **NOT_AT_A_COPY),
]

LINKS = [
    Row(Sent, "weir link run {link}", "done: copied abcd, to do -",
        "weir link run {link} --send {ns}/below", "refused",
        wrong_node="refused", down="unreachable: untouched", clone="refused: copied ab, to do ax",
        restored="done: copied abx, to do -"),
    Row(Received, "weir link run {link}", "done: copied abcd, to do -",
        "weir link run {link} --receive-into /hub", "refused",
        wrong_node="refused", down="unreachable: untouched"),
    Row(Sent, "weir link reset {link} --from end --yes", "done: copied ab, to do -",
        "weir link reset {link} --from beginning", "asks",
        wrong_node="done", down="unreachable: untouched"),
    Row(Sent, "weir link reset {link} --send {ns}/below --older skip", "done: untouched",
        "weir link run {link}", "refused", wrong_node="refused", down="unreachable",
        clone="refused: copied ab, to do ax", restored="done: copied ab, to do x"),
    Row(Sent, "weir link reset {link} --send {ns}/below", "refused: untouched",
        "weir link reset {link}", "done",
        twice="refused", at_once="refused refused", wrong_node="refused", down="unreachable",
        clone="refused: copied ab, to do ax", restored="refused: copied ab, to do x"),
]

# `weir connect --reset` needs a broker or PostgreSQL, so their tests try it.
CONNECTORS = [
    Row(Projection, "weir project {projection} --once", "done: abcd, to do -",
        "weir project {projection} -n {ns}/below --once", "refused",
        wrong_node="refused", clone="refused: ab, to do x", restored="refused: ab, to do x"),
    Row(Projection, "weir project {projection} --rebuild --once", "done: abcd, to do -",
        "weir project --name {name} -n {ns} --to sqlite:{path}.new --once", "refused",
        wrong_node="refused", clone="done: ax, to do -", restored="done: ax, to do -"),
    Row(Projection, "weir project {projection} --rebuild --drop --once", "done: abcd, to do -",
        "weir project {projection} --drop --once", "invalid",
        wrong_node="refused", clone="done: ax, to do -", restored="done: ax, to do -"),
    Row(Posted, "weir connect {webhook} --once", "done: abcd, to do -",
        "weir connect {webhook} -n {ns}/below --once", "refused",
        wrong_node="done", clone="done: abx, to do -", restored="done: abx, to do -"),
]

MEMBERS = [
    Row(Members, "weir cluster leave --yes", "done: abcdz, retired 1",
        "weir cluster leave --yes -H {hosts}", "done: abcdz, retired 12",
        twice="done: abcdz, retired 12",
        at_once="done done|refused: abcdz, retired 12|abcdz, retired 1|abcdz, retired 2",
        wrong_node="refused", down="refused: untouched", **NOT_AT_A_COPY),
    Row(Members, "weir cluster retire 3 --yes", "done: abcdz, retired 3",
        "weir cluster retire 2 --force", "asks", wrong_node="refused", **NOT_AT_A_COPY),
    Row(Members, "weir cluster retire 2 --yes", "done: abcdz, retired 2",
        "weir cluster retire 1 --yes", "refused", twice="done|refused",
        at_once="done done|refused", wrong_node="refused", down="refused: untouched",
        **NOT_AT_A_COPY),
]

REPAIRS = [
    Row(Intact, "weir cluster lost 1 {counter}..{counter} --yes", "refused: untouched",
        "weir cluster lost 1 1..999999999 --yes", "done", **REFUSED, wrong_node="refused"),
    Row(Intact, "weir cluster rescue --yes", "refused: untouched",
        "weir cluster rescue", "asks", **REFUSED, wrong_node="refused"),
    Row(Intact, "weir cluster rescue --force --yes", "refused: untouched",
        "weir cluster rescue --force", "asks", **REFUSED, wrong_node="refused"),
    Row(Intact, "weir cluster forgive 2", "done: untouched",
        "weir cluster forgive 9", "done", wrong_node="done"),
    Row(Intact, "weir cluster upgrade --yes", "done: untouched",
        "weir cluster upgrade", "asks", wrong_node="done"),
]
# fmt: on

ROWS = EVENTS + TIMERS + SETTINGS + POSITIONS + COPIES + LINKS + CONNECTORS + MEMBERS + REPAIRS

# The other commands and routes, by the reason why they need no row. GET and HEAD only read.
HARMLESS = {
    "only reads": """
        weir get, weir last, weir trace, weir namespaces, weir status, weir ping, weir help,
        weir version, weir clients, weir mqtt sessions,
        weir followers, weir top, weir run list, weir timers list, weir timers show,
        weir completion, weir blob get, weir subscriptions list, weir subscriptions show,
        weir retention list, weir cluster status, weir cluster verify, weir access list,
        weir access derive, weir link list, POST /erasures/{id},
        XREAD, XRANGE, XREVRANGE, XLEN, XINFO, XPENDING, EXISTS, TYPE, TTL, PTTL, SCAN, KEYS,
        DBSIZE, ZCOUNT, SUBSCRIBE, LAST-EVENT-NUMBER, STREAM-NAMES, GET, G, GETALL, GA, CHECKSUM,
        CH, LISTSTREAMS, LSTREAMS, EVENTCOUNT, EC, EVENTCOUNTEST, ECE, STREAMCOUNT, SC,
        STREAMCOUNTEST, SCE, SIZE, S, UPTIME, UP, VERSION, V, INFO, COMMAND, CONFIG""",
    "only adds; a time to live removes only the new events": """
        weir serve, weir access trust,
        weir produce, weir request, weir blob put, weir run add, weir access add, POST /events,
        POST /events/{path}, POST /tokens/{name}, PUBLISH, ADD, A, XGROUP CREATECONSUMER""",
    "hands jobs to workers, but finishes none": """
        POST /subscriptions/{name}/next, POST /subscriptions/{name}/extend,
        POST /subscriptions/{name}/return, XCLAIM, XAUTOCLAIM""",
    "changes only the state that is shown": "POST /followers/{name}/report",
    "keeps the position and all jobs": "weir subscriptions set, PATCH /subscriptions/{name}",
    "moves only subscriptions of its own": "weir bench, weir run serve",
    "keeps all tokens, and the other command undoes it": """
        weir access on, weir access off, weir access block, weir access unblock""",
    "closes no connection": "PUT /tokens/{name}/connections",
    "concerns only the connection": """
        DISCARD, PING, P, HELLO, AUTH, QUIT, RESET, ECHO, SELECT, READONLY, READWRITE, CLIENT""",
}
