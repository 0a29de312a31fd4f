// Numbers that only the coordinator knows are shown as "-", in JSON as null, when it was not asked
// or did not answer: 0 would be a lie.

#include "client-cli/subscriptions/subscriptions_print.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/gone_notices.h"
#include "client-cli/common/matches.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/subscriptions/definition_found.h"
#include "proto/text/calendar.h"
#include "proto/text/rate.h"
#include "proto/text/subscription_json.h"

static int seconds(struct output *output, uint64_t ms)
{
    return output_text(output, "%" PRIu64 ".%03u s", ms / 1000, (unsigned)(ms % 1000));
}

static int print_attributes(struct output *output, const struct weir_attribute *attributes,
                            size_t count)
{
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        const struct weir_attribute *attribute = &attributes[i];
        err = output_text(output, " ");
        err = err != 0 ? err : status_append_plain(&output->buffer, attribute->key);
        err = err != 0 ? err : output_text(output, "=");
        err = err != 0 ? err
              : weir_is_text(attribute->value)
                  ? status_append_plain(&output->buffer, attribute->value)
                  : output_text(output, "(bytes)");
    }
    return err;
}

// Globs, exact names and attributes, separated by blanks.
static int wanted(struct output *output, const struct weir_definition *definition)
{
    int err = 0;
    size_t count = definition->patterns_count + definition->names_count;
    if (count == 0) {
        err = output_text(output, "/**/*");
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        const char *name = i < definition->patterns_count
                               ? definition->patterns[i]
                               : definition->names[i - definition->patterns_count];
        err = i > 0 ? output_text(output, " ") : 0;
        err = err != 0 ? err : status_append_plain(&output->buffer, weir_text(name));
    }
    if (err == 0) {
        err = print_attributes(output, definition->attributes, definition->attributes_count);
    }
    if (err != 0 || definition->any_attributes_count == 0) {
        return err;
    }
    err = output_text(output, ", any of");
    return err != 0 ? err
                    : print_attributes(output, definition->any_attributes,
                                       definition->any_attributes_count);
}

static const char *dots_remark(const struct weir_subscription_row *row)
{
    return row->skips_leading_dots ? " (skips leading dots)" : "";
}

int subscriptions_print_head(struct output *output)
{
    return output_text(output, "%12s %14s %9s %9s %9s  %s\n", "LAG", "LAG TIME", "CONSUMERS",
                       "IN FLIGHT", "PARKED", "NAME");
}

int subscriptions_print_line(struct output *output, const struct weir_subscription_row *row,
                             const char *parked)
{
    int err = row->is_lag_unknown ? output_text(output, "%12s ", "unknown")
                                  : output_text(output, "%12" PRIu64 " ", row->lag_events);
    if (err == 0 && row->is_coordinated) {
        char lag[32];
        snprintf(lag, sizeof lag, "%" PRIu64 ".%03u s", row->lag_ms / 1000,
                 (unsigned)(row->lag_ms % 1000));
        err = output_text(output, "%14s %9" PRIu32 " %9" PRIu64 " %9s  ",
                          row->is_lag_unknown ? "-" : lag, row->consumers, row->in_flight, parked);
    } else if (err == 0) {
        err = output_text(output, "%14s %9s %9s %9s  ", "-", "-", "-", parked);
    }
    err = err != 0 ? err : status_append_plain(&output->buffer, row->name);
    return err != 0
               ? err
               : output_text(output, "%s%s\n", row->is_paused ? " (paused)" : "", dots_remark(row));
}

static int print_backoff(struct output *output, const struct weir_subscription_row *row)
{
    const struct retry_backoff backoff =
        retry_backoff_resolve(definition_backoff(row->definition), row->is_redis_group);
    int err = output_text(output, "\n  retry delay  ");
    if (backoff.delay_ms == 0) {
        return err != 0 ? err : output_text(output, "none");
    }
    err = err != 0 ? err : seconds(output, backoff.delay_ms);
    err = err != 0 ? err : output_text(output, ", doubling up to ");
    return err != 0 ? err : seconds(output, retry_backoff_max_ms(backoff));
}

