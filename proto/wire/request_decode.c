// Bytes to requests. Each kind is one straight run over a cursor whose first error sticks; the
// result is checked once, in envelope_close. Only the fields of the message's kind are written: a
// struct request has room for 64 patterns, and clearing it would cost more than decoding a produce.
// Values from a later version (an unknown option, start, order) are ERR_UNSUPPORTED: the message
// is well-formed, and its sender can be told.

#include "proto/base/limits.h"
#include "proto/model/requests/request_type.h"
#include "proto/model/subscriptions/position.h"
#include "proto/wire/envelope.h"
#include "proto/wire/filter_fields.h"
#include "proto/wire/lease_requests.h"
#include "proto/wire/message.h"
#include "proto/wire/numbered_fields.h"
#include "proto/wire/produce_tail.h"
#include "proto/wire/removal_requests.h"
#include "proto/wire/report_skips.h"
#include "proto/wire/timers_request.h"

// `last_out`: of START_LAST; NULL where that is not for.
static void unpack_start(struct unpack *unpack, struct request_start *start, uint64_t *last_out)
{
    uint32_t elements = unpack_array_of(unpack, 1, "start");
    uint64_t kind = unpack_uint(unpack, UINT64_MAX, "start's kind");
    if (kind > START_AT_NUMBER) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "start's kind", "is unknown");
    }
    if (kind == START_LAST && !last_out) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "start's kind",
                    "is not allowed for a durable subscription");
    }
    if (kind == START_AT_NUMBER && last_out) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "start's kind",
                    "is only allowed for a durable subscription");
    }
    if (kind > START_END && elements == 0) {
        unpack_fail(unpack, ERR_INVALID, "start", "has too few elements");
    }
    if (unpack->err) {
        return;
    }
    start->kind = (enum start_kind)kind;
    switch (start->kind) {
    case START_BEGINNING:
    case START_END:
        unpack_skip(unpack, elements, "start");
        return;
    case START_AT_AFTER_ID:
    case START_AT_ID:
        start->id = envelope_unpack_event_id(unpack, "start's id");
        break;
    case START_AT_CURSOR:
        start->cursor = unpack_map_encoded(unpack, "start's cursor");
        break;
    case START_AT_TIME:
        start->time_ms = unpack_uint(unpack, UINT64_MAX, "start's time");
        break;
    case START_LAST:
        *last_out = unpack_uint(unpack, UINT64_MAX, "start's count");
        break;
    case START_AT_NUMBER:
        start->number = unpack_uint(unpack, UINT64_MAX, "start's number");
        break;
    }
    unpack_skip(unpack, elements - 1, "start");
}

static void unpack_subscribe_start(struct unpack *unpack, struct request_subscribe *subscribe)
{
    struct request_start start = {.kind = START_BEGINNING};
    unpack_start(unpack, &start, &subscribe->start_last);
    subscribe->start = start.kind;
    subscribe->start_id = start.id;
    subscribe->start_cursor = start.cursor;
    subscribe->start_time_ms = start.time_ms;
}

static void unpack_end(struct unpack *unpack, struct request_subscribe *subscribe)
{
    uint32_t elements = unpack_array_of(unpack, 1, "end");
    uint64_t kind = unpack_uint(unpack, UINT64_MAX, "end's kind");
    if (kind > END_CURSOR) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "end's kind", "is unknown");
    }
    if (kind == END_CURSOR) {
        if (elements == 0) {
            unpack_fail(unpack, ERR_INVALID, "end", "has too few elements");
        }
        subscribe->end_cursor = unpack_map_encoded(unpack, "end's cursor");
        elements -= elements > 0;
    }
    unpack_skip(unpack, elements, "end");
    subscribe->end = unpack->err ? END_NEVER : (enum end_kind)kind;
}

static bool unpack_order(struct unpack *unpack)
{
    uint64_t order = unpack_uint(unpack, UINT64_MAX, "order");
    if (order > ORDER_STABLE) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "order", "is unknown");
    }
    return order == ORDER_STABLE;
}

static uint32_t unpack_u32(struct unpack *unpack, const char *field)
{
    return (uint32_t)unpack_uint(unpack, UINT32_MAX, field);
}

