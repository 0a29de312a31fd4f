// Producing, reading and removing over HTTP, against a model of docs/http.md and docs/retention.md.
// Each write has reached all nodes before the next one begins, so ids rise in the model's order.
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/text/calendar.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/dialogue/dialogue.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum {
    BATCH_MAX = 4,
    ROUNDS_MAX = 5, // of writes under one policy
    RECORDS_MAX = BATCH_MAX * DIALOGUE_STEPS * (ROUNDS_MAX + 1),
    SPACES = 9,
    LINKS = 1 << 8, // the bit of the name below /.links
    NUMBERED_FIRST = 3,
    NUMBERED_COUNT = 2,
    KEEPER_MS = 2500, // a limit holds so long after it was exceeded
    MARGIN_MS = 300,
    CURSOR_LENGTH = 600,
};

// Wildcards match a leading dot, except below /.links. A name is not a pattern.
static const char *const NAMES[SPACES] = {"/m/a",  "/m/ab", "/n/c", "/m/x",     "/n/y",
                                          "/m/.d", "/n/*",  "/m",   "/.links/l"};

static const struct selection {
    const char *glob;
    unsigned names; // a bit for each that a read gets
} SELECTIONS[] = {{"/m/a", 1},      {"/m/ab", 2},         {"/n/c", 4},        {"/m/x", 8},
                  {"/n/y", 16},     {"/m/*", 43},         {"/n/**", 84},      {"/**", 255},
                  {"/.*/*", LINKS}, {"/.links/*", LINKS}, {"**", 255 | LINKS}};

// An event. Its data is its index.
struct record {
    char id[DIALOGUE_ID_LENGTH];
    unsigned name;
    bool has_attribute;
    unsigned number;
    unsigned batch; // the index of the first event of its produce
    bool has_key;   // its produce had the idempotency key `batch`
    uint64_t time_ms;
    uint64_t ttl_ms;
    bool is_removed;
};

struct log {
    struct dialogue *dialogue;
    struct record records[RECORDS_MAX];
    unsigned count;
    unsigned versions[SPACES];
    bool has_policy;
    char cursor[CURSOR_LENGTH]; // the last one that a read has given
};

// The events that a read wants.
struct wish {
    unsigned names;
    bool needs_attribute;
    unsigned first;
    unsigned end;
    unsigned number_min;
    uint64_t time_min_ms;
    bool is_latest;
};

static const struct selection *choose_selection(struct log *log)
{
    unsigned count = sizeof SELECTIONS / sizeof *SELECTIONS;
    unsigned index = dialogue_below(log->dialogue, count + 2);
    return &SELECTIONS[MIN(index, count - 1)];
}

static unsigned choose_record(struct log *log)
{
    return dialogue_below(log->dialogue, log->count);
}

