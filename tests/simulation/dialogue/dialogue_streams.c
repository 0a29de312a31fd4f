// The commands of Redis streams, against a model of docs/redis.md. The model learns only the time
// of each new entry from the node. All entries of a key have the same fields.
#include "tests/simulation/dialogue/dialogue_streams.h"

#include <limits.h>
#include <stdlib.h>

#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/world_run.h"

enum { WRITES_MAX = 110, APPROXIMATE_MIN = 100, BLOCK_MS = 300 };

#define PLAIN_KEY "/plain"

// An XADD, an XTRIM, or both in one command.
struct write {
    struct model_key *key; // NULL: the namespace of plain events
    bool adds;
    bool needs_key;
    enum { TRIM_NONE, TRIM_LENGTH, TRIM_BEFORE } trim;
    bool is_approximate;
    struct event_number bound; // TRIM_LENGTH: only the number
};

// --- The model ---------------------------------------------------------------------------------

unsigned model_key_length(const struct model_key *key)
{
    unsigned length = 0;
    for (unsigned i = 0; i < key->count; i++) {
        length += !key->entries[i].is_removed;
    }
    return length;
}

static unsigned count_groups(const struct model_key *key)
{
    return key->groups[0].exists + key->groups[1].exists;
}

bool model_key_exists(const struct model_key *key)
{
    return model_key_length(key) > 0 || count_groups(key) > 0;
}

bool model_range_has(const struct model_range *range, const struct model_entry *entry)
{
    return !entry->is_removed && event_number_compare(range->first, entry->id) <= 0 &&
           event_number_compare(entry->id, range->last) <= 0;
}

// Returns the number of entries that go.
static unsigned apply_trim(const struct write *write)
{
    struct model_key *key = write->key;
    unsigned length = model_key_length(key);
    unsigned count = 0;
    unsigned end = 0;
    for (; end < key->count && write->trim != TRIM_NONE; end++) {
        if (write->trim == TRIM_LENGTH
                ? length - count <= write->bound.number
                : event_number_compare(key->entries[end].id, write->bound) >= 0) {
            break;
        }
        count += !key->entries[end].is_removed;
    }
    if (write->is_approximate && count < APPROXIMATE_MIN && count < length) {
        return 0;
    }
    for (unsigned i = 0; i < end; i++) {
        key->entries[i].is_removed = true;
    }
    return count;
}

// --- Arguments ---------------------------------------------------------------------------------

struct event_number streams_choose_id(struct model_streams *model, const struct model_key *key)
{
    if (key->count == 0) {
        return (struct event_number){0};
    }
    bool is_recent = key->count > 12 && dialogue_chance(model->dialogue, 70);
    return key
        ->entries[key->count - 1 - dialogue_below(model->dialogue, is_recent ? 12 : key->count)]
        .id;
}

static struct event_number add_bound(struct model_streams *model, const struct model_key *key,
                                     bool is_end)
{
    struct buffer *request = &model->dialogue->request;
    struct event_number id = streams_choose_id(model, key);
    unsigned form = id.number > 0 ? dialogue_below(model->dialogue, 6) : 0;
    if (form < 2) {
        text_add(request, is_end ? " +" : " -");
        return is_end ? (struct event_number){UINT64_MAX, UINT64_MAX} : (struct event_number){0};
    }
    if (form == 2) {
        text_add(request, " %" PRIu64, id.time_ms);
        id.number = is_end ? UINT64_MAX : 0;
        return id;
    }
    text_add(request, " %s" ENTRY_ID_FORMAT, form == 3 ? "(" : "", id.time_ms, id.number);
    if (form == 3) {
        id.number = is_end ? id.number - 1 : id.number + 1;
    }
    return id;
}

struct model_range streams_add_range(struct model_streams *model, const struct model_key *key,
                                     bool is_reverse)
{
    struct event_number from = add_bound(model, key, is_reverse);
    struct event_number to = add_bound(model, key, !is_reverse);
    return is_reverse ? (struct model_range){to, from} : (struct model_range){from, to};
}