static void unknown_option(struct unpack *unpack)
{
    unpack_fail(unpack, ERR_UNSUPPORTED, "an option's key", "is unknown");
}

static void unpack_subscribe_option(struct unpack *unpack, enum subscribe_option option,
                                    struct request_subscribe *subscribe)
{
    switch (option) {
    case OPTION_FILTER:
        subscribe->entries_count = unpack_filter(unpack, subscribe->entries);
        return;
    case OPTION_START:
        unpack_subscribe_start(unpack, subscribe);
        return;
    case OPTION_END:
        unpack_end(unpack, subscribe);
        return;
    case OPTION_LIMIT:
        subscribe->limit = unpack_uint(unpack, UINT64_MAX, "limit");
        return;
    case OPTION_CREDIT_BYTES:
        subscribe->credit_bytes = unpack_uint(unpack, UINT64_MAX, "credit");
        return;
    case OPTION_HEARTBEAT_MS:
        subscribe->heartbeat_ms = unpack_u32(unpack, "heartbeat");
        return;
    case OPTION_ORDER:
        subscribe->is_stable_order = unpack_order(unpack);
        return;
    case OPTION_MARKS:
        subscribe->wants_marks = unpack_bool(unpack, "marks");
        return;
    case OPTION_ATTRIBUTES:
    case OPTION_ATTRIBUTES_ANY:
        unpack_attributes(unpack, subscribe->attributes, &subscribe->attributes_count,
                          option == OPTION_ATTRIBUTES_ANY);
        return;
    case OPTION_TIME_MIN:
        subscribe->timestamp_min_ms = unpack_uint(unpack, UINT64_MAX, "earliest time");
        return;
    case OPTION_NUMBER_MIN:
        subscribe->number_min = unpack_uint(unpack, UINT64_MAX, "lowest number");
        return;
    case OPTION_SAFE_POINTS:
        subscribe->safe_point_events = unpack_u32(unpack, "safe points");
        return;
    case OPTION_LATEST:
        subscribe->is_latest = unpack_bool(unpack, "latest");
        return;
    case OPTION_BEFORE:
        subscribe->before_id = envelope_unpack_event_id(unpack, "the id to stop before");
        if (event_id_is_none(subscribe->before_id)) { // would mean no bound
            unpack_fail(unpack, ERR_INVALID, "the id to stop before", "is zero");
        }
        return;
    case OPTION_BEFORE_TIME:
        subscribe->before_time_ms = unpack_uint(unpack, UINT64_MAX, "the time to stop before");
        return;
    case OPTION_IN_FLIGHT:
    case OPTION_CREATE:
    case OPTION_KEY:
    case OPTION_CONCURRENCY:
    case OPTION_ATTEMPTS:
    case OPTION_ACK_WAIT_MS:
    case OPTION_CHECKPOINT_EVERY:
    case OPTION_CHECKPOINT_AFTER_MS:
    case OPTION_QUEUE:
    case OPTION_TRANSIENT:
    case OPTION_NUMBERED:
    case OPTION_RETRY_DELAY_MS:
    case OPTION_RETRY_DELAY_MAX_MS:
        break;
    }
    unknown_option(unpack);
}

// The key of the next option; false after a failure. `seen` has a bit for each that there was.
static bool unpack_option_key(struct unpack *unpack, uint32_t *seen, enum subscribe_option *out)
{
    uint64_t option = unpack_uint(unpack, UINT64_MAX, "an option's key");
    if (option < OPTION_FILTER || option > OPTION_BEFORE_TIME) {
        unknown_option(unpack); // unless it failed before
    } else if (*seen & 1u << option) {
        unpack_fail(unpack, ERR_INVALID, "an option", "is given twice");
    }
    if (unpack->err) {
        return false;
    }
    *seen |= 1u << option;
    *out = (enum subscribe_option)option;
    return true;
}

static void unpack_subscribe(struct unpack *unpack, struct request_subscribe *subscribe)
{
    *subscribe = (struct request_subscribe){.start = START_BEGINNING, .end = END_NEVER};
    envelope_unpack_after(unpack, &subscribe->after);
    uint32_t seen = 0;
    enum subscribe_option option;
    for (uint32_t left = unpack_map(unpack, "options"); left > 0 && !unpack->err; left--) {
        if (unpack_option_key(unpack, &seen, &option)) {
            unpack_subscribe_option(unpack, option, subscribe);
        }
    }
}

