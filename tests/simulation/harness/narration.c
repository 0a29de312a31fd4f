// Everything that can happen has a sentence with places for its three numbers: $, which of them
// (a, b, c), and what it is (say_number).
#include "tests/simulation/harness/narration.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/harness/machine.h"

enum topic {
    DETAIL,  // only where everything is told
    CLUSTER, // what befalls machines and the network
    PRODUCE, // of the produce whose number is b
};

struct sentence {
    const char *what;
    enum topic topic;
    const char *text;
};

static const struct sentence SENTENCES[] = {
    {"produce", PRODUCE, "a client sends produce $bn, of $cn events, to $am"},
    {"timer request", DETAIL, "a client sends timer request $bn, with key $cn, to $am"},
    {"timer answer", DETAIL, "timer request $an gets the answer $bn, with counter $cn"},
    {"fired", DETAIL, "the timer with counter $an fires as $bn.$cn"},
    {"cancelled", DETAIL, "the timer with counter $an is cancelled by $bn.$cn"},
    {"acked", PRODUCE, "$am acknowledges produce $bn; its events begin with counter $cn"},
    {"refused", PRODUCE, "$am refuses produce $bn: $ce"},
    {"commit", DETAIL, NULL} /* narrate_events */,
    {"start", CLUSTER, "$am starts (start $bn)"},
    {"crash", CLUSTER, "$am dies (its machine keeps power: $by)"},
    {"identity", CLUSTER, "$am is $ba now"},
    {"stops", CLUSTER, "$am is told to stop"},
    {"stopped", CLUSTER, "$am has stopped cleanly"},
    {"dies after an answer", CLUSTER, "$am dies: it has answered a member and not written yet"},
    {"slow commits", CLUSTER, "from now on all disks are slow"},
    {"freeze", CLUSTER, "$am stands still for $bn ms"},
    {"pause", CLUSTER, "$am is paused"},
    {"wake", CLUSTER, "all that are paused go on"},
    {"partition", CLUSTER, "the network parts $as from the others (in one direction only: $by)"},
    {"slow path", CLUSTER, "the way from $am to $bm takes $ct ms"},
    {"slow clients", CLUSTER, "the way between $am and its clients takes $bt ms"},
    {"paths are sound", CLUSTER, "the network is whole and fast again"},
    {"cut", CLUSTER, "a connection is cut"},
    {"disk fault", CLUSTER, "the disk of $am fails next time: $bf"},
    {"disk full", CLUSTER, "the disk of $am is full"},
    {"disk has room", CLUSTER, "the disk of $am has room again"},
    {"damage", CLUSTER, "a bit flips on the disk of $am, in the chunk $cn of actor $bn"},
    {"vanished", CLUSTER, "the chunk $cn of actor $bn vanishes from the disk of $am"},
    {"wiped", CLUSTER, "the disk of $am is lost, and with it actor $bn"},
    {"backup", CLUSTER, "the disks of $am are copied"},
    {"restored", CLUSTER, "the disks of $am are put back to the copy"},
    {"saved", CLUSTER, "a backup is made of $am"},
    {"restored to join", CLUSTER, "$am gets a new directory from the backup, and joins"},
    {"restored to found", CLUSTER,
     "$am gets a new directory from the backup, and founds a cluster"},
    {"cloned", CLUSTER, "$bm gets a copy of the disks of $am, and both run"},
    {"clone ends", CLUSTER, "the disks of the copy, $am, are emptied"},
    {"poisoned", CLUSTER, "the clock of $am (actor $bn) goes wild"},
    {"went back", CLUSTER, "the disk of $am has lost what it had synced"},
    {"forked", CLUSTER, "$am issues other events than the others hold of actor $bn, from $cn on"},
    {"meet", CLUSTER, "$am meets the others again"},
    {"lied", CLUSTER, "the disk of $am has lost what it had synced; $bm cannot tell it all"},
    {"leap", CLUSTER, "the clock of $am leaps to $bn"},
    {"given up", CLUSTER, "the operator gives up $am, actor $bn"},
    {"mesh", CLUSTER, "from now on not everybody reaches everybody"},
    {"leaves", CLUSTER, "the operator lets $am, actor $bn, leave"},
    {"retires", CLUSTER, "the operator retires $am, actor $bn, which is well"},
    {"retired", CLUSTER, "actor $an is retired, says the log: its last event is $bn.$an"},
    {"has left", CLUSTER, "$am, actor $bn, has left; it begins anew with an empty disk"},
    {"left", CLUSTER, "$am, actor $bn, says that it has left"},
    {"not left", CLUSTER, "$am, actor $bn, says that it cannot leave now: $ce"},
    {"order", CLUSTER, "the operator asks $cm: $ak, actor $bn"},
    {"done", CLUSTER, "the answer to the operator ($ak, actor $bn): done"},
    {"not done", CLUSTER, "the answer to the operator ($ak, actor $bn): not done"},
    {"lost", CLUSTER, "events $bn to $cn of actor $an are given up: no disk has them"},
    {"healed", CLUSTER, "all faults end; from now on everything must come to rest"},
    {"sick", CLUSTER, "$am falls sick, for about $cn ms"},
    {"hostile", CLUSTER, "somebody sends rubbish to $am"},
    {"series", CLUSTER, "actor $an is admitted as a series, with $bn voters"},
    {"term", CLUSTER, "actor $an leads, with $cn voters, from counter $bn on"},
    {"slow index", CLUSTER, "the index of $am stands still for $bn ms"},
    {"held", CLUSTER, "the way from $am to $bm is blocked: $cy"},
    {"rm", CLUSTER, "the operator asks $am to remove events"},
    {"retention", CLUSTER, "the operator changes a policy at $am"},
    {"remover's answer", CLUSTER, "$am answers the operator, with error code $bn"},
    {"removal", CLUSTER, "removal $bn.$an is written, for the names with the bits $cn"},
    {"slow sweep", CLUSTER, "the sweep of $am stands still for $bn ms"},
    {"wrong clock", CLUSTER, "the clock of $am is $bn hours ahead and $cn behind"},
    {"sweep", DETAIL, "$am sweeps: $bn writes so far, $cn removals pending"},
    {"dropped", DETAIL, "a message of kind $cn from $am to $bm is lost"},
    {"dialled", DETAIL, "$am has a connection to $cm"},
    {"dial failed", DETAIL, "$am cannot reach $cm"},
    {"consume", DETAIL, "consumer $an goes on at $bm, after $cn events"},
    {"naps", DETAIL, "consumer $an, at $bm, reads nothing for a while"},
    {"not served", DETAIL, "consumer $an is refused by $bm: $ce"},
    {"ask", DETAIL, "the reader asks $am: question $bn, $cr"},
    {"attached", DETAIL, "$ag is attached at $bm"},
    {"not attached", DETAIL, "$ag is not attached at $bm: $ce"},
    {"moved", DETAIL, "$ag, at $bm, hears that another node coordinates"},
    {"given", DETAIL, "$ag gets events, attempt $bn"},
    {"ack", DETAIL, "$ag acknowledges $cn events"},
    {"ack up to", DETAIL, "$ag acknowledges all up to an event, $cn"},
    {"nack", DETAIL, "$ag refuses $cn events"},
    {"extend", DETAIL, "$ag still works on $cn events"},
    {"dies", DETAIL, "$ag dies"},
    {"slow clock", CLUSTER, "the clock of $am is five minutes slow"},
    {"connect", DETAIL, "device $an connects to $bm: $cx"},
    {"device leaves", DETAIL, "device $an leaves $bz"},
    {"device is closed", DETAIL, "device $an loses its connection to $bm (by a cut: $cy)"},
    {"packet", DETAIL, "device $an gets $bp $cn"},
    {"subscribe", DETAIL, "device $an subscribes to filter $bn, with the options $cn"},
    {"unsubscribe", DETAIL, "device $an unsubscribes from filter $bn"},
    {"publish", DETAIL, "a device sends message $an to topic $bn: $cq"},
    {"will", DETAIL, "its will is message $an"},
    {"delivery", DETAIL, "device $an gets message $bn, with QoS $cn"},
    {"message", DETAIL, "message $an is stored as $bn.$cn"},
    {"undecided", DETAIL, "message $an may be a repeat, and is kept in $bn.$cn"},
    {"record", DETAIL, "a record of device $an is stored as $bn.$cn"},
    {"change of a group", DETAIL, "the operator changes group-$an at $cm"},
    {"about a group", DETAIL, "the log says of group-$an: $bw (counter $cn)"},
};
enum { SENTENCES_COUNT = sizeof SENTENCES / sizeof SENTENCES[0] };