unsigned streams_add_count(struct model_streams *model)
{
    if (dialogue_chance(model->dialogue, 25)) {
        return UINT_MAX;
    }
    unsigned count = 1 + dialogue_below(model->dialogue, 6);
    text_add(&model->dialogue->request, " COUNT %u", count);
    return count;
}

// --- Writes ------------------------------------------------------------------------------------

static struct write choose_write(struct model_streams *model, bool is_atomic)
{
    struct dialogue *dialogue = model->dialogue;
    struct write write = {.key = &model->keys[dialogue_below(dialogue, MODEL_KEYS)],
                          .adds = dialogue_chance(dialogue, 88)};
    write.needs_key = write.adds && !is_atomic && dialogue_chance(dialogue, 15);
    if (!write.adds || dialogue_chance(dialogue, 10)) {
        write.trim = dialogue_chance(dialogue, 50) ? TRIM_LENGTH : TRIM_BEFORE;
        write.is_approximate = !write.adds && dialogue_chance(dialogue, 40);
        write.bound = write.trim == TRIM_BEFORE
                          ? streams_choose_id(model, write.key)
                          : (struct event_number){.number = dialogue_below(dialogue, 16)};
    }
    if (!is_atomic && dialogue_chance(dialogue, 8)) {
        write.key = NULL;
        write.needs_key = false;
    }
    return write;
}

static void send_write(struct model_streams *model, const struct write *write)
{
    struct dialogue *dialogue = model->dialogue;
    const char *sign = write->is_approximate ? " ~" : "";
    dialogue_begin(dialogue, "%s %s%s", write->adds ? "XADD" : "XTRIM",
                   write->key ? write->key->name : PLAIN_KEY,
                   write->needs_key ? " NOMKSTREAM" : "");
    if (write->trim == TRIM_LENGTH) {
        text_add(&dialogue->request, " MAXLEN%s %" PRIu64, sign, write->bound.number);
    } else if (write->trim == TRIM_BEFORE) {
        text_add(&dialogue->request, " MINID%s " ENTRY_ID_FORMAT, sign, write->bound.time_ms,
                 write->bound.number);
    }
    if (write->adds) {
        text_add(&dialogue->request, " * a %s b 2", write->key ? write->key->name : PLAIN_KEY);
    }
    dialogue_send(dialogue, &dialogue->lines[0]);
}

// `reply` begins with the word that answers the write.
static void expect_write(struct model_streams *model, const struct write *write, const char *reply)
{
    struct dialogue *dialogue = model->dialogue;
    struct model_key *key = write->key;
    if (!key || (write->needs_key && !model_key_exists(key))) {
        text_add(&dialogue->expected, key ? "nil " : "WRONGTYPE ");
        return;
    }
    if (!write->adds) {
        text_add(&dialogue->expected, "%u ", apply_trim(write));
        return;
    }
    uint64_t now_ms = dialogue_now_ms(dialogue);
    struct event_number id = {.number = key->count + 1, .time_ms = strtoull(reply, NULL, 10)};
    dialogue_require(dialogue, id.time_ms <= now_ms && id.time_ms >= model->sent_ms,
                     "has no id with the current time: %.60s", reply);
    assert(key->count < MODEL_ENTRIES_MAX);
    key->entries[key->count++] = (struct model_entry){.id = id};
    text_add(&dialogue->expected, ENTRY_ID_FORMAT " ", id.time_ms, id.number);
    (void)apply_trim(write);
}

static const char *skip_word(const char *words)
{
    const char *space = strchr(words, ' ');
    return space ? space + 1 : words;
}