static void unpack_hello(struct unpack *unpack, struct request_hello *hello)
{
    hello->version_min = (uint32_t)unpack_uint(unpack, UINT32_MAX, "lowest version");
    hello->version_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "highest version");
    hello->client_name = unpack_text(unpack, "client's name");
    if (hello->client_name.length > NAME_BYTES_MAX) {
        unpack_fail(unpack, ERR_LIMIT, "client's name", "is longer than 128 bytes");
    }
    hello->features = (uint32_t)unpack_uint(unpack, UINT32_MAX, "features");
    hello->token = (struct bytes){0};
}

static void unpack_neighbor(struct unpack *unpack, struct request_neighbor *neighbor)
{
    envelope_unpack_after(unpack, &neighbor->after);
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > NEIGHBOR_PREVIOUS) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    neighbor->which = (enum neighbor_kind)which;
    neighbor->event = (struct event_id){0};
    if (neighbor->which != NEIGHBOR_FIRST || !unpack_take_nil(unpack)) {
        neighbor->event = envelope_unpack_event_id(unpack, "the event's id");
    }
    neighbor->entries_count = unpack_filter(unpack, neighbor->entries);
}

static void unpack_namespaces(struct unpack *unpack, struct request_namespaces *namespaces)
{
    envelope_unpack_after(unpack, &namespaces->after);
    namespaces->pattern = unpack_text(unpack, "pattern");
    namespaces->after_name = unpack_text(unpack, "the name to start behind");
    namespaces->page_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "the page's length");
    namespaces->last_name = bytes_of(NULL, 0);
    namespaces->lists_keys = namespaces->counts_keys = false;
}

static void unpack_last(struct unpack *unpack, struct request_last *last)
{
    envelope_unpack_after(unpack, &last->after);
    last->events_max = (uint32_t)unpack_uint(unpack, UINT32_MAX, "the number of events");
    last->entries_count = unpack_filter(unpack, last->entries);
}

static void unpack_produce(struct unpack *unpack, struct request_produce *produce)
{
    *produce = (struct request_produce){0};
    envelope_unpack_after(unpack, &produce->after);
    produce->events_count = (uint32_t)unpack_uint(unpack, UINT32_MAX, "the number of events");
    produce->events = unpack_bin(unpack, "events");
}

static void unpack_numbered(struct unpack *unpack, struct request_numbered *numbered)
{
    envelope_unpack_after(unpack, &numbered->after);
    unpack_conditions(unpack, &numbered->conditions);
    numbered->events_count = unpack_u32(unpack, "the number of events");
    numbered->events = unpack_bin(unpack, "events");
    numbered->steps = bytes_of(NULL, 0);
    numbered->last_id = (struct last_id){0};
    numbered->is_audited = false;
}

static void unpack_version(struct unpack *unpack, struct request_version *version)
{
    *version = (struct request_version){0};
    envelope_unpack_after(unpack, &version->after);
    version->name = unpack_text(unpack, "namespace");
    version->producer = unpack_bin(unpack, "the producer's name");
    version->tells_length = false;
}

static void unpack_page(struct unpack *unpack, struct request_page *page)
{
    *page = (struct request_page){0};
    envelope_unpack_after(unpack, &page->after);
    page->name = unpack_text(unpack, "namespace");
    page->last = unpack_uint(unpack, UINT64_MAX, "the last number");
    page->events_max = unpack_u32(unpack, "the number of events");
}

static void unpack_cluster(struct unpack *unpack, struct request_cluster *cluster)
{
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > CLUSTER_UPGRADE) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    cluster->which = (enum cluster_request_kind)which;
    cluster->actor = (uint16_t)unpack_uint(unpack, ACTORS_MAX, "actor");
    cluster->first = unpack_uint(unpack, COUNTER_MAX, "first");
    cluster->last = unpack_uint(unpack, COUNTER_MAX, "last");
    cluster->is_forced = unpack_bool(unpack, "forced");
}

