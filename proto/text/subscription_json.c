// Numbers that only the coordinator knows are null if it did not answer, because 0 would be wrong.

#include "proto/text/subscription_json.h"

#include <inttypes.h>

#include "proto/model/events/namespace.h"
#include "proto/text/calendar.h"
#include "proto/text/rate.h"

static const char *truth_text(bool value)
{
    return value ? "true" : "false";
}

static void write_id(struct json_writer *to, const char *key, struct event_id id)
{
    char text[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id, text);
    json_write_format(to, ",\"%s\":", key);
    if (event_id_is_none(id)) {
        json_write(to, "null");
    } else {
        json_write_string(to, bytes_of_text(text));
    }
}

static void write_entries(struct json_writer *to, const struct subscription_definition *definition,
                          bool is_exact)
{
    const char *comma = "";
    json_write(to, is_exact ? ",\"names\":[" : ",\"patterns\":[");
    for (uint32_t i = 0; i < definition->entries_count; i++) {
        if (definition->entries[i].is_exact == is_exact) {
            json_write_field(to, comma, definition->entries[i].text);
            comma = ",";
        }
    }
    json_write(to, "]");
}

static void write_matches(struct json_writer *to, const struct subscription_definition *definition,
                          bool is_any)
{
    const char *start = "{\"key\":";
    json_write(to, is_any ? ",\"any_attributes\":[" : ",\"attributes\":[");
    for (uint32_t i = 0; i < definition->attributes_count; i++) {
        const struct attribute_match *match = &definition->attributes[i];
        if (match->is_any != is_any) {
            continue;
        }
        json_write_field(to, start, match->name);
        start = ",{\"key\":";
        if (utf8_is_valid(match->value)) {
            json_write_field(to, ",\"value\":", match->value);
        } else {
            json_write(to, ",\"value_base64\":");
            to->err = to->err != 0 ? to->err : json_append_base64(to->out, match->value);
        }
        json_write(to, "}");
    }
    json_write(to, "]");
}

static void write_group_key(struct json_writer *to,
                            const struct subscription_definition *definition)
{
    json_write(to, ",\"group_key\":\"");
    if (definition->key == GROUP_KEY_COMPONENTS) {
        json_write_format(to, "%" PRIu32, definition->key_components);
    } else if (definition->key == GROUP_KEY_ATTRIBUTE) {
        json_write(to, "attribute:");
        to->err = to->err != 0 ? to->err : json_append_text(to->out, definition->key_attribute);
    } else {
        json_write(to, definition->key == GROUP_KEY_NAMESPACE ? "namespace" : "none");
    }
    json_write(to, "\"");
}

static void write_definition(struct json_writer *to,
                             const struct subscription_definition *definition)
{
    write_entries(to, definition, false);
    write_entries(to, definition, true);
    write_matches(to, definition, false);
    write_matches(to, definition, true);
    if (definition->timestamp_min_ms > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(definition->timestamp_min_ms, time);
        json_write_format(to, ",\"not_before\":\"%s\"", time);
    } else {
        json_write(to, ",\"not_before\":null");
    }
    json_write_format(to, ",\"order\":\"%s\"", definition->is_stable_order ? "stable" : "arrival");
    write_group_key(to, definition);
    json_write_format(to, ",\"concurrency\":%" PRIu32 ",\"attempts\":%" PRIu32,
                      definition->concurrency, definition->attempts);
    json_write_format(to, ",\"ack_wait_ms\":%" PRIu32 ",\"checkpoint_every\":%" PRIu32,
                      definition->ack_wait_ms, definition->checkpoint_every);
    json_write_format(to, ",\"checkpoint_after_ms\":%" PRIu32 ",\"queue\":%" PRIu32,
                      definition->checkpoint_after_ms, definition->queue);
    json_write_format(to, ",\"transient\":%s", truth_text(definition->is_transient));
    const struct retry_backoff backoff =
        retry_backoff_resolve(definition->backoff, definition->is_numbered);
    json_write_format(to, ",\"retry_delay_ms\":%" PRIu32 ",\"retry_delay_max_ms\":%" PRIu32,
                      backoff.delay_ms, retry_backoff_max_ms(backoff));
    json_write_format(to, ",\"paused\":%s,\"rate\":", truth_text(definition->is_paused));
    if (definition->rate_events > 0) {
        const struct rate_text rate =
            rate_format((struct rate){definition->rate_events, definition->rate_period_ms});
        json_write_string(to, bytes_of_text(rate.text));
    } else {
        json_write(to, "null");
    }
}

static void write_number(struct json_writer *to, const char *key, uint64_t number, bool is_known)
{
    if (is_known) {
        json_write_format(to, ",\"%s\":%" PRIu64, key, number);
    } else {
        json_write_format(to, ",\"%s\":null", key);
    }
}