// The pipeline ends with a read, which must see its writes.
static void run_writes(struct model_streams *model, const struct write *writes, unsigned count,
                       bool is_atomic)
{
    struct dialogue *dialogue = model->dialogue;
    const struct model_key *key = writes[count - 1].key ? writes[count - 1].key : &model->keys[0];
    model->sent_ms = dialogue_now_ms(dialogue);
    if (is_atomic) {
        dialogue_begin(dialogue, "MULTI");
        dialogue_send(dialogue, &dialogue->lines[0]);
    }
    for (unsigned i = 0; i < count; i++) {
        send_write(model, &writes[i]);
    }
    if (is_atomic) {
        dialogue_begin(dialogue, "EXEC");
        dialogue_send(dialogue, &dialogue->lines[0]);
    }
    dialogue_begin(dialogue, "XLEN %s", key->name);
    dialogue_send(dialogue, &dialogue->lines[0]);
    struct bytes replies = dialogue_receive(dialogue, &dialogue->lines[0]);
    const char *reply = (const char *)replies.data;
    for (unsigned i = 0; is_atomic && i <= count; i++, reply = skip_word(reply)) {
        text_add(&dialogue->expected, i == 0 ? "OK " : "QUEUED ");
    }
    for (unsigned i = 0; i < count; i++, reply = skip_word(reply)) {
        expect_write(model, &writes[i], reply);
    }
    text_add(&dialogue->expected, "%u ", model_key_length(key));
    dialogue_compare(dialogue, replies);
    dialogue_spread(dialogue);
}

static void write_some(struct model_streams *model)
{
    struct dialogue *dialogue = model->dialogue;
    struct write writes[WRITES_MAX];
    bool is_atomic = dialogue_chance(dialogue, 20);
    bool is_burst =
        dialogue_chance(dialogue, 2) && model->keys[0].count + model->keys[1].count < WRITES_MAX;
    unsigned count = is_burst ? WRITES_MAX : 1 + dialogue_below(dialogue, 4);
    for (unsigned i = 0; i < count; i++) {
        bool repeats = i > 0 && (is_burst || dialogue_chance(dialogue, 60));
        writes[i] = repeats ? writes[i - 1] : choose_write(model, is_atomic);
    }
    run_writes(model, writes, count, is_atomic);
}

static void delete_entries(struct model_streams *model, struct model_key *key)
{
    struct dialogue *dialogue = model->dialogue;
    unsigned count = 0;
    dialogue_begin(dialogue, "XDEL %s", key->name);
    for (unsigned left = 1 + dialogue_below(dialogue, 5); left > 0; left--) {
        struct event_number id = streams_choose_id(model, key);
        bool is_wrong = id.number == 0 || dialogue_chance(dialogue, 15);
        text_add(&dialogue->request, " " ENTRY_ID_FORMAT, id.time_ms + is_wrong, id.number);
        if (!is_wrong && !key->entries[id.number - 1].is_removed) {
            key->entries[id.number - 1].is_removed = true;
            key->deleted_max =
                id.number > key->deleted_max ? (unsigned)id.number : key->deleted_max;
            count++;
        }
    }
    text_add(&dialogue->expected, "%u ", count);
    dialogue_command(dialogue);
    dialogue_spread(dialogue);
}

static void delete_key(struct model_streams *model, struct model_key *key)
{
    dialogue_begin(model->dialogue, "DEL %s /absent", key->name);
    text_add(&model->dialogue->expected, "%d ", model_key_exists(key));
    (void)apply_trim(&(struct write){.key = key, .trim = TRIM_LENGTH});
    memset(key->groups, 0, sizeof key->groups);
    dialogue_command(model->dialogue);
    dialogue_spread(model->dialogue);
}

// --- Reads -------------------------------------------------------------------------------------

void streams_expect_entry(struct model_streams *model, const struct model_entry *entry)
{
    bool is_second = entry >= model->keys[1].entries;
    text_add(&model->dialogue->expected, ENTRY_ID_FORMAT " a %s b 2 ", entry->id.time_ms,
             entry->id.number, model->keys[is_second].name);
}