// --- Durable subscriptions ---------------------------------------------------------------------

static void unpack_key(struct unpack *unpack, struct subscription_definition *definition)
{
    uint32_t elements = unpack_array_of(unpack, 1, "key");
    uint64_t kind = unpack_uint(unpack, UINT64_MAX, "key's kind");
    if (kind > GROUP_KEY_ATTRIBUTE) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "key's kind", "is unknown");
    }
    bool has_value = kind == GROUP_KEY_COMPONENTS || kind == GROUP_KEY_ATTRIBUTE;
    if (has_value && elements == 0) {
        unpack_fail(unpack, ERR_INVALID, "key", "has too few elements");
    }
    if (unpack->err) {
        return;
    }
    definition->key = (enum group_key_kind)kind;
    if (kind == GROUP_KEY_COMPONENTS) {
        definition->key_components = unpack_u32(unpack, "key's components");
    } else if (kind == GROUP_KEY_ATTRIBUTE) {
        definition->key_attribute = unpack_text(unpack, "key's attribute");
    }
    unpack_skip(unpack, elements - has_value, "key");
}

// 0 is the same as leaving it out.
static void unpack_unless_0(struct unpack *unpack, const char *field, uint32_t *number)
{
    uint32_t given = unpack_u32(unpack, field);
    *number = given > 0 ? given : *number;
}

// False: it is none of what a durable subscription is made of.
static bool unpack_definition_option(struct unpack *unpack, enum subscribe_option option,
                                     struct subscription_definition *definition,
                                     struct request_start *start)
{
    switch (option) {
    case OPTION_FILTER:
        definition->entries_count = unpack_filter(unpack, definition->entries);
        return true;
    case OPTION_START:
        unpack_start(unpack, start, NULL);
        return true;
    case OPTION_ORDER:
        definition->is_stable_order = unpack_order(unpack);
        return true;
    case OPTION_ATTRIBUTES:
    case OPTION_ATTRIBUTES_ANY:
        unpack_attributes(unpack, definition->attributes, &definition->attributes_count,
                          option == OPTION_ATTRIBUTES_ANY);
        return true;
    case OPTION_TIME_MIN:
        definition->timestamp_min_ms = unpack_uint(unpack, UINT64_MAX, "earliest time");
        return true;
    case OPTION_KEY:
        unpack_key(unpack, definition);
        return true;
    case OPTION_CONCURRENCY:
        unpack_unless_0(unpack, "concurrency", &definition->concurrency);
        return true;
    case OPTION_ATTEMPTS:
        definition->attempts = unpack_u32(unpack, "attempts"); // 0: for ever
        return true;
    case OPTION_ACK_WAIT_MS:
        unpack_unless_0(unpack, "ack wait", &definition->ack_wait_ms);
        return true;
    case OPTION_CHECKPOINT_EVERY:
        unpack_unless_0(unpack, "checkpoint every", &definition->checkpoint_every);
        return true;
    case OPTION_CHECKPOINT_AFTER_MS:
        unpack_unless_0(unpack, "checkpoint after", &definition->checkpoint_after_ms);
        return true;
    case OPTION_QUEUE:
        unpack_unless_0(unpack, "queue", &definition->queue);
        return true;
    case OPTION_TRANSIENT:
        definition->is_transient = unpack_bool(unpack, "transient");
        return true;
    case OPTION_NUMBERED:
        definition->is_numbered = unpack_bool(unpack, "numbered");
        return true;
    case OPTION_RETRY_DELAY_MS:
        definition->backoff.delay_ms = unpack_u32(unpack, "retry delay");
        definition->backoff.is_none = definition->backoff.delay_ms == 0;
        return true;
    case OPTION_RETRY_DELAY_MAX_MS:
        definition->backoff.max_ms = unpack_u32(unpack, "longest retry delay");
        return true;
    case OPTION_END:
    case OPTION_LIMIT:
    case OPTION_CREDIT_BYTES:
    case OPTION_HEARTBEAT_MS:
    case OPTION_MARKS:
    case OPTION_NUMBER_MIN:
    case OPTION_LATEST:
    case OPTION_SAFE_POINTS:
    case OPTION_BEFORE_TIME:
    case OPTION_BEFORE:
    case OPTION_IN_FLIGHT:
    case OPTION_CREATE:
        break;
    }
    return false;
}