static void add_time(struct log *log, const char *parameter, uint64_t time_ms)
{
    char text[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(time_ms, text);
    text_add(&log->dialogue->request, "&%s=%s", parameter, text);
}

// Removes the events that have expired. None expires during the next request.
static void catch_up(struct log *log)
{
    for (unsigned i = 0; i < log->count; i++) {
        struct record *record = &log->records[i];
        uint64_t due_ms = record->time_ms + record->ttl_ms;
        uint64_t now_ms = dialogue_now_ms(log->dialogue);
        if (record->ttl_ms == 0 || record->is_removed || due_ms > now_ms + MARGIN_MS) {
            continue;
        }
        record->is_removed = true;
        if (due_ms + KEEPER_MS > now_ms) {
            world_pass(log->dialogue->world, (int64_t)(due_ms + KEEPER_MS - now_ms));
            i = UINT_MAX; // begins again
        }
    }
}

// --- Producing ---------------------------------------------------------------------------------

static void post(struct log *log, const struct record *record, unsigned count)
{
    struct dialogue *dialogue = log->dialogue;
    struct buffer content = {0};
    char headers[100] = "";
    bool is_json = dialogue_chance(dialogue, 40);
    bool is_array = !is_json && dialogue_chance(dialogue, 50);
    if (record->has_key) {
        snprintf(headers, sizeof headers, "Idempotency-Key: k%u\r\n", record->batch);
    }
    if (is_json) {
        size_t used = strlen(headers);
        snprintf(headers + used, sizeof headers - used, "Content-Type: application/x-ndjson\r\n");
    } else {
        text_add(&dialogue->request, "&split=%s", is_array ? "array" : "lines");
    }
    text_add(&dialogue->request, "%s", record->has_attribute ? "&attr=k=v" : "");
    if (record->ttl_ms > 0) {
        text_add(&dialogue->request, "&ttl=%" PRIu64 "ms", record->ttl_ms);
    }
    for (unsigned i = record->batch; i < record->batch + count; i++) {
        const char *before = i == record->batch ? "[" : ",";
        text_add(&content, "%s%u%s",
                 is_json    ? "{\"data\":"
                 : is_array ? before
                            : "",
                 i, is_json ? "}\n" : "\r\n");
    }
    text_add(&content, "%s", is_array ? "]" : "");
    dialogue_http(dialogue, headers, buffer_bytes(&content));
    buffer_deinit(&content);
}

// Reads the new events, to learn their ids and time.
static void take_stored(struct log *log, struct record record, unsigned count)
{
    struct dialogue *dialogue = log->dialogue;
    char id[DIALOGUE_ID_LENGTH];
    snprintf(id, sizeof id, "%s", member_text(dialogue->answer, "id").data);
    dialogue_require(dialogue,
                     dialogue->status == 201 && member_number(dialogue->answer, "count") == count &&
                         member_number(dialogue->answer, "number") == record.number,
                     "is %s", dialogue->body.data);
    dialogue_spread(dialogue);
    dialogue_begin(dialogue, "GET /events?on-gone=continue&from=%s", id);
    dialogue_http(dialogue, "Accept: application/json\r\n", bytes_of(NULL, 0));
    const json_t *events = json_object_get(dialogue->answer, "events");
    dialogue_require(dialogue, json_array_size(events) == count, "has %zu events, not %u",
                     json_array_size(events), count);
    for (unsigned i = 0; i<count; i++, record.number += record.number> 0) {
        const json_t *event = json_array_get(events, i);
        snprintf(record.id, sizeof record.id, "%s", member_text(event, "id").data);
        record.time_ms = member_time_ms(event);
        log->versions[record.name] = record.number;
        log->records[log->count++] = record;
    }
}

static void produce(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    struct record record = {.name = dialogue_below(dialogue, SPACES), .batch = log->count};
    unsigned count = 1 + dialogue_below(dialogue, BATCH_MAX);
    unsigned version = log->versions[record.name];
    unsigned expected = version;
    record.has_attribute = dialogue_chance(dialogue, 40);
    record.has_key = dialogue_chance(dialogue, 30);
    record.ttl_ms = !log->has_policy && dialogue_chance(dialogue, 10)
                        ? 500 + dialogue_below(dialogue, 8000)
                        : 0;
    dialogue_begin(dialogue, "POST /events?namespace=%s", NAMES[record.name]);
    if (record.name >= NUMBERED_FIRST && record.name < NUMBERED_FIRST + NUMBERED_COUNT) {
        if (log->count > 0 && dialogue_chance(dialogue, 20)) {
            expected = dialogue_below(dialogue, version + 2);
        }
        record.number = version + 1;
        text_add(&dialogue->request, "&expect=%u", expected);
    }
    post(log, &record, count);
    if (expected == version) {
        take_stored(log, record, count);
        return;
    }
    const char *expectation = expected < version ? "too_low" : "too_high";
    dialogue_require(dialogue,
                     dialogue->status == 412 &&
                         member_number(dialogue->answer, "version") == version &&
                         bytes_are(member_text(dialogue->answer, "expectation"), expectation),
                     "is %s at version %u", dialogue->body.data, version);
}

// A key is remembered for ten minutes, also if its events are removed.
static void produce_again(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    const struct record *record = &log->records[log->records[choose_record(log)].batch];
    if (!record->has_key) {
        return;
    }
    dialogue_begin(dialogue, "POST /events?namespace=%s", NAMES[record->name]);
    if (record->number > 0) {
        text_add(&dialogue->request, "&expect=%u", record->number - 1);
    }
    post(log, record, 1);
    dialogue_require(dialogue,
                     json_is_true(json_object_get(dialogue->answer, "repeated")) &&
                         bytes_are(member_text(dialogue->answer, "id"), record->id) &&
                         member_number(dialogue->answer, "number") == record->number,
                     "is %s, and does not repeat event %s", dialogue->body.data, record->id);
}

// --- Reading -----------------------------------------------------------------------------------

static bool is_selected(const struct wish *wish, const struct record *record)
{
    return (wish->names >> record->name & 1) && (record->has_attribute || !wish->needs_attribute) &&
           record->number >= wish->number_min && record->time_ms >= wish->time_min_ms;
}

static bool is_wanted(const struct log *log, const struct wish *wish, unsigned index)
{
    const struct record *record = &log->records[index];
    for (unsigned i = index + 1; wish->is_latest && i < log->count; i++) {
        if (log->records[i].name == record->name && !log->records[i].is_removed) {
            return false;
        }
    }
    return !record->is_removed && is_selected(wish, record);
}

static void expect_record(struct log *log, unsigned index)
{
    const struct record *record = &log->records[index];
    text_add(&log->dialogue->expected, "%u:%s:%u:%s:%" PRIu64 " ", index, NAMES[record->name],
             record->number, record->has_attribute ? "v" : "", record->ttl_ms);
}

// Moves the start of the wish past the events.
static void expect_records(struct log *log, struct wish *wish, unsigned limit)
{
    for (; wish->first < wish->end && limit > 0; wish->first++) {
        if (is_wanted(log, wish, wish->first)) {
            expect_record(log, wish->first);
            limit--;
        }
    }
}

static void add_word(struct buffer *words, const json_t *event)
{
    text_add(words, "%s:%s:%" PRIu64 ":%s:%" PRIu64 " ", member_text(event, "data").data,
             member_text(event, "namespace").data, member_number(event, "number"),
             member_text(json_object_get(event, "attributes"), "k").data,
             member_number(event, "ttl_ms"));
}

static void take_value(struct log *log, const json_t *value, struct buffer *words)
{
    const json_t *events = json_object_get(value, "events");
    for (size_t i = 0; i < json_array_size(events); i++) {
        add_word(words, json_array_get(events, i));
    }
    if (json_object_get(value, "id")) {
        add_word(words, value);
    }
    if (json_object_get(value, "cursor")) {
        snprintf(log->cursor, sizeof log->cursor, "%s", member_text(value, "cursor").data);
    }
}

// Compares the events of an answer in any format. After `cut` events of an event stream the
// connection is taken to break, and the cursor is the last id before that.
static void compare_events(struct log *log, unsigned cut)
{
    struct dialogue *dialogue = log->dialogue;
    struct buffer words = {0};
    unsigned count = 0;
    dialogue_require(dialogue, dialogue->status == 200, "is %s", dialogue->body.data);
    if (dialogue->answer) {
        take_value(log, dialogue->answer, &words);
    }
    for (const char *line = (const char *)dialogue->body.data;
         !dialogue->answer && *line != '\0';) {
        size_t length = strcspn(line, "\n");
        size_t skipped = strncmp(line, "data: ", 6) == 0 ? 6 : 0;
        if (strncmp(line, "id: ", 4) == 0) {
            snprintf(log->cursor, sizeof log->cursor, "%.*s", (int)length - 4, line + 4);
        } else if (length == 0 && count >= cut) {
            break;
        } else if (line[skipped] == '{') {
            json_t *value = json_loadb(line + skipped, length - skipped, 0, NULL);
            count += json_object_get(value, "id") != NULL;
            take_value(log, value, &words);
            json_decref(value);
        }
        line += length + (line[length] == '\n');
    }
    dialogue_compare(dialogue, buffer_bytes(&words));
    buffer_deinit(&words);
}

static struct wish begin_read(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    const struct selection *selection = choose_selection(log);
    struct wish wish = {.names = selection->names, .end = log->count};
    dialogue_begin(dialogue, "GET /events?on-gone=continue&namespace=%s", selection->glob);
    unsigned kind = dialogue_below(dialogue, 10);
    if (kind < 2) {
        wish.needs_attribute = true;
        text_add(&dialogue->request, "&attr=k=v");
    } else if (kind == 2) {
        wish.time_min_ms = log->records[choose_record(log)].time_ms + dialogue_below(dialogue, 2);
        add_time(log, "not-before", wish.time_min_ms);
    } else if (kind == 3) {
        wish.is_latest = true;
        text_add(&dialogue->request, "&latest");
    } else if (kind < 8 && (wish.names == 8 || wish.names == 16)) {
        wish.number_min = 1 + dialogue_below(dialogue, log->versions[wish.names / 16 + 3] + 1);
        text_add(&dialogue->request, "&from-number=%u", wish.number_min);
    }
    return wish;
}

static void add_bounds(struct log *log, struct wish *wish)
{
    struct dialogue *dialogue = log->dialogue;
    unsigned end = dialogue_below(dialogue, 6);
    unsigned start = dialogue_below(dialogue, 5);
    unsigned index = choose_record(log);
    if (end < 2) {
        wish->end = index + end;
        text_add(&dialogue->request, "&%s=%s", end ? "until" : "before", log->records[index].id);
    }
    index = choose_record(log);
    if (start == 0) {
        wish->first = index;
        text_add(&dialogue->request, "&from=%s", log->records[index].id);
    } else if (start == 1) {
        uint64_t time_ms = log->records[index].time_ms + dialogue_below(dialogue, 2);
        add_time(log, "since", time_ms);
        while (wish->first < log->count && log->records[wish->first].time_ms < time_ms) {
            wish->first++;
        }
    } else if (start == 2) {
        unsigned left = 1 + dialogue_below(dialogue, 8);
        text_add(&dialogue->request, "&last=%u", left);
        for (wish->first = wish->end; wish->first > 0 && left > 0;) {
            left -= is_wanted(log, wish, --wish->first);
        }
    }
}

// A browser repeats its request with the last id, and gets the rest.
static void read_event_stream(struct log *log, struct wish *wish, unsigned limit)
{
    struct dialogue *dialogue = log->dialogue;
    char headers[CURSOR_LENGTH + 100] = "Accept: text/event-stream\r\n";
    unsigned cut = 1 + dialogue_below(dialogue, MIN(limit, 4));
    dialogue_http(dialogue, headers, bytes_of(NULL, 0));
    expect_records(log, wish, cut);
    compare_events(log, cut);
    snprintf(headers, sizeof headers, "Accept: text/event-stream\r\nLast-Event-ID: %s\r\n",
             log->cursor);
    dialogue_http(dialogue, headers, bytes_of(NULL, 0));
    expect_records(log, wish, limit - cut);
    if (dialogue->status != 204 || dialogue->expected.length > 0) {
        compare_events(log, UINT_MAX);
    }
}

static void get_events(struct log *log)
{
    bool is_document = dialogue_chance(log->dialogue, 50);
    dialogue_http(log->dialogue, is_document ? "Accept: application/json\r\n" : "",
                  bytes_of(NULL, 0));
    compare_events(log, UINT_MAX);
}

static void read_forwards(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    struct wish wish = begin_read(log);
    size_t selection_length = dialogue->request.length;
    if (!wish.is_latest && wish.number_min == 0) {
        add_bounds(log, &wish);
    }
    unsigned limit = dialogue_chance(dialogue, 60) ? 1 + dialogue_below(dialogue, 8) : UINT_MAX;
    if (limit < UINT_MAX) {
        text_add(&dialogue->request, "&limit=%u", limit);
    }
    if (dialogue_chance(dialogue, 30)) {
        read_event_stream(log, &wish, limit);
        return;
    }
    expect_records(log, &wish, limit);
    get_events(log);
    if (wish.end == log->count && dialogue_chance(dialogue, 50)) {
        dialogue->request.length = selection_length;
        text_add(&dialogue->request, "&limit=5&from=%s", log->cursor);
        expect_records(log, &wish, 5);
        get_events(log);
    }
}

// By default a read by number fails exactly if a number in its range is missing.
static void read_by_number(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    unsigned name = NUMBERED_FIRST + dialogue_below(dialogue, NUMBERED_COUNT);
    unsigned number = 1 + dialogue_below(dialogue, MAX(log->versions[name], 1));
    unsigned left = 1 + dialogue_below(dialogue, 5);
    bool is_backwards = dialogue_chance(dialogue, 50);
    bool has_gap = false;
    dialogue_begin(dialogue, "GET /events%s?from-number=%u&limit=%u%s", NAMES[name], number, left,
                   is_backwards ? "&backwards" : "");
    for (unsigned i = 0; i < log->count && left > 0; i++) {
        unsigned index = is_backwards ? log->count - 1 - i : i;
        const struct record *record = &log->records[index];
        if (record->name != name ||
            (is_backwards ? record->number > number : record->number < number)) {
            continue;
        }
        has_gap |= record->is_removed;
        if (!record->is_removed) {
            expect_record(log, index);
            left--;
        }
    }
    if (has_gap && !is_backwards) {
        dialogue_call(dialogue, 410);
    }
    text_add(&dialogue->request, "%s", has_gap ? "&on-gone=continue" : "");
    get_events(log);
}

static void read_one(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    unsigned index = choose_record(log);
    dialogue_begin(dialogue, "GET /event/%s", log->records[index].id);
    if (log->records[index].is_removed) {
        dialogue_http(dialogue, "", bytes_of(NULL, 0));
        dialogue_require(dialogue, dialogue->status == 404 || dialogue->status == 410, "is %s",
                         dialogue->body.data);
        return;
    }
    expect_record(log, index);
    get_events(log);
}

static void read_all(struct log *log)
{
    dialogue_begin(log->dialogue, "GET /events");
    expect_records(log, &(struct wish){.names = UINT_MAX, .end = log->count}, UINT_MAX);
    get_events(log);
}

// A node that stops may refuse a read or break it off, but no part may look like the whole.
static void read_while_stopping(struct log *log, unsigned machine)
{
    struct dialogue *dialogue = log->dialogue;
    const char *headers = dialogue_chance(dialogue, 50) ? "Accept: application/json\r\n" : "";
    dialogue->world->options.short_reads = true;
    dialogue_begin(dialogue, "GET /events");
    if (dialogue_http_while_stopping(dialogue, machine, headers) && dialogue->status == 200) {
        expect_records(log, &(struct wish){.names = UINT_MAX, .end = log->count}, UINT_MAX);
        compare_events(log, UINT_MAX);
    }
}

// --- Removing ----------------------------------------------------------------------------------

// A node may have forgotten a namespace without events, and then refuses its name as a pattern.
static bool looks_like_pattern(const struct log *log, unsigned name)
{
    for (unsigned i = 0; i < log->count; i++) {
        if (log->records[i].name == name && !log->records[i].is_removed) {
            return false;
        }
    }
    return strchr(NAMES[name], '*') != NULL;
}

// Completes and sends the request, which must count the events of the wish.
static void send_removal(struct log *log, const struct wish *wish)
{
    struct dialogue *dialogue = log->dialogue;
    bool is_dry_run = dialogue_chance(dialogue, 40);
    unsigned count = 0;
    for (unsigned i = wish->first; i < wish->end; i++) {
        if (is_wanted(log, wish, i)) {
            log->records[i].is_removed = !is_dry_run;
            count++;
        }
    }
    text_add(&dialogue->request, "%s", is_dry_run ? "&dry-run" : "");
    dialogue_call(dialogue, 200);
    dialogue_require(dialogue, member_number(dialogue->answer, "events") == count,
                     "is %s, and does not count %u events", dialogue->body.data, count);
    dialogue_spread(dialogue);
}

static void remove_records(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    unsigned index = choose_record(log);
    const struct record *chosen = &log->records[index];
    unsigned kind = dialogue_below(dialogue, 8);
    struct wish wish = {.names = 1U << chosen->name, .end = log->count};
    if (kind < 3) {
        dialogue_begin(dialogue, "DELETE /event/%s?timeout=5s", chosen->id);
        wish.first = index;
        wish.end = index + 1;
    } else {
        dialogue_begin(dialogue, "DELETE /events");
        text_add_escaped(&dialogue->request, bytes_of_text(NAMES[chosen->name]));
        text_add(&dialogue->request, "?timeout=5s");
    }
    if (kind == 3 || kind == 4) {
        text_add(&dialogue->request, "&before=%s", chosen->id);
        wish.end = index;
    } else if (kind == 5 || kind == 6) {
        uint64_t time_ms = chosen->time_ms + dialogue_below(dialogue, 2);
        add_time(log, "before", time_ms);
        while (wish.end > 0 && log->records[wish.end - 1].time_ms >= time_ms) {
            wish.end--;
        }
    }
    if (kind < 3 ? chosen->is_removed : looks_like_pattern(log, chosen->name)) {
        return;
    }
    send_removal(log, &wish);
}

static void remove_tree(struct log *log)
{
    static const struct selection TREES[] = {{"/m", 171}, {"/m/a", 1}, {"/n", 84}};
    struct dialogue *dialogue = log->dialogue;
    const struct selection *tree = &TREES[dialogue_below(dialogue, sizeof TREES / sizeof *TREES)];
    dialogue_begin(dialogue, "DELETE /events%s?timeout=5s&tree", tree->glob);
    send_removal(log, &(struct wish){.names = tree->names, .end = log->count});
}

static void on_reply(struct plain_client *client, const struct reply *reply)
{
    if (reply->kind == REPLY_ERROR) {
        world_violation(client->world, "dialogue", "m%u refuses a policy: %.*s", client->machine,
                        (int)reply->error.text.length, reply->error.text.data);
    }
}

static void on_closed(struct plain_client *client)
{
}

void dialogue_set_policy(struct dialogue *dialogue, const struct policy *policy, int64_t wait_ms)
{
    static const struct plain_client_ops OPS = {.take = on_reply, .closed = on_closed};
    struct world *world = dialogue->world;
    struct plain_client client;
    struct request request = {.kind = REQUEST_RETENTION, .id = 2};
    request.retention.policy = *policy;
    request.retention.which = policy_has_limit(policy) ? RETENTION_SET : RETENTION_DELETE;
    world_trace(world, "policy", policy->age_ms, policy->events, policy->last);
    plain_client_init(&client, world, &OPS, "dialogue");
    if (plain_client_connect(&client, dialogue_below(dialogue, world->machines_count))) {
        plain_client_send(&client, &request);
    }
    world_pass(world, wait_ms);
    plain_client_deinit(&client);
}

// Counts the selected events from this index on.
static unsigned count_from(const struct log *log, unsigned names, unsigned first)
{
    unsigned count = 0;
    for (unsigned i = first; i < log->count; i++) {
        count += !log->records[i].is_removed && (names >> log->records[i].name & 1);
    }
    return count;
}

// The manual lets a limit of `events` remove whole chunks, and one of `age` be late. The model
// accepts each outcome within that, and goes on with it.
static void take_survivors(struct log *log, const struct policy *policy, unsigned names,
                           uint64_t set_ms)
{
    struct dialogue *dialogue = log->dialogue;
    bool is_there[RECORDS_MAX] = {false};
    uint64_t now_ms = dialogue_now_ms(dialogue);
    dialogue_begin(dialogue, "GET /events");
    dialogue_http(dialogue, "Accept: application/json\r\n", bytes_of(NULL, 0));
    const json_t *events = json_object_get(dialogue->answer, "events");
    for (size_t i = 0; i < json_array_size(events); i++) {
        const char *data = (const char *)member_text(json_array_get(events, i), "data").data;
        is_there[strtoul(data, NULL, 10) % RECORDS_MAX] = true;
    }
    for (unsigned i = 0; i < log->count; i++) {
        struct record *record = &log->records[i];
        if (record->is_removed || !(names >> record->name & 1)) {
            continue;
        }
        unsigned batch_end = i;
        while (batch_end < log->count && log->records[batch_end].batch == record->batch) {
            batch_end++;
        }
        bool is_surplus = policy->last > 0 && count_from(log, 1U << record->name, i) > policy->last;
        bool may_go = is_surplus ||
                      (policy->events > 0 && count_from(log, names, i) > policy->events) ||
                      (policy->age_ms > 0 && record->time_ms + policy->age_ms <= now_ms);
        bool must_go = is_surplus ||
                       (policy->events > 0 && count_from(log, names, batch_end) > policy->events) ||
                       (policy->age_ms > 0 && record->time_ms + policy->age_ms <= set_ms);
        dialogue_require(dialogue, is_there[i] ? !must_go : may_go,
                         "%s event %u, %s, after a policy", is_there[i] ? "has" : "lacks", i,
                         record->id);
        record->is_removed = !is_there[i];
    }
}

// The policy holds for a few writes and removals, if it cannot take the newest batch. Events with a
// time to live would blur its counts.
static void apply_policy(struct log *log)
{
    struct dialogue *dialogue = log->dialogue;
    const struct selection *selection = choose_selection(log);
    struct policy policy = {.glob = bytes_of_text(selection->glob)};
    bool names_links = strcmp(selection->glob, "/.links/*") == 0;
    unsigned names = names_links ? LINKS : selection->names & ~(unsigned)LINKS;
    unsigned kind = dialogue_below(dialogue, 4);
    for (const struct record *record = log->records; record < log->records + log->count; record++) {
        uint64_t due_ms = record->time_ms + record->ttl_ms;
        if (record->ttl_ms > 0 && !record->is_removed && due_ms > dialogue_now_ms(dialogue)) {
            world_pass(dialogue->world, (int64_t)(due_ms - dialogue_now_ms(dialogue)));
        }
    }
    catch_up(log);
    uint64_t set_ms = dialogue_now_ms(dialogue);
    if (kind == 0) {
        policy.last = 1 + dialogue_below(dialogue, 5);
    } else if (kind < 3) {
        policy.events = 1 + dialogue_below(dialogue, count_from(log, names, 0) + 1);
    } else {
        policy.age_ms = set_ms + KEEPER_MS - log->records[choose_record(log)].time_ms;
    }
    dialogue_set_policy(log->dialogue, &policy, KEEPER_MS);
    log->has_policy = true;
    bool stays = policy.events >= BATCH_MAX || policy.last >= BATCH_MAX;
    for (unsigned i = 0; stays && i < ROUNDS_MAX && dialogue_goes_on(dialogue); i++) {
        take_survivors(log, &policy, names, set_ms);
        remove_records(log);
        produce(log);
        world_pass(dialogue->world, KEEPER_MS);
    }
    log->has_policy = false;
    dialogue_set_policy(log->dialogue, &(struct policy){.glob = policy.glob}, MARGIN_MS);
    take_survivors(log, &policy, names, set_ms);
}

// --- The dialogue ------------------------------------------------------------------------------

static void take_step(struct log *log)
{
    unsigned kind = dialogue_below(log->dialogue, 200);
    if (kind < 50) {
        produce(log);
    } else if (kind < 66) {
        produce_again(log);
    } else if (kind < 140) {
        read_forwards(log);
    } else if (kind < 160) {
        read_by_number(log);
    } else if (kind < 168) {
        read_one(log);
    } else if (kind < 190) {
        remove_records(log);
    } else if (kind < 194) {
        remove_tree(log);
    } else if (kind < 199) {
        apply_policy(log);
    } else {
        dialogue_restart(log->dialogue);
    }
}

void dialogue_about_log(struct dialogue *dialogue)
{
    struct log *log = memory_new(1, sizeof *log);
    log->dialogue = dialogue;
    // A group would take these for unreadable chunks, so the other subjects have none.
    dialogue->world->options.short_reads = dialogue_chance(dialogue, 30);
    for (unsigned step = 0; step < DIALOGUE_STEPS && dialogue_goes_on(dialogue); step++) {
        if (step < 6) {
            produce(log);
        } else {
            take_step(log);
        }
        catch_up(log);
    }
    read_all(log);
    uint64_t due_ms = dialogue_now_ms(dialogue) + MARGIN_MS;
    for (unsigned i = 0; i < dialogue->world->machines_count && dialogue_now_ms(dialogue) < due_ms;
         i++) {
        read_while_stopping(log, i);
    }
    free(log);
}
