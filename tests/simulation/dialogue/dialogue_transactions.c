// POST /transactions, against a model of docs/http.md and docs/event-sourcing.md. The model does a
// transaction on a copy of its state, and keeps the copy only if no part fails. The reads do not
// wait for the events to spread, because they are linearizable.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/model/numbered/step.h"
#include "tests/simulation/dialogue/dialogue.h"
#include "tests/simulation/harness/memory.h"

enum {
    NUMBERED_SPACES = 3,
    PLAIN_SPACE = NUMBERED_SPACES, // it has only plain events
    SPACES,
    PARTS_MAX = 5,
    PART_EVENTS_MAX = 3,
    RECORDS_MAX = (DIALOGUE_STEPS + 1) * PARTS_MAX * PART_EVENTS_MAX,
    KEYS = 30,
    NO_KEY = KEYS,
    NO_PART = PARTS_MAX,
};

static const char *const NAMES[SPACES] = {"/t/a", "/t/b", "/u/c", "/t/plain"};

// Each of these makes a part invalid.
static const char *const FLAWS[] = {
    "{\"namespace\":\"/t/a\",\"expect\":null,\"events\":[{\"data\":0}]}",
    "{\"namespace\":\"/t/a\",\"expects\":1}",
    "{\"namespace\":\"/t/a\",\"events\":[]}",
    "{\"namespace\":\"/t/a\",\"trim\":{}}",
    "{\"namespace\":\"/t/a\",\"expect\":0,\"events\":[{\"namespace\":\"/t/b\",\"data\":0}]}",
    "{\"namespace\":\"\",\"expect\":0}",
};

// An event. Its data is its index.
struct record {
    struct event_id id;
    unsigned name;
    unsigned number;
    bool is_removed;
};

struct state {
    struct record records[RECORDS_MAX];
    unsigned count;
    unsigned versions[SPACES];
    unsigned keys[SPACES][KEYS]; // 1 + the index of the first event that was stored with it, or 0
};

struct model {
    struct dialogue *dialogue;
    struct state stored;

    // The transaction that is being composed.
    struct state draft;
    struct buffer content;
    struct buffer results; // words, with ids as offsets from the first one
    unsigned parts_count;
    unsigned failed_part; // the first one, or NO_PART
    unsigned failed_name;
    unsigned failed_version;
};

// --- Parts -------------------------------------------------------------------------------------

static void fail_part(struct model *model, unsigned name)
{
    if (model->failed_part == NO_PART) {
        model->failed_part = model->parts_count;
        model->failed_name = name;
        model->failed_version = model->draft.versions[name];
    }
}

static void add_events(struct model *model, unsigned name, bool is_numbered)
{
    struct state *draft = &model->draft;
    unsigned count = 1 + dialogue_below(model->dialogue, PART_EVENTS_MAX);
    text_add(&model->results, "%u %u ", draft->count - model->stored.count, count);
    if (is_numbered) {
        text_add(&model->results, "%u %u - ", draft->versions[name] + 1,
                 draft->versions[name] + count);
    } else {
        text_add(&model->results, "- - - ");
    }
    for (unsigned i = 0; i < count; i++) {
        text_add(&model->content, "%s{\"data\":%u}", i == 0 ? ",\"events\":[" : ",", draft->count);
        draft->records[draft->count++] =
            (struct record){.name = name, .number = is_numbered ? ++draft->versions[name] : 0};
    }
    text_add(&model->content, "]");
}

static void add_expectation(struct model *model, unsigned name)
{
    unsigned version = model->draft.versions[name];
    unsigned kind = dialogue_below(model->dialogue, 20);
    bool holds = true;
    if (kind < 4) {
        text_add(&model->content, ",\"expect\":\"any\"");
    } else if (kind < 6) {
        text_add(&model->content, ",\"expect\":\"exists\"");
        holds = version > 0;
    } else if (kind == 6) {
        text_add(&model->content, ",\"expect\":\"none\"");
        holds = version == 0;
    } else {
        // Some expect the version from before the transaction's own events.
        unsigned expected = kind == 7 ? model->stored.versions[name] : version + (kind == 8);
        text_add(&model->content, ",\"expect\":%u", expected);
        holds = expected == version;
    }
    if (!holds) {
        fail_part(model, name);
    }
}

static void add_trim(struct model *model, unsigned name)
{
    struct state *draft = &model->draft;
    unsigned version = draft->versions[name];
    unsigned before = 1 + dialogue_below(model->dialogue, version + 2);
    if (dialogue_chance(model->dialogue, 50)) {
        text_add(&model->content, ",\"trim\":{\"before\":%u}", before);
    } else {
        unsigned keep = dialogue_below(model->dialogue, 12);
        text_add(&model->content, ",\"trim\":{\"keep\":%u}", keep);
        before = version + 1 - MIN(keep, version);
    }
    unsigned removed = 0;
    for (struct record *record = draft->records; record < draft->records + draft->count; record++) {
        if (record->name == name && record->number > 0 && record->number < before) {
            removed += !record->is_removed;
            record->is_removed = true;
        }
    }
    text_add(&model->results, "- 0 - - %u ", removed);
}