// False: it is none of a consumer.
static bool unpack_consumer_option(struct unpack *unpack, enum subscribe_option option,
                                   struct request_attach *attach)
{
    if (option == OPTION_CREDIT_BYTES) {
        attach->credit_bytes = unpack_uint(unpack, UINT64_MAX, "credit");
    } else if (option == OPTION_HEARTBEAT_MS) {
        attach->heartbeat_ms = unpack_u32(unpack, "heartbeat");
    } else if (option == OPTION_CREATE) {
        attach->create = unpack_bool(unpack, "create");
    } else if (option == OPTION_IN_FLIGHT) {
        attach->in_flight = unpack_u32(unpack, "events in flight");
        if (attach->in_flight > GROUP_IN_FLIGHT_MAX) {
            unpack_fail(unpack, ERR_LIMIT, "events in flight", "are more than 16384");
        }
    } else {
        return false;
    }
    return true;
}

// `attach` is NULL where the options are no consumer's.
static void unpack_durable_options(struct unpack *unpack, struct request_attach *attach,
                                   struct subscription_definition *definition,
                                   struct request_start *start)
{
    subscription_definition_init(definition);
    *start = (struct request_start){.kind = START_BEGINNING};
    uint32_t seen = 0;
    enum subscribe_option option;
    for (uint32_t left = unpack_map(unpack, "options"); left > 0 && !unpack->err; left--) {
        if (unpack_option_key(unpack, &seen, &option) &&
            !unpack_definition_option(unpack, option, definition, start) &&
            !(attach && unpack_consumer_option(unpack, option, attach))) {
            unknown_option(unpack);
        }
    }
}

static void unpack_attach(struct unpack *unpack, struct request_attach *attach)
{
    envelope_unpack_after(unpack, &attach->after);
    attach->name = unpack_text(unpack, "name");
    attach->in_flight = 0;
    attach->credit_bytes = 0;
    attach->heartbeat_ms = 0;
    attach->create = false;
    attach->client = (struct bytes){0};
    attach->rights = (struct bytes){0};
    unpack_durable_options(unpack, attach, &attach->definition, &attach->start);
}

static void unpack_nil(struct unpack *unpack, const char *field)
{
    if (!unpack_take_nil(unpack)) {
        unpack_fail(unpack, ERR_INVALID, field, "is not nil");
    }
}

static struct bytes unpack_ranges(struct unpack *unpack)
{
    struct bytes ranges = unpack_bin(unpack, "ranges");
    if (ranges.length > (size_t)ACK_RANGES_MAX * DONE_RANGE_LENGTH) {
        unpack_fail(unpack, ERR_LIMIT, "ranges", "has more than 65536 entries");
    }
    struct bytes rest = ranges;
    struct done_range range;
    while (rest.length > 0 && !unpack->err) {
        if (done_range_next(&rest, &range) != 0) {
            unpack_fail(unpack, ERR_INVALID, "ranges", "has an invalid entry");
        }
    }
    return ranges;
}

static struct event_id unpack_id_or_nil(struct unpack *unpack, const char *field)
{
    return unpack_take_nil(unpack) ? (struct event_id){0} : envelope_unpack_event_id(unpack, field);
}

static void unpack_ack(struct unpack *unpack, struct request_ack *ack)
{
    unpack_nil(unpack, "after");
    ack->attachment = unpack_uint(unpack, UINT64_MAX, "the attachment's id");
    ack->up_to = unpack_id_or_nil(unpack, "the event's id");
    ack->ranges = unpack_ranges(unpack);
}

static void unpack_nack(struct unpack *unpack, struct request_nack *nack)
{
    unpack_nil(unpack, "after");
    nack->attachment = unpack_uint(unpack, UINT64_MAX, "the attachment's id");
    nack->ranges = unpack_ranges(unpack);
    nack->delay_ms = unpack_u32(unpack, "delay");
    nack->reason = unpack_text(unpack, "reason");
}

