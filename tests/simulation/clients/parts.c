// There are only three numbered namespaces, so most transactions have several parts in one of them.
#include "tests/simulation/clients/parts.h"

#include <inttypes.h>
#include <stdio.h>

#include "proto/model/numbered/transaction.h"
#include "tests/simulation/harness/memory.h"

enum {
    SMALL_PARTS_MAX = 5,
    LARGE_PARTS_MAX = 40,
    LARGE_ONE_IN = 100,
    PLAIN_NAMES_STRIDE = 4, // between the bits of PARTS_PLAIN_NAMES
    KEPT_MAX = 30,
};

static unsigned below(struct random *random, uint64_t bound)
{
    return (unsigned)random_below(random, bound);
}

// --- Choosing ----------------------------------------------------------------------------------

static void choose_expectation(struct random *random, uint64_t version, struct part *part)
{
    unsigned kind = below(random, 20);
    if (kind < (part->kind == PART_CHECK ? 1 : 9)) {
        part->expect = EXPECT_ANY;
    } else if (kind < 11 && (kind < 5 || part->kind == PART_APPEND)) {
        part->expect = EXPECT_EXISTS;
    } else {
        part->expect = EXPECT_VERSION;
        part->number = version + (kind == 19 ? below(random, 4) : 0);
    }
}

// Plain events go to a numbered namespace only if they cannot come before its first numbered event.
static void choose_plain_names(struct random *random, uint64_t version, struct part *part)
{
    if (version == 0 || below(random, 3) > 0) {
        part->name = (uint8_t)(NAME_KEYED - PLAIN_NAMES_STRIDE * below(random, 3));
        part->is_mixed = below(random, 2);
    }
}

static struct part choose_part(struct random *random, const uint64_t *versions, bool may_trim,
                               uint32_t events_max)
{
    struct part part = {.name = (uint8_t)(NAMES_PLAIN + below(random, NAMES_NUMBERED))};
    uint64_t version = versions[part.name];
    unsigned kind = below(random, may_trim ? 22 : 20);
    if (kind < 11) {
        part.kind = PART_APPEND;
        part.count = 1 + below(random, events_max);
        choose_expectation(random, version, &part);
    } else if (kind < 16) {
        part.kind = PART_CHECK;
        choose_expectation(random, version, &part);
    } else if (kind < 20) {
        part.kind = PART_PLAIN;
        part.count = 1 + below(random, events_max);
        choose_plain_names(random, version, &part);
    } else if (kind == 20) {
        part.kind = PART_TRIM_KEEP;
        part.number = below(random, KEPT_MAX);
    } else {
        part.kind = PART_TRIM_BEFORE;
        part.number = version + 3 - below(random, (version < KEPT_MAX ? version : KEPT_MAX) + 3);
    }
    return part;
}

struct parts parts_choose(struct random *random, uint64_t versions[NAMES_COUNT], bool may_trim)
{
    bool is_large = below(random, LARGE_ONE_IN) == 0;
    struct parts parts = {.count = 1 + below(random, is_large ? LARGE_PARTS_MAX : SMALL_PARTS_MAX)};
    uint32_t events_max = is_large ? HISTORY_PRODUCE_EVENTS_MAX / parts.count : 2;
    parts.items = memory_new(parts.count, sizeof *parts.items);
    for (struct part *part = parts.items; part < parts.items + parts.count; part++) {
        *part = choose_part(random, versions, may_trim, events_max);
        // With dozens of expectations, a large transaction would hardly ever be stored.
        if (is_large && part->expect == EXPECT_VERSION && below(random, parts.count) > 0) {
            part->expect = EXPECT_ANY;
            part->number = 0;
        }
        // A version above 0 must stay a proof that the namespace has numbers.
        if (part->kind == PART_APPEND && versions[part->name] > 0) {
            versions[part->name] += part->count;
        }
    }
    return parts;
}

struct parts parts_copy(struct parts parts)
{
    struct parts copy = {memory_new(parts.count, sizeof *parts.items), parts.count};
    memcpy(copy.items, parts.items, parts.count * sizeof *parts.items);
    return copy;
}

// --- Sending -----------------------------------------------------------------------------------

uint32_t parts_count_events(struct parts parts)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < parts.count; i++) {
        count += parts.items[i].count;
    }
    return count;
}

uint8_t parts_first_name(struct parts parts)
{
    for (uint32_t i = 0; i < parts.count; i++) {
        if (parts.items[i].count > 0) {
            return parts.items[i].name;
        }
    }
    return parts.items[0].name;
}

uint8_t *parts_list_names(struct parts parts)
{
    uint32_t count = parts_count_events(parts);
    uint8_t *names = count > 0 ? memory_new(count, sizeof *names) : NULL;
    uint8_t *next = names;
    for (const struct part *part = parts.items; names && part < parts.items + parts.count; part++) {
        for (uint32_t i = 0; i < part->count; i++) {
            *next++ =
                part->is_mixed ? (part->name + i * PLAIN_NAMES_STRIDE) % NAMES_PLAIN : part->name;
        }
    }
    return names;
}

void parts_encode(struct parts parts, struct buffer *steps)
{
    for (uint32_t index = 0; index < parts.count; index++) {
        const struct part *part = &parts.items[index];
        const struct step step = {
            .kind = part->kind,
            .name = bytes_of_text(part->kind == PART_PLAIN ? "" : HISTORY_NAMES[part->name]),
            .expect = part->expect,
            .count = part->count,
            .number = part->number,
        };
        memory_must(step_append(steps, &step));
    }
}

// --- Answers -----------------------------------------------------------------------------------

bool parts_take_results(struct parts parts, const struct reply_numbered *reply)
{
    if (reply->results.length != (size_t)parts.count * STEP_RESULT_LENGTH) {
        return false;
    }
    struct buffer steps = {0};
    struct part_result result;
    parts_encode(parts, &steps);
    struct part_walk walk =
        part_walk_begin(buffer_bytes(&steps), reply->results, reply->verdict.first);
    for (struct part *part = parts.items; part_walk_next(&walk, &result); part++) {
        part->told.first = result.first;
        part->told.number = result.number;
        part->told.version = result.version;
    }
    buffer_deinit(&steps);
    return true;
}

static int describe_part(const struct part *part, char *text, size_t length)
{
    const char *name = HISTORY_NAMES[part->name];
    if (part->kind == PART_PLAIN) {
        return snprintf(text, length, "%u plain, ", part->count);
    }
    if (part_kind_is_trim(part->kind)) {
        return snprintf(text, length, "%s %s %" PRIu64 ", ", name,
                        part->kind == PART_TRIM_KEEP ? "keeps" : "begins at", part->number);
    }
    if (part->expect == EXPECT_VERSION) {
        return snprintf(text, length, "%s at %" PRIu64 " +%u, ", name, part->number, part->count);
    }
    return snprintf(text, length, "%s at %s +%u, ", name,
                    part->expect == EXPECT_ANY ? "any" : "exists", part->count);
}

void parts_describe(struct parts parts, char *text, size_t length)
{
    size_t at = 0;
    for (uint32_t i = 0; i < parts.count && at < length; i++) {
        at += (size_t)describe_part(&parts.items[i], text + at, length - at);
    }
}