static const char *name_of(const char *const *names, size_t count, uint64_t number)
{
    return number < count && names[number] ? names[number] : "?";
}
#define NAME_OF(names, number) name_of(names, sizeof(names) / sizeof *(names), number)

static const char *const COMMANDS[] = {
    [CLUSTER_STATUS] = "status",   [CLUSTER_VERIFY] = "verify",
    [CLUSTER_RETIRE] = "retire",   [CLUSTER_LEAVE] = "leave",
    [CLUSTER_RESCUE] = "rescue",   [CLUSTER_LOST] = "give up what is lost",
    [CLUSTER_FORGIVE] = "forgive", [CLUSTER_UPGRADE] = "upgrade",
};
static const char *const REQUESTS[] = {
    [REQUEST_SUBSCRIBE] = "SUBSCRIBE",
    [REQUEST_GET] = "GET",
    [REQUEST_LAST] = "LAST",
    [REQUEST_NEIGHBOR] = "NEIGHBOR",
    [REQUEST_NAMESPACES] = "NAMESPACES",
};
static const char *const DISK_FAULTS_NAMES[] = {"write", "sync", "read"};
static const char *const GROUP_RECORDS[] = {NULL, "created", "reset", "deleted", "checkpoint"};

static const char *const SESSIONS[] = {NULL, "clean session", "resumes", "clean start"};
static const char *const DEPARTURES[] = {"with DISCONNECT", "without DISCONNECT", "in silence"};
static const char *const PACKETS[] = {[2] = "CONNACK with session",
                                      [4] = "PUBACK",
                                      [5] = "PUBREC",
                                      [7] = "PUBCOMP",
                                      [9] = "SUBACK",
                                      [11] = "UNSUBACK",
                                      [14] = "DISCONNECT"};