static void unpack_extend(struct unpack *unpack, struct request_extend *extend)
{
    unpack_nil(unpack, "after");
    extend->attachment = unpack_uint(unpack, UINT64_MAX, "the attachment's id");
    extend->ranges = unpack_ranges(unpack);
    extend->is_leaving = unpack_bool(unpack, "whether the client leaves");
}

static void unpack_subscriptions(struct unpack *unpack, struct request_subscriptions *subscriptions)
{
    envelope_unpack_after(unpack, &subscriptions->after);
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    uint64_t mode = which / CHANGE_MODE_FACTOR;
    which = which == WIRE_TUNE_MORE ? SUBSCRIPTIONS_TUNE : which % CHANGE_MODE_FACTOR;
    bool has_modes = which >= SUBSCRIPTIONS_CREATE && which <= SUBSCRIPTIONS_DELETE;
    if (which > SUBSCRIPTIONS_TUNE || mode > (has_modes ? CHANGE_HARMLESS : CHANGE_PLAIN)) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    subscriptions->which = (enum subscriptions_request_kind)which;
    subscriptions->name = unpack_text(unpack, "name");
    subscriptions->after_name = unpack_text(unpack, "the name to start behind");
    subscriptions->mode = (enum change_mode)mode;
    subscriptions->rights = subscriptions->reason = (struct bytes){0};
    subscriptions->is_by_key = subscriptions->has_ended = subscriptions->shows_backoff = false;
    subscriptions->shows_queue = false;
    subscriptions->tuning = (struct tuning){0};
    subscriptions->skips = (struct request_skips){0};
    subscriptions->first_key = subscriptions->last_key = (struct bytes){0};
    unpack_durable_options(unpack, NULL, &subscriptions->definition, &subscriptions->start);
}

static uint32_t unpack_tuning(struct unpack *unpack, uint32_t more, struct tuning *tuning)
{
    const uint8_t *encoded = unpack_bin_exact(unpack, TUNING_LENGTH, "tuning");
    *tuning = encoded ? tuning_decode(encoded) : (struct tuning){0};
    if (more == 1 && (tuning->given & TUNING_ALL) > TUNING_FIRST) {
        unpack_fail(unpack, ERR_INVALID, "the rest of the tuning", "is missing");
    }
    if (more == 1 || !tuning_has_more(tuning)) {
        return 1;
    }
    encoded = unpack_bin_exact(unpack, TUNING_MORE_LENGTH, "the rest of the tuning");
    if (encoded) {
        tuning_decode_more(tuning, encoded);
    }
    return 2;
}

// Returns how many of the `more` optional elements it has taken.
static uint32_t unpack_subscriptions_tail(struct unpack *unpack, uint32_t more,
                                          struct request_subscriptions *subscriptions)
{
    subscriptions->rights = unpack_bin(unpack, "the client's rights");
    if (subscriptions->which <= SUBSCRIPTIONS_SHOW && more > 1) {
        subscriptions->shows_backoff = unpack_bool(unpack, "whether to show the backoff");
        subscriptions->shows_queue = more > 2 && unpack_bool(unpack, "whether to show the queue");
        return more > 2 ? 3 : 2;
    }
    if (subscriptions->which == SUBSCRIPTIONS_TUNE && more > 1) {
        return 1 + unpack_tuning(unpack, more - 1, &subscriptions->tuning);
    }
    if (subscriptions->which != SUBSCRIPTIONS_REPORT || more == 1) {
        return 1;
    }
    subscriptions->reason = unpack_text(unpack, "reason");
    subscriptions->has_ended = more >= 3 && unpack_bool(unpack, "ended");
    if (more >= 4) {
        unpack_skips(unpack, &subscriptions->skips);
    }
    return more < 4 ? more : 4;
}

static void unpack_access(struct unpack *unpack, struct request_access *access)
{
    uint64_t which = unpack_uint(unpack, UINT64_MAX, "which");
    if (which > ACCESS_LOGINS) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "which", "is unknown");
        return;
    }
    access->which = (enum access_request_kind)which;
    access->name = unpack_text(unpack, "name");
    access->rights = unpack_bin(unpack, "rights");
    access->expires_ms = unpack_uint(unpack, UINT64_MAX, "expiry");
}