static void add_part(struct model *model, enum step_kind kind, unsigned name)
{
    text_add(&model->content, "{\"namespace\":\"%s\"", NAMES[name]);
    if (kind != PART_PLAIN && name == PLAIN_SPACE) {
        fail_part(model, name);
    }
    if (kind == PART_APPEND || kind == PART_CHECK) {
        add_expectation(model, name);
    }
    if (kind == PART_CHECK) {
        text_add(&model->results, "- 0 - %u - ", model->draft.versions[name]);
    } else if (part_kind_is_trim(kind)) {
        add_trim(model, name);
    } else {
        add_events(model, name, kind == PART_APPEND);
    }
    text_add(&model->content, "}\n");
    model->parts_count++;
}

// A plain event in a namespace without numbers would decide its kind at an unknown moment.
static void add_any_part(struct model *model)
{
    static const enum step_kind KINDS[] = {PART_APPEND, PART_APPEND, PART_APPEND, PART_APPEND,
                                           PART_CHECK,  PART_CHECK,  PART_PLAIN,  PART_TRIM_KEEP};
    struct dialogue *dialogue = model->dialogue;
    enum step_kind kind = KINDS[dialogue_below(dialogue, sizeof KINDS / sizeof *KINDS)];
    unsigned name = dialogue_below(dialogue, NUMBERED_SPACES);
    bool is_plain_space = kind == PART_PLAIN
                              ? model->draft.versions[name] == 0 || dialogue_chance(dialogue, 60)
                              : dialogue_chance(dialogue, 2);
    add_part(model, kind, is_plain_space ? PLAIN_SPACE : name);
}

// --- Transactions ------------------------------------------------------------------------------

static void begin_transaction(struct model *model)
{
    model->draft = model->stored;
    model->parts_count = 0;
    model->failed_part = NO_PART;
    buffer_clear(&model->content);
    buffer_clear(&model->results);
}

static void post(struct model *model, unsigned key)
{
    char headers[40] = "";
    if (key != NO_KEY) {
        snprintf(headers, sizeof headers, "Idempotency-Key: k%u\r\n", key);
    }
    if (model->dialogue->world->is_traced) {
        printf("%s%.*s", headers, (int)model->content.length, (const char *)model->content.data);
    }
    dialogue_begin(model->dialogue, "POST /transactions");
    dialogue_http(model->dialogue, headers, buffer_bytes(&model->content));
}

static bool names_part(const struct dialogue *dialogue, unsigned part)
{
    const json_t *told = json_object_get(dialogue->answer, "part");
    return json_is_integer(told) && json_integer_value(told) == part;
}

static void require_failure(struct model *model)
{
    struct dialogue *dialogue = model->dialogue;
    const json_t *answer = dialogue->answer;
    bool is_right = dialogue->status == 409;
    if (model->failed_name != PLAIN_SPACE) {
        is_right = dialogue->status == 412 &&
                   member_number(answer, "version") == model->failed_version &&
                   bytes_are(member_text(answer, "namespace"), NAMES[model->failed_name]);
    }
    dialogue_require(dialogue, is_right && names_part(dialogue, model->failed_part),
                     "is %s, although part %u fails in %s at version %u", dialogue->body.data,
                     model->failed_part, NAMES[model->failed_name], model->failed_version);
}

static void require_start(struct dialogue *dialogue, const struct record *first, bool is_repeated)
{
    const json_t *answer = dialogue->answer;
    const struct record none = {0};
    dialogue_require(dialogue,
                     dialogue->status == (first ? 201 : 200) &&
                         json_is_true(json_object_get(answer, "repeated")) == is_repeated &&
                         json_is_null(json_object_get(answer, "parts")) == is_repeated &&
                         event_id_compare(member_id(answer), (first ? first : &none)->id) == 0 &&
                         member_number(answer, "number") == (first ? first : &none)->number,
                     "is %s, although the transaction is %s", dialogue->body.data,
                     is_repeated ? "a repeat" : "new");
}

static void add_number(struct buffer *words, const json_t *object, const char *key)
{
    if (json_is_integer(json_object_get(object, key))) {
        text_add(words, "%" PRIu64 " ", member_number(object, key));
    } else {
        text_add(words, "- ");
    }
}

static void compare_results(struct model *model, struct event_id first)
{
    struct dialogue *dialogue = model->dialogue;
    const json_t *parts = json_object_get(dialogue->answer, "parts");
    struct buffer words = {0};
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        if (event_id_is_none(member_id(part))) {
            text_add(&words, "- ");
        } else {
            text_add(&words, "%" PRIu64 " ", member_id(part).counter - first.counter);
        }
        add_number(&words, part, "count");
        add_number(&words, part, "number");
        add_number(&words, part, "version");
        add_number(&words, part, "removed");
    }
    memory_must(buffer_append(&dialogue->expected, buffer_bytes(&model->results)));
    dialogue_compare(dialogue, buffer_bytes(&words));
    buffer_deinit(&words);
}