static void say_machines(uint64_t bits)
{
    fputs(bits == 0 ? "nobody" : "", stdout);
    for (unsigned i = 0; i < 16; i++) {
        if (bits >> i & 1) {
            printf("%sm%u", bits & ((1u << i) - 1) ? "+" : "", i);
        }
    }
}

static void say_number(const struct world *world, char kind, uint64_t number)
{
    switch (kind) {
    case 'm':
        printf(number < UINT32_MAX ? "m%" PRIu64 : "a node", number);
        break;
    case 'a':
        printf(number > 0 ? "actor %" PRIu64 : "no actor", number);
        break;
    case 't':
        printf("%" PRIu64, number / 1000000);
        break;
    case 'y':
        fputs(number ? "yes" : "no", stdout);
        break;
    case 'e':
        fputs(wire_error_name((enum wire_error)number), stdout);
        break;
    case 'g':
        printf("consumer %" PRIu64 " of group-%" PRIu64, number % 10, number / 10);
        break;
    case 'k':
        fputs(NAME_OF(COMMANDS, number), stdout);
        break;
    case 'r':
        fputs(NAME_OF(REQUESTS, number), stdout);
        break;
    case 'f':
        fputs(NAME_OF(DISK_FAULTS_NAMES, number), stdout);
        break;
    case 'w':
        fputs(NAME_OF(GROUP_RECORDS, number), stdout);
        break;
    case 'x':
        fputs(NAME_OF(SESSIONS, number), stdout);
        break;
    case 'z':
        fputs(NAME_OF(DEPARTURES, number), stdout);
        break;
    case 'p':
        fputs(NAME_OF(PACKETS, number), stdout);
        break;
    case 'q':
        printf("QoS %" PRIu64 "%s", number % 10, number >= 10 ? ", retained" : "");
        break;
    case 's':
        say_machines(number & (((uint64_t)1 << world->machines_count) - 1));
        break;
    default:
        printf("%" PRIu64, number);
    }
}

static void say_time(const struct world *world)
{
    printf("%12.6f  ", (double)world->schedule.now.ns / 1e9);
}

static void say(const struct world *world, const char *text, const uint64_t numbers[3])
{
    say_time(world);
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '$') {
            say_number(world, at[2], numbers[at[1] - 'a']);
            at += 2;
        } else {
            putchar(*at);
        }
    }
    putchar('\n');
}

static bool is_of_story(const struct world *world, const struct sentence *sentence, uint64_t b)
{
    const struct story *story = &world->options.story;
    return (sentence->topic == CLUSTER && world->schedule.now.ns >= story->from_ns) ||
           (sentence->topic == PRODUCE && b == story->produce);
}