static void unpack_get(struct unpack *unpack, struct request_get *get)
{
    envelope_unpack_after(unpack, &get->after);
    get->event = envelope_unpack_event_id(unpack, "the event's id");
}

static void unpack_strand(struct unpack *unpack, struct request_strand *strand)
{
    strand->actor = (uint16_t)unpack_uint(unpack, UINT16_MAX, "actor");
    strand->after = unpack_uint(unpack, UINT64_MAX, "the counter to start behind");
}

// --- All of them -------------------------------------------------------------------------------

static void unpack_other(struct unpack *unpack, struct request *request)
{
    if (request->kind == REQUEST_REMOVE) {
        unpack_remove(unpack, &request->remove);
    } else if (request->kind == REQUEST_PARKED) {
        unpack_parked(unpack, &request->parked);
    } else if (request->kind == REQUEST_ERASE) {
        unpack_erase(unpack, &request->erase);
    } else if (request->kind == REQUEST_CLUSTER) {
        unpack_cluster(unpack, &request->cluster);
    } else if (request->kind == REQUEST_STRAND) {
        unpack_strand(unpack, &request->strand);
    } else if (request->kind == REQUEST_ACCESS) {
        unpack_access(unpack, &request->access);
    } else if (request->kind == REQUEST_TAKE) {
        unpack_take(unpack, &request->take);
    } else if (request->kind == REQUEST_EXTEND) {
        unpack_extend(unpack, &request->extend);
    } else if (request->kind == REQUEST_SETTLE) {
        unpack_settle(unpack, &request->settle);
    } else if (request->kind == REQUEST_PENDING) {
        unpack_pending(unpack, &request->pending);
    } else if (request->kind == REQUEST_TIMERS) {
        unpack_timers(unpack, &request->timers);
    } else {
        unpack_retention(unpack, &request->retention);
    }
}

static void unpack_elements(struct unpack *unpack, struct request *request)
{
    switch (request->kind) {
    case REQUEST_PING:
        request->ping = (struct request_ping){0};
        return;
    case REQUEST_STOP:
    case REQUEST_STATUS:
    case REQUEST_BARRIER:
        return;
    case REQUEST_HELLO:
        unpack_hello(unpack, &request->hello);
        return;
    case REQUEST_PRODUCE:
        unpack_produce(unpack, &request->produce);
        return;
    case REQUEST_NUMBERED:
        unpack_numbered(unpack, &request->numbered);
        return;
    case REQUEST_VERSION:
        unpack_version(unpack, &request->version);
        return;
    case REQUEST_PAGE:
        unpack_page(unpack, &request->page);
        return;
    case REQUEST_SUBSCRIBE:
        unpack_subscribe(unpack, &request->subscribe);
        return;
    case REQUEST_CREDIT:
        request->credit.bytes = unpack_uint(unpack, UINT64_MAX, "bytes");
        return;
    case REQUEST_GET:
        unpack_get(unpack, &request->get);
        return;
    case REQUEST_LAST:
        unpack_last(unpack, &request->last);
        return;
    case REQUEST_NEIGHBOR:
        unpack_neighbor(unpack, &request->neighbor);
        return;
    case REQUEST_NAMESPACES:
        unpack_namespaces(unpack, &request->namespaces);
        return;
    case REQUEST_ATTACH:
        unpack_attach(unpack, &request->attach);
        return;
    case REQUEST_ACK:
        unpack_ack(unpack, &request->ack);
        return;
    case REQUEST_NACK:
        unpack_nack(unpack, &request->nack);
        return;
    case REQUEST_SUBSCRIPTIONS:
        unpack_subscriptions(unpack, &request->subscriptions);
        return;
    case REQUEST_CLUSTER:
    case REQUEST_STRAND:
    case REQUEST_ACCESS:
    case REQUEST_REMOVE:
    case REQUEST_PARKED:
    case REQUEST_ERASE:
    case REQUEST_RETENTION:
    case REQUEST_TAKE:
    case REQUEST_EXTEND:
    case REQUEST_SETTLE:
    case REQUEST_PENDING:
    case REQUEST_TIMERS:
        unpack_other(unpack, request);
        return;
    }
}