// The key is checked before all parts, in the namespace of the first event.
static void end_transaction(struct model *model)
{
    struct dialogue *dialogue = model->dialogue;
    struct state *draft = &model->draft;
    unsigned begin = model->stored.count;
    const struct record *first = draft->count > begin ? &draft->records[begin] : NULL;
    unsigned key = first && dialogue_chance(dialogue, 60) ? dialogue_below(dialogue, KEYS) : NO_KEY;
    unsigned *original = key != NO_KEY ? &draft->keys[first->name][key] : NULL;
    post(model, key);
    if (original && *original > 0) {
        require_start(dialogue, &model->stored.records[*original - 1], true);
        return;
    }
    if (model->failed_part != NO_PART) {
        require_failure(model);
        return;
    }
    struct event_id id = member_id(dialogue->answer);
    for (unsigned i = begin; i < draft->count; i++) {
        draft->records[i].id = (struct event_id){id.counter + (i - begin), id.actor};
    }
    require_start(dialogue, first, false);
    compare_results(model, id);
    if (original) {
        *original = begin + 1;
    }
    model->stored = *draft;
}

static void transact(struct model *model)
{
    begin_transaction(model);
    for (unsigned left = 1 + dialogue_below(model->dialogue, PARTS_MAX); left > 0; left--) {
        add_any_part(model);
    }
    end_transaction(model);
}

// An invalid part is reported whatever the versions are, and no other part is stored.
static void transact_with_flaw(struct model *model)
{
    struct dialogue *dialogue = model->dialogue;
    unsigned flawed = dialogue_below(dialogue, PARTS_MAX - 1);
    begin_transaction(model);
    while (model->parts_count < flawed) {
        add_any_part(model);
    }
    text_add(&model->content, "%s\n",
             FLAWS[dialogue_below(dialogue, sizeof FLAWS / sizeof *FLAWS)]);
    add_any_part(model);
    post(model, NO_KEY);
    dialogue_require(dialogue, dialogue->status == 400 && names_part(dialogue, flawed),
                     "is %s, although part %u is invalid", dialogue->body.data, flawed);
}

// --- Reading -----------------------------------------------------------------------------------

static bool is_superseded(const struct state *state, unsigned index)
{
    for (unsigned i = index + 1; i < state->count; i++) {
        if (state->records[i].name == state->records[index].name && !state->records[i].is_removed) {
            return true;
        }
    }
    return false;
}

static void read_events(struct model *model, bool is_latest)
{
    struct dialogue *dialogue = model->dialogue;
    const struct state *state = &model->stored;
    const char *folder = dialogue_chance(dialogue, 50) ? "/t/" : "/";
    dialogue_begin(dialogue, "GET /events?linearizable&namespace=%s**%s", folder,
                   is_latest ? "&latest" : "");
    for (unsigned i = 0; i < state->count; i++) {
        const struct record *record = &state->records[i];
        if (!record->is_removed && strncmp(NAMES[record->name], folder, strlen(folder)) == 0 &&
            !(is_latest && is_superseded(state, i))) {
            text_add(&dialogue->expected, "%u:%s:%u:%" PRIu64 " ", i, NAMES[record->name],
                     record->number, record->id.counter);
        }
    }
    dialogue_http(dialogue, "Accept: application/json\r\n", bytes_of(NULL, 0));
    dialogue_require(dialogue, dialogue->status == 200, "is %s", dialogue->body.data);
    const json_t *events = json_object_get(dialogue->answer, "events");
    struct buffer words = {0};
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        text_add(&words, "%s:%s:%" PRIu64 ":%" PRIu64 " ", member_text(event, "data").data,
                 member_text(event, "namespace").data, member_number(event, "number"),
                 member_id(event).counter);
    }
    dialogue_compare(dialogue, buffer_bytes(&words));
    buffer_deinit(&words);
}

// --- The dialogue ------------------------------------------------------------------------------

static void take_step(struct model *model)
{
    unsigned kind = dialogue_below(model->dialogue, 100);
    if (kind < 72) {
        transact(model);
    } else if (kind < 78) {
        transact_with_flaw(model);
    } else if (kind < 98) {
        read_events(model, kind < 90);
    } else {
        dialogue_restart(model->dialogue);
    }
}

void dialogue_about_transactions(struct dialogue *dialogue)
{
    struct model *model = memory_new(1, sizeof *model);
    model->dialogue = dialogue;
    begin_transaction(model);
    add_part(model, PART_PLAIN, PLAIN_SPACE);
    end_transaction(model);
    dialogue_spread(dialogue);
    for (unsigned step = 0; step < DIALOGUE_STEPS && dialogue_goes_on(dialogue); step++) {
        take_step(model);
    }
    read_events(model, false);
    buffer_deinit(&model->content);
    buffer_deinit(&model->results);
    free(model);
}