void narrate(const struct world *world, const char *what, uint64_t a, uint64_t b, uint64_t c)
{
    const uint64_t numbers[3] = {a, b, c};
    for (unsigned i = 0; i < SENTENCES_COUNT; i++) {
        if (strcmp(SENTENCES[i].what, what) == 0) {
            bool is_said = SENTENCES[i].text != NULL;
            if (is_said && (world->is_traced || is_of_story(world, &SENTENCES[i], b))) {
                say(world, SENTENCES[i].text, numbers);
            }
            return;
        }
    }
    say_time(world);
    printf("%s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", what, a, b, c);
}

// Who sends one event again and again says it three times.
static bool is_said_often(const char *text)
{
    static char last[300];
    static unsigned times;
    times = strcmp(text, last) == 0 ? times + 1 : 1;
    snprintf(last, sizeof last, "%s", text);
    return times > 3;
}

void narrate_events(const struct world *world, struct event_id first, uint64_t last,
                    const char *format, ...)
{
    const struct story *story = &world->options.story;
    bool is_there =
        story->actor == first.actor && story->counter >= first.counter && story->counter <= last;
    if (!world->is_traced && !(story->is_told && is_there)) {
        return;
    }
    char text[300];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (!world->is_traced && is_said_often(text)) {
        return;
    }
    say_time(world);
    if (world->is_traced) {
        printf("%" PRIu64 ".%u", first.counter, first.actor);
        if (last > first.counter) {
            printf(" to %" PRIu64 ".%u", last, first.actor);
        }
    } else {
        printf("* %" PRIu64 ".%u", story->counter, story->actor);
    }
    printf(" %s\n", text);
}

// --- Stories -----------------------------------------------------------------------------------

struct event_id id_in_text(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        char *dot;
        char *end;
        bool begins = *at >= '0' && *at <= '9' && (at == text || at[-1] == ' ' || at[-1] == '(');
        uint64_t counter = begins ? strtoull(at, &dot, 10) : 0;
        if (counter > 0 && *dot == '.' && dot[1] >= '1' && dot[1] <= '9') {
            unsigned long actor = strtoul(dot + 1, &end, 10);
            if (actor <= UINT16_MAX && strncmp(end, " s", 2) != 0) {
                return (struct event_id){.counter = counter, .actor = (uint16_t)actor};
            }
        }
    }
    return (struct event_id){0};
}

enum { BEFORE_MS = 1000, BEFORE_VIOLATION_MS = 20000 };

struct story story_of(const struct world *world, struct event_id id)
{
    const struct history *history = &world->history;
    const struct history_strand *strand =
        id.actor < history->strands_count ? history->strands[id.actor] : NULL;
    struct story story = {
        .is_told = true,
        .counter = id.counter,
        .actor = id.actor,
        .produce = UINT32_MAX,
        .from_ns = world->violation.at.ns - (int64_t)BEFORE_VIOLATION_MS * 1000000,
    };
    for (uint32_t i = 0; strand && id.counter > 0 && i < strand->chunks_count; i++) {
        const struct history_chunk *chunk = &strand->chunks[i];
        if (id.counter >= chunk->first && id.counter <= chunk->last) {
            int64_t from_ns = chunk->first_at.ns - (int64_t)BEFORE_MS * 1000000;
            story.produce = strand->events[history_event_above(strand, id.counter - 1)].produce;
            story.from_ns =
                from_ns < story.from_ns || !world->violation.check ? from_ns : story.from_ns;
        }
    }
    return story;
}

void name_actors(const struct world *world, char *text, size_t length)
{
    size_t at = 0;
    text[0] = '\0';
    for (unsigned i = 0; i < world->machines_count && at < length; i++) {
        const struct machine *machine = world->machines[i];
        at += (size_t)snprintf(text + at, length - at, "%sm%u is ", i > 0 ? ", " : "", i);
        if (at < length && machine->identity.actor != 0) {
            at += (size_t)snprintf(text + at, length - at, "actor %u%s", machine->identity.actor,
                                   machine->is_up ? "" : " (down)");
        } else if (at < length) {
            at += (size_t)snprintf(text + at, length - at, "no member yet");
        }
    }
}