// Elements that came later and may be missing; returns how many of `more` they are.
static uint32_t unpack_tail(struct unpack *unpack, uint32_t more, struct request *request)
{
    uint32_t taken = 0;
    if (request->kind == REQUEST_HELLO && more >= 1) {
        request->hello.token =
            unpack_bin_within(unpack, TOKEN_LENGTH, JWT_TEXT_LENGTH_MAX, "token");
        taken = 1;
    } else if (request->kind == REQUEST_PING && more >= 1) {
        request->ping.last_id = unpack_last_id(unpack);
        taken = 1;
    } else if (request->kind == REQUEST_PRODUCE && more >= 1) {
        taken = unpack_produce_tail(unpack, more, &request->produce);
    } else if (request->kind == REQUEST_ATTACH && more >= 1) {
        request->attach.client = unpack_text(unpack, "the client");
        if (more >= 2) {
            request->attach.rights = unpack_bin(unpack, "the client's rights");
        }
        taken = more < 2 ? more : 2;
    } else if (request->kind == REQUEST_SUBSCRIBE && more >= 1) {
        request->subscribe.accounted = unpack_bin(unpack, "accounted");
        taken = 1;
    } else if (request->kind == REQUEST_NUMBERED && more >= 1) {
        taken = unpack_numbered_tail(unpack, more, &request->numbered);
    } else if (request->kind == REQUEST_SUBSCRIPTIONS && more >= 1) {
        taken = unpack_subscriptions_tail(unpack, more, &request->subscriptions);
    } else if (request->kind == REQUEST_TAKE && more >= 1) {
        request->take.per_key_max = unpack_u32(unpack, "events per key");
        request->take.bytes_max = more >= 2 ? unpack_u32(unpack, "bytes at most") : 0;
        taken = more < 2 ? more : 2;
    } else if (request->kind == REQUEST_REMOVE && more >= 1) {
        request->remove.clock_ms = unpack_uint(unpack, UINT64_MAX, "the clock");
        request->remove.is_tree = more >= 2 && unpack_bool(unpack, "tree");
        taken = more < 2 ? more : 2;
    } else if (request->kind == REQUEST_RETENTION) {
        taken = unpack_retention_tail(unpack, more, &request->retention);
    }
    return taken;
}

int request_decode(struct bytes message, struct request *request_out, struct reason *reason)
{
    struct envelope envelope;
    envelope_unpack(&envelope, message);
    request_out->id = envelope.id;
    if (!envelope.unpack.err && envelope.id == 0) {
        unpack_fail(&envelope.unpack, ERR_INVALID, "id", "is 0");
    }
    if (envelope.unpack.err) {
        return envelope_close(&envelope, 0, "message", reason);
    }
    uint64_t kind = envelope.kind == WIRE_KIND_PARK             ? REQUEST_NACK
                    : envelope.kind == WIRE_KIND_DOT_NAMESPACES ? REQUEST_NAMESPACES
                                                                : envelope.kind;
    const struct request_type *type = request_type_of(kind);
    if (!type->name) {
        int err = envelope_close(&envelope, 0, "message", reason);
        return err ? err
                   : reason_set(reason, MESSAGE_UNKNOWN_KIND, "unknown kind of request: %llu",
                                (unsigned long long)envelope.kind);
    }
    request_out->kind = (enum request_kind)kind;
    if (kind == REQUEST_NACK) {
        request_out->nack.parks = envelope.kind == WIRE_KIND_PARK;
    } else if (kind == REQUEST_NAMESPACES) {
        request_out->namespaces.dots = envelope.kind == kind ? DOTS_SKIPPED : DOTS_MATCHED;
    }
    uint32_t elements = type->elements;
    envelope_require(&envelope, elements);
    unpack_elements(&envelope.unpack, request_out);
    if (!envelope.unpack.err) {
        elements += unpack_tail(&envelope.unpack, envelope.elements - elements, request_out);
    }
    bool has_more = !envelope.unpack.err && envelope.elements > elements;
    int err = envelope_close(&envelope, elements, type->name, reason);
    if (err == 0 && has_more && request_is_irreversible(request_out)) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "%s: nothing was done, because this node does not know all elements of "
                          "the request: upgrade the node",
                          type->name);
    }
    return err;
}