// `title` precedes the first entry. Returns the number of entries.
static unsigned expect_range(struct model_streams *model, const struct model_key *key,
                             const struct model_range *range, unsigned limit, bool is_reverse,
                             const char *title)
{
    unsigned count = 0;
    for (unsigned i = 0; i < key->count && count < limit; i++) {
        const struct model_entry *entry = &key->entries[is_reverse ? key->count - 1 - i : i];
        if (!model_range_has(range, entry)) {
            continue;
        }
        if (count++ == 0 && title) {
            text_add(&model->dialogue->expected, "%s ", title);
        }
        streams_expect_entry(model, entry);
    }
    return count;
}

// The second read of the newest entry is usually answered from the cache.
static void read_newest(struct model_streams *model, const struct model_key *key)
{
    struct dialogue *dialogue = model->dialogue;
    const struct model_range all = {{0, 0}, {UINT64_MAX, UINT64_MAX}};
    for (unsigned i = 0; i < 2; i++) {
        dialogue_begin(dialogue, "XREVRANGE %s + - COUNT 1", key->name);
        if (expect_range(model, key, &all, 1, true, NULL) == 0) {
            text_add(&dialogue->expected, "[] ");
        }
        dialogue_command(dialogue);
    }
}

static void read_range(struct model_streams *model, const struct model_key *key)
{
    struct dialogue *dialogue = model->dialogue;
    if (dialogue_chance(dialogue, 40)) {
        read_newest(model, key);
    }
    bool is_reverse = dialogue_chance(dialogue, 50);
    dialogue_begin(dialogue, "%s %s", is_reverse ? "XREVRANGE" : "XRANGE", key->name);
    struct model_range range = streams_add_range(model, key, is_reverse);
    if (expect_range(model, key, &range, streams_add_count(model), is_reverse, NULL) == 0) {
        text_add(&dialogue->expected, "[] ");
    }
    dialogue_command(dialogue);
}

static void read_keys(struct model_streams *model)
{
    struct dialogue *dialogue = model->dialogue;
    unsigned count = 0;
    dialogue_begin(dialogue, "XREAD");
    unsigned limit = streams_add_count(model);
    text_add(&dialogue->request, " STREAMS %s %s", model->keys[0].name, model->keys[1].name);
    for (const struct model_key *key = model->keys; key < model->keys + MODEL_KEYS; key++) {
        struct model_range range = {streams_choose_id(model, key), {UINT64_MAX, UINT64_MAX}};
        unsigned form = dialogue_below(dialogue, 5);
        if (form == 0) {
            text_add(&dialogue->request, " $");
            continue;
        }
        text_add(&dialogue->request, " %" PRIu64, range.first.time_ms);
        if (form > 1) {
            text_add(&dialogue->request, "-%" PRIu64, range.first.number);
        }
        range.first.number = form > 1 ? range.first.number + 1 : 1;
        count += expect_range(model, key, &range, limit, false, key->name);
    }
    text_add(&dialogue->expected, "%s", count == 0 ? "nil " : "");
    dialogue_command(dialogue);
}

const struct model_entry *streams_wake(struct model_streams *model, struct model_key *key)
{
    struct dialogue *dialogue = model->dialogue;
    struct dialogue_line *line = &dialogue->lines[1];
    dialogue_send(dialogue, line);
    bool times_out = dialogue_chance(dialogue, 25);
    world_pass(dialogue->world, times_out ? BLOCK_MS - 20 : 50);
    dialogue_require(dialogue, line->open_count == 1, "comes before its time");
    if (times_out) {
        world_pass(dialogue->world, 50);
    } else {
        run_writes(model, &(struct write){.key = key, .adds = true}, 1, false);
    }
    dialogue_require(dialogue, line->open_count == 0, "does not end the blocked read");
    const struct model_entry *entry = times_out ? NULL : &key->entries[key->count - 1];
    text_add(&dialogue->expected, "%s ", entry ? key->name : "nil");
    if (entry) {
        streams_expect_entry(model, entry);
    }
    dialogue_compare(dialogue, dialogue_receive(dialogue, line));
    return entry;
}