static int print_pacing(struct output *output, const struct weir_subscription_row *row)
{
    const struct rate_text rate = rate_format((struct rate){row->rate_events, row->rate_period_ms});
    int err = row->rate_events > 0 ? output_text(output, "\n  rate limit   %s", rate.text) : 0;
    if (err != 0 || !row->is_paused) {
        return err;
    }
    return output_text(
        output,
        "\n  state        paused: it delivers nothing until `weir subscriptions set --resume'");
}

static int print_key(struct output *output, const struct weir_definition *definition)
{
    switch (definition->key) {
    case WEIR_KEY_NONE:
        return output_text(output, "none");
    case WEIR_KEY_NAMESPACE:
        return output_text(output, "namespace");
    case WEIR_KEY_COMPONENTS:
        return output_text(output, "%" PRIu32, definition->key_components);
    case WEIR_KEY_ATTRIBUTE: {
        int err = output_text(output, "attribute:");
        return err != 0
                   ? err
                   : status_append_plain(&output->buffer, weir_text(definition->key_attribute));
    }
    }
    return output_text(output, "unknown");
}

static int print_definition(struct output *output, const struct weir_subscription_row *row)
{
    const struct weir_definition *definition = row->definition;
    char generation[WEIR_ID_TEXT_SIZE];
    weir_id_format(row->generation, generation);
    int err = status_append_plain(&output->buffer, row->name);
    err = err != 0 ? err : output_text(output, "\n  generation   %s\n  wants        ", generation);
    err = err != 0 ? err : wanted(output, definition);
    err = err != 0 ? err : output_text(output, "%s", dots_remark(row));
    if (err == 0 && definition->time_min_ms > 0) {
        char time[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(definition->time_min_ms, time);
        err = output_text(output, ", not before %s", time);
    }
    err = err != 0 ? err
                   : output_text(output, "\n  order        %s\n  group key    ",
                                 definition->order == WEIR_ORDER_STABLE ? "stable" : "arrival");
    err = err != 0 ? err : print_key(output, definition);
    err = err != 0 ? err
                   : output_text(output, "\n  concurrency  %" PRIu32 "\n  attempts     ",
                                 definition->concurrency);
    if (err == 0 && definition->attempts == WEIR_ATTEMPTS_FOR_EVER) {
        err = output_text(output, "for ever");
    } else if (err == 0) {
        err = output_text(output, "%" PRIu32, definition->attempts);
    }
    err = err != 0 ? err : output_text(output, "\n  ack wait     ");
    err = err != 0 ? err : seconds(output, definition->ack_wait_ms);
    err = err != 0 ? err : print_backoff(output, row);
    err = err != 0 ? err : print_pacing(output, row);
    if (definition->is_transient) {
        err = err != 0 ? err : output_text(output, "\n  checkpoints  none: transient");
    } else {
        err = err != 0 ? err
                       : output_text(output, "\n  checkpoints  every %" PRIu32 " events, or after ",
                                     definition->checkpoint_every);
        err = err != 0 ? err : seconds(output, definition->checkpoint_after_ms);
    }
    return err != 0 ? err : output_text(output, "\n  queue        %" PRIu32, definition->queue);
}

static int print_coordinated(struct output *output, const struct weir_subscription_row *row)
{
    if (!row->is_coordinated) {
        return output_text(output, "  coordinator  none known: the subscription is idle, or its "
                                   "coordinator has not answered\n");
    }
    int err =
        output_text(output,
                    "  coordinator  actor %u\n  consumers    %" PRIu32 "\n  in flight    %" PRIu64
                    "\n  waiting      %" PRIu64 "\n  delivered    %" PRIu64 ", %" PRIu64
                    " of them repeated\n  acknowledged %" PRIu64 "\n  parked       %" PRIu64,
                    row->coordinator, row->consumers, row->in_flight, row->waiting, row->delivered,
                    row->redelivered, row->acked, row->parked);
    if (err == 0 && row->parked > 0) {
        err = output_text(output, " in /$weir/parked/");
        err = err != 0 ? err : status_append_plain(&output->buffer, row->name);
        err = err != 0 ? err : output_text(output, ", retried or not");
    }
    if (err == 0 && row->is_at_open_limit) {
        err = output_text(output,
                          "\n  stopped      at its limit of %d unfinished events: no new event is "
                          "delivered until some are acknowledged, parked or removed",
                          GROUP_OPEN_MAX);
    }
    return err != 0 ? err : output_text(output, "\n");
}

static int print_consumers(struct output *output, const struct weir_result *result)
{
    const struct weir_subscription_consumer *consumer;
    int err;
    while ((err = weir_result_consumer(result, &consumer)) == 0) {
        err = output_text(output, "  consumer     ");
        err = err != 0 ? err : status_append_plain(&output->buffer, consumer->client);
        err = err != 0 ? err
                       : output_text(output,
                                     "%sat actor %u: %" PRIu32 " in flight, %" PRIu64
                                     " delivered, %" PRIu64 " acknowledged, for ",
                                     consumer->client.length > 0 ? ", " : "", consumer->actor,
                                     consumer->in_flight, consumer->delivered, consumer->acked);
        err = err != 0 ? err : seconds(output, consumer->attached_ms);
        err = err != 0 ? err : output_text(output, "\n");
        if (err != 0) {
            return err;
        }
    }
    return err == WEIR_NOTHING ? 0 : err;
}

static int print_gone(struct output *output, const struct weir_gone *gone)
{
    if (output_text(output, "  last notice  ") != 0 ||
        gone_append_text(&output->buffer, gone) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

static int print_lag(struct output *output, const struct weir_subscription_row *row)
{
    if (row->is_lag_unknown) {
        return output_text(output, "  lag          unknown: see weir cluster status\n");
    }
    if (output_text(output, "  lag          %" PRIu64 " event%s", row->lag_events,
                    row->lag_events == 1 ? "" : "s") != 0) {
        return ERR_MEMORY;
    }
    // Only a coordinator knows the time.
    if (row->is_coordinated &&
        (output_text(output, ", ") != 0 || seconds(output, row->lag_ms) != 0)) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

int subscriptions_print_whole(struct output *output, const struct weir_subscription_row *row,
                              const struct weir_result *result)
{
    int err = print_definition(output, row);
    if (err != 0 || output_text(output, "\n  position     %s\n", row->cursor) != 0 ||
        print_lag(output, row) != 0 ||
        (row->is_delayed_known &&
         output_text(output, "  delayed      %" PRIu64 "\n", row->delayed) != 0)) {
        return ERR_MEMORY;
    }
    err = print_coordinated(output, row);
    err = err != 0 ? err : print_consumers(output, result);
    if (err == 0 && row->gone) {
        err = print_gone(output, row->gone);
    }
    if (err == 0 && row->voids > 0) {
        char last[WEIR_ID_TEXT_SIZE];
        weir_id_format(row->void_last, last);
        err = output_text(output,
                          "  void         %" PRIu32
                          " (created although it already existed), the last one %s\n",
                          row->voids, last);
    }
    return err;
}

// --- JSON --------------------------------------------------------------------------------------

static void convert_definition(const struct weir_definition *from,
                               struct subscription_definition *to)
{
    static const enum group_key_kind keys[] = {[WEIR_KEY_NONE] = GROUP_KEY_NONE,
                                               [WEIR_KEY_NAMESPACE] = GROUP_KEY_NAMESPACE,
                                               [WEIR_KEY_COMPONENTS] = GROUP_KEY_COMPONENTS,
                                               [WEIR_KEY_ATTRIBUTE] = GROUP_KEY_ATTRIBUTE};
    *to = (struct subscription_definition){
        .entries_count = (uint32_t)(from->patterns_count + from->names_count),
        .timestamp_min_ms = from->time_min_ms,
        .is_stable_order = from->order == WEIR_ORDER_STABLE,
        .is_transient = from->is_transient,
        .key = keys[from->key],
        .key_components = from->key_components,
        .key_attribute = bytes_of_text(from->key_attribute ? from->key_attribute : ""),
        .concurrency = from->concurrency,
        .attempts = from->attempts == WEIR_ATTEMPTS_FOR_EVER ? 0 : from->attempts,
        .ack_wait_ms = from->ack_wait_ms,
        .checkpoint_every = from->checkpoint_every,
        .checkpoint_after_ms = from->checkpoint_after_ms,
        .queue = from->queue,
        .backoff = definition_backoff(from),
    };
    assert(to->entries_count <= PATTERNS_MAX);
    for (size_t i = 0; i < to->entries_count; i++) {
        bool is_exact = i >= from->patterns_count;
        const char *text = is_exact ? from->names[i - from->patterns_count] : from->patterns[i];
        to->entries[i] = (struct filter_entry){.text = bytes_of_text(text), .is_exact = is_exact};
    }
    to->attributes_count = matches_of_definition(from, to->attributes);
}

static void json_consumers(struct json_writer *to, const struct weir_result *result)
{
    const struct weir_subscription_consumer *from;
    const char *comma = "";
    int outcome;
    json_write(to, ",\"attached\":[");
    while ((outcome = weir_result_consumer(result, &from)) == 0) {
        const struct subscription_consumer consumer = {.id = from->number,
                                                       .actor = from->actor,
                                                       .in_flight = from->in_flight,
                                                       .attached_ms = from->attached_ms,
                                                       .delivered = from->delivered,
                                                       .acked = from->acked,
                                                       .client = bytes_from(from->client)};
        json_write(to, comma);
        subscription_json_write_consumer(to, &consumer);
        comma = ",";
    }
    json_write(to, "]");
    if (to->err == 0 && outcome != WEIR_NOTHING) {
        to->err = outcome;
    }
}

static void json_gone(struct json_writer *to, const struct weir_gone *gone)
{
    if (!gone) {
        json_write(to, ",\"gone\":null");
        return;
    }
    json_write(to, ",\"gone\":{");
    gone_json_write_keys(to, bytes_from(gone->names), bytes_of_text(gone->up_to),
                         (gone->is_partial ? GONE_PARTLY : 0U) | (gone->is_lost ? GONE_LOST : 0U) |
                             (gone->has_others ? GONE_SEVERAL : 0U));
    json_write(to, "}");
}

int subscriptions_print_json(struct output *output, const struct weir_subscription_row *row,
                             const struct weir_result *result)
{
    struct json_writer to = {.out = &output->buffer};
    struct subscription_row converted = {
        .name = bytes_from(row->name),
        .generation = id_from(row->generation),
        .lag_events = row->lag_events,
        .lag_ms = row->lag_ms,
        .voids = row->voids,
        .void_last = id_from(row->void_last),
        .flags = (row->is_coordinated ? (uint32_t)SUBSCRIPTION_ROW_COORDINATED : 0) |
                 (row->is_lag_unknown ? (uint32_t)SUBSCRIPTION_ROW_LAG_UNKNOWN : 0) |
                 (row->is_at_open_limit ? (uint32_t)SUBSCRIPTION_ROW_AT_OPEN_LIMIT : 0) |
                 (row->is_delayed_known ? (uint32_t)SUBSCRIPTION_ROW_DELAYED_KNOWN : 0),
        .delayed = row->delayed,
        .coordinator = row->coordinator,
        .consumers = row->consumers,
        .in_flight = row->in_flight,
        .waiting = row->waiting,
        .delivered = row->delivered,
        .redelivered = row->redelivered,
        .acked = row->acked,
        .parked = row->parked,
    };
    convert_definition(row->definition, &converted.definition);
    subscription_definition_set_dots(&converted.definition,
                                     row->skips_leading_dots ? DOTS_SKIPPED : DOTS_MATCHED);
    converted.definition.is_numbered = row->is_redis_group;
    converted.definition.is_paused = row->is_paused;
    converted.definition.rate_events = row->rate_events;
    converted.definition.rate_period_ms = row->rate_period_ms;
    subscription_json_open(&to, &converted, bytes_of_text(row->cursor), true);
    if (result) {
        json_consumers(&to, result);
        json_gone(&to, row->gone);
    }
    json_write(&to, "}\n");
    return to.err;
}