static const char *const MEANINGS[][2] = {
    {"format", "the format rises only by command, and before the chunks that need it"},
    {"access", "nobody reads or writes without a right, or is refused what is his for ever"},
    {"after", "a request with `after` is served when the node holds what it names, not before"},
    {"ahead", "a group's checkpoint says of no event that it is done that nobody acknowledged"},
    {"assertion", "production code found a state that cannot be"},
    {"atomic", "the events of a transaction are stored together, and become visible at once"},
    {"attempts", "only failures count as attempts, and who is silent gets nothing more"},
    {"availability", "every member takes events"},
    {"bounds", "a group keeps to its limits"},
    {"causes", "no reader gets an event before one that its writer's node had shown by then"},
    {"convergence", "when faults end all machines come to hold the same"},
    {"damage", "a chunk that rots on one disk is mended from another"},
    {"dialogue", "a client alone with a healthy cluster gets exactly the documented answers"},
    {"durability", "what was acknowledged is on disks, and stays there; what was refused is not"},
    {"erased", "the bytes of erased events leave the disk"},
    {"freed", "a node whose disk is full removes events, and gets room"},
    {"kept", "an event goes only by a removal, and a removal takes only events that are due"},
    {"notice", "a reader is told of removed events only if it has lost one, and only once"},
    {"removed", "a node that holds a removal does not serve, send or reissue its events"},
    {"swept", "in the end all limits hold, and no log has a removed event"},
    {"fork", "a node that others contradict takes no events"},
    {"gaps", "a sick member holds up no client of the others, and refuses what it cannot do"},
    {"groups", "a group hands out the events that it is to hand out, as often as it may"},
    {"identity", "an id names the same event everywhere, for ever"},
    {"key", "events of one key go to one consumer at a time, in order"},
    {"leave", "who has left has passed on all its events"},
    {"linearizable", "transactions, numbered produces and reads behave as if done in turn"},
    {"liveness", "what is asked for is done in time"},
    {"memory", "nobody sends more than was granted"},
    {"numbered", "the log has exactly the numbered events that the answers tell"},
    {"order", "events come in the order that was promised; none comes below what was read"},
    {"poison", "nobody takes an event whose counter comes from nowhere"},
    {"reading", "who reads everything gets all that was acknowledged, once, in order"},
    {"reads", "an answer is what the node holds"},
    {"redundancy", "each event comes to each machine once"},
    {"repeats", "what was acknowledged does not come again without a reason"},
    {"restart", "every machine can start again"},
    {"skipped", "every event that a group wants is acknowledged in the end"},
    {"start", "a subscription begins where it was asked to"},
    {"subscription", "a subscription gets each event that it wants, once, and no other"},
    {"http", "an HTTP answer is well formed, and its status, cursors and limit fit its body"},
    {"latest", "a view has the highest event of each namespace, and gets no outdated one"},
    {"newest", "the cache gives the newest event, version and length that the log gives"},
    {"numbers", "a read by number is told of exactly the numbers that it does not get"},
    {"redis", "Redis clients get the entries and replies that docs/redis.md promises"},
    {"ticks", "of two events acknowledged over 3 s apart, the later has the higher id"},
    {"tags", "a repeated produce is stored once and in order, or a fault leaves it unknown"},
    {"keys", "a node never stores a local key that it has, and a repeat names its events"},
    {"copies", "while a near member keeps up, an answer waits for its copy, and not for long"},
    {"timers", "a timer fires once and never early, unless it is cancelled or erased"},
    {"mqtt", "a node sends only the packets that MQTT allows"},
    {"serving", "a node without a fault of its own serves its devices, also when cut off"},
    {"session", "a subscriber gets each message of QoS 1 since its SUBACK, in order"},
    {"once", "a message is stored once for each attempt, and with QoS 2 once in all"},
    {"retained", "once the nodes have met, they and their subscribers have the newest value"},
    {"offline", "the status of a connected device is its birth message"},
    {"will", "the will of a device that is gone is published"},
    {"expiry", "messages of QoS 0 and cleared values expire, and no others"},
    {"patience", "messages of QoS 0 share commits, and wait 200 ms at most"},
    {"trial", "a cluster notices nothing of a backup of it that is tried"},
    {"transient", "a transient subscription writes no position"},
};

const char *check_meaning(const char *check)
{
    for (unsigned i = 0; i < sizeof MEANINGS / sizeof MEANINGS[0]; i++) {
        if (strcmp(MEANINGS[i][0], check) == 0) {
            return MEANINGS[i][1];
        }
    }
    return "the simulator itself";
}