static void read_blocking(struct model_streams *model, struct model_key *key)
{
    dialogue_begin(model->dialogue, "XREAD BLOCK %d STREAMS %s %s $ $", BLOCK_MS,
                   model->keys[0].name, model->keys[1].name);
    (void)streams_wake(model, key);
}

static void expect_end(struct model_streams *model, const struct model_key *key, bool is_last)
{
    const struct model_range all = {.last = {UINT64_MAX, UINT64_MAX}};
    text_add(&model->dialogue->expected, is_last ? "last-entry " : "first-entry ");
    if (expect_range(model, key, &all, 1, is_last, NULL) == 0) {
        text_add(&model->dialogue->expected, "nil ");
    }
}

static void expect_id(struct model_streams *model, const char *title, const struct model_key *key,
                      unsigned number)
{
    text_add(&model->dialogue->expected, "%s %" PRIu64 "-%u ", title,
             number > 0 ? key->entries[number - 1].id.time_ms : 0, number);
}

static void inspect(struct model_streams *model, const struct model_key *key)
{
    struct dialogue *dialogue = model->dialogue;
    bool exists = model_key_exists(key);
    unsigned first = 0;
    while (first < key->count && key->entries[first].is_removed) {
        first++;
    }
    dialogue_begin(dialogue, "EXISTS %s", key->name);
    dialogue_send(dialogue, &dialogue->lines[0]);
    dialogue_begin(dialogue, "DBSIZE");
    dialogue_send(dialogue, &dialogue->lines[0]);
    dialogue_begin(dialogue, "XINFO STREAM %s", key->name);
    text_add(&dialogue->expected, "%d %d %s", exists,
             model_key_exists(&model->keys[0]) + model_key_exists(&model->keys[1]),
             exists ? "" : "ERR ");
    if (exists) {
        text_add(&dialogue->expected, "length %u ? ? ? ? ", model_key_length(key));
        expect_id(model, "last-generated-id", key, key->count);
        expect_id(model, "max-deleted-entry-id", key, key->deleted_max);
        text_add(&dialogue->expected, "entries-added %u ", key->count);
        expect_id(model, "recorded-first-entry-id", key, first < key->count ? first + 1 : 0);
        text_add(&dialogue->expected, "groups %u ", count_groups(key));
        expect_end(model, key, false);
        expect_end(model, key, true);
    }
    dialogue_command(dialogue);
}

// --- The dialogue ------------------------------------------------------------------------------

static void take_step(struct model_streams *model)
{
    struct dialogue *dialogue = model->dialogue;
    struct model_key *key = &model->keys[dialogue_chance(dialogue, 25)];
    unsigned kind = dialogue_below(dialogue, 203);
    if (kind < 110) {
        groups_step(model, key);
    } else if (kind < 150) {
        write_some(model);
    } else if (kind < 160) {
        delete_entries(model, key);
    } else if (kind < 176) {
        read_range(model, key);
    } else if (kind < 184) {
        read_keys(model);
    } else if (kind < 187) {
        read_blocking(model, key);
    } else if (kind < 197) {
        inspect(model, key);
    } else if (kind < 199) {
        delete_key(model, key);
    } else if (kind > 199) {
        dialogue_roll(dialogue, groups_check_after_change, model);
    } else {
        dialogue_restart(dialogue);
        groups_check_after_change(model);
    }
}

void dialogue_about_streams(struct dialogue *dialogue)
{
    struct model_streams *model = memory_new(1, sizeof *model);
    model->dialogue = dialogue;
    model->keys[0].name = "/jobs";
    model->keys[1].name = "jobs:2";
    dialogue_begin(dialogue, "POST /events" PLAIN_KEY);
    dialogue_http(dialogue, "Idempotency-Key: 1\r\n", bytes_of(NULL, 0)); // elects a leader
    dialogue_spread(dialogue);
    for (unsigned step = 0; step < DIALOGUE_STEPS && dialogue_goes_on(dialogue); step++) {
        take_step(model);
    }
    free(model);
}