void subscription_json_open(struct json_writer *to, const struct subscription_row *row,
                            struct bytes cursor_text, bool has_lag)
{
    bool is_known = row->flags & SUBSCRIPTION_ROW_COORDINATED;
    bool is_lag_known = !(row->flags & SUBSCRIPTION_ROW_LAG_UNKNOWN);
    json_write_field(to, "{\"name\":", row->name);
    write_id(to, "generation", row->generation);
    write_definition(to, &row->definition);
    json_write_field(to, ",\"cursor\":", cursor_text);
    write_number(to, "lag_events", row->lag_events, has_lag && is_lag_known);
    write_number(to, "void_creations", row->voids, true);
    write_id(to, "void_last", row->void_last);
    write_number(to, "lag_ms", row->lag_ms, is_known && is_lag_known);
    write_number(to, "coordinator", row->coordinator, is_known);
    write_number(to, "consumers", row->consumers, is_known);
    write_number(to, "in_flight", row->in_flight, is_known);
    write_number(to, "waiting", row->waiting, is_known);
    write_number(to, "delayed", row->delayed, row->flags & SUBSCRIPTION_ROW_DELAYED_KNOWN);
    write_number(to, "delivered", row->delivered, is_known);
    write_number(to, "redelivered", row->redelivered, is_known);
    write_number(to, "acknowledged", row->acked, is_known);
    write_number(to, "parked", row->parked, is_known);
    json_write_format(to, ",\"at_open_limit\":%s",
                      truth_text(row->flags & SUBSCRIPTION_ROW_AT_OPEN_LIMIT));
    json_write_format(to, ",\"skips_leading_dots\":%s",
                      truth_text(subscription_definition_skips_dots(&row->definition)));
}

void subscription_json_write_consumer(struct json_writer *to,
                                      const struct subscription_consumer *consumer)
{
    json_write_field(to, "{\"client\":", consumer->client);
    write_number(to, "number", consumer->id, true);
    write_number(to, "actor", consumer->actor, true);
    write_number(to, "in_flight", consumer->in_flight, true);
    write_number(to, "attached_ms", consumer->attached_ms, true);
    write_number(to, "delivered", consumer->delivered, true);
    write_number(to, "acknowledged", consumer->acked, true);
    json_write(to, "}");
}

void gone_json_write_keys(struct json_writer *to, struct bytes names, struct bytes up_to_text,
                          uint32_t flags)
{
    json_write_field(to, "\"names\":", names);
    json_write_field(to, ",\"up_to\":", up_to_text);
    json_write_format(to, ",\"partial\":%s,\"lost\":%s,\"others\":%s",
                      truth_text(flags & GONE_PARTLY), truth_text(flags & GONE_LOST),
                      truth_text(flags & GONE_SEVERAL));
    json_write(to, flags & GONE_MAYBE ? ",\"maybe\":true" : "");
}

void gone_json_write_numbers(struct json_writer *to, struct number_range numbers)
{
    if (numbers.last > 0) {
        write_number(to, "first_number", numbers.first, numbers.first > 0);
        write_number(to, "last_number", numbers.last, true);
    }
}

// Whether it may match names in /.links only because it has the old rule.
static bool reaches_links(const struct policy *policy)
{
    struct glob *own = NULL;
    struct glob *sparing = NULL;
    bool reaches = policy->dots == DOTS_SKIPPED &&
                   (glob_compile(policy->glob, &own, NULL) ||
                    glob_compile_with(policy->glob, DOTS_MATCHED_BUT_LINKS, &sparing, NULL) ||
                    !glob_covers(sparing, own));
    glob_free(own);
    glob_free(sparing);
    return reaches;
}

void policy_json_write_dots(struct json_writer *to, const struct policy *policy)
{
    if (glob_pattern_skips_dots(policy->glob, policy->dots)) {
        json_write(to, ",\"skips_leading_dots\":true");
    }
    if (reaches_links(policy)) {
        json_write(to, ",\"reaches_links\":true");
    }
}

void policy_json_write(struct json_writer *to, const struct policy *policy)
{
    json_write_field(to, "{\"pattern\":", policy->glob);
    write_number(to, "age_ms", policy->age_ms, policy->age_ms != 0);
    write_number(to, "events", policy->events, policy->events != 0);
    write_number(to, "bytes", policy->bytes, policy->bytes != 0);
    write_number(to, "last", policy->last, policy->last != 0);
    struct bytes name;
    struct bytes rest = policy->done_by;
    for (const char *start = ",\"done_by\":["; policy_next_name(&rest, &name); start = ",") {
        json_write_field(to, start, name);
    }
    if (policy->done_by.length > 0) {
        json_write(to, "]");
        write_number(to, "keep_ms", policy->keep_ms, policy->keep_ms != 0);
    }
    if (policy->keep_after_done_ms != 0) {
        write_number(to, "keep_after_done_ms", policy->keep_after_done_ms, true);
    }
    if (policy->obstacle.length > 0) {
        json_write_field(to, ",\"obstacle\":", policy->obstacle);
    }
    policy_json_write_dots(to, policy);
    json_write(to, "}");
}

void skipped_json_write(struct json_writer *to, const struct skipped_jobs *jobs, struct bytes text)
{
    json_write_format(to, "{\"events\":%" PRIu64 ",\"removed\":%" PRIu64 ",\"at_least\":%s",
                      jobs->events, jobs->removed, jobs->is_at_least ? "true" : "false");
    json_write_field(to, ",\"text\":", text);
    json_write(to, "}");
}
