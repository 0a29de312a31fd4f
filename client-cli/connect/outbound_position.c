#include "client-cli/connect/outbound_position.h"

#include <stdlib.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/connect/deferred_position.h"
#include "client-cli/follow/link_scan.h"

enum { SAFE_POINTS_PER_BATCH = 4 };

// --- The position ------------------------------------------------------------------------------

uint32_t outbound_bookmark_owner(const struct outbound *out)
{
    return out->position.cursor ? out->position.owner : out->sink->owner;
}

enum run_outcome outbound_claim_bookmark(struct outbound *out, const char *cursor)
{
    return run_claim_bookmark(out->run, outbound_bookmark_owner(out), out->sink->patterns, cursor);
}

enum run_outcome outbound_load_position(struct outbound *out, struct connect_position *position)
{
    return outbound_is_projection(out)
               ? out->sink->load(out->sink, position)
               : deferred_position_load(out->run, out->sink, out->definition, position);
}

// Preparing a broker's ids takes no request, because the connection knows the restores.
static enum run_outcome write_with_ids(struct outbound *out, struct sink_batch *batch)
{
    struct connect_run *run = out->run;
    __attribute__((cleanup(message_ids_deinit))) struct message_ids ids = {0};
    if (!outbound_is_projection(out) && batch->count > 0 &&
        connect_ids_are_unique(run->options, batch->next->has_unique_ids)) {
        struct reason reason = {0};
        int err = message_ids_init(&ids, &run->node.cluster, &reason);
        if (err) {
            return err == ERR_MEMORY ? run_check_node(run, err)
                                     : run_fail(run, RUN_OUTAGE, "%s", reason.text);
        }
    }
    batch->ids = &ids;
    enum run_outcome outcome = out->sink->write(out->sink, batch);
    batch->ids = NULL;
    return outcome;
}

enum run_outcome outbound_store_batch(struct outbound *out, struct sink_batch *batch,
                                      const char *cursor)
{
    struct connect_position next = {
        .version = out->position.version + 1,
        .definition = out->definition,
        .owner = outbound_bookmark_owner(out),
        .has_unique_ids = !out->position.cursor || out->position.has_unique_ids,
        .cursor = strdup(cursor),
    };
    if (!next.cursor) {
        return run_check_node(out->run, ERR_MEMORY);
    }
    memcpy(next.cluster, out->run->node.cluster.id, sizeof next.cluster);
    batch->previous = &out->position;
    batch->next = &next;
    batch->refused = SIZE_MAX;
    enum run_outcome outcome = write_with_ids(out, batch);
    batch->next = NULL;
    bool blames_event = outcome == RUN_MISFIT && (batch->count > 0 || batch->continues);
    if (outcome == RUN_OK && batch->receipt.length > 0) {
        next.receipt = strndup((const char *)batch->receipt.data, batch->receipt.length);
        outcome = run_check_node(out->run, next.receipt ? 0 : ERR_MEMORY);
    }
    if (outcome == RUN_OK && !outbound_is_projection(out)) {
        outcome = deferred_position_store(out->run, out->sink, &out->position, &next);
    }
    if (outcome != RUN_OK) {
        connect_position_deinit(&next);
        return outcome == RUN_MISFIT && !blames_event ? RUN_STOP : outcome;
    }
    connect_position_deinit(&out->position);
    out->position = next;
    out->refresh_at = instant_add(clock_now(), duration_ms(OUTBOUND_REFRESH_MS));
    return RUN_OK;
}

enum run_outcome outbound_store_position(struct outbound *out, const char *cursor)
{
    return outbound_store_batch(out, &(struct sink_batch){0}, cursor);
}

static enum run_outcome compare_position(struct outbound *out, const struct connect_position *found)
{
    const struct connect_position *known = &out->position;
    if (found->version < known->version) {
        return run_fail(out->run, RUN_OUTAGE, "the position has gone back, as after a restore");
    }
    if (found->version > known->version ||
        (found->cursor && !deferred_position_matches(found, known->cursor))) {
        return run_fail(out->run, RUN_CONFLICT, "another process has moved the position");
    }
    return found->cursor ? RUN_OK : outbound_store_position(out, known->cursor);
}

enum run_outcome outbound_confirm_position(struct outbound *out)
{
    struct connect_position found = {0};
    enum run_outcome outcome = outbound_load_position(out, &found);
    if (outcome == RUN_OK) {
        outcome = compare_position(out, &found);
    }
    connect_position_deinit(&found);
    return outcome;
}

// --- Subscriptions -----------------------------------------------------------------------------

struct weir_subscribe_options outbound_select_events(const struct outbound *out,
                                                     enum weir_start start)
{
    return (struct weir_subscribe_options){.patterns = out->sink->patterns->texts,
                                           .patterns_count = out->sink->patterns->count,
                                           .start = start};
}

enum run_outcome outbound_find_cursor(struct outbound *out, struct weir_subscribe_options start,
                                      char **cursor_out)
{
    return run_check_node(out->run, link_scan_find_start(&out->run->node, start, cursor_out));
}

enum run_outcome outbound_replace_subscription(struct connect_run *run,
                                               struct weir_subscribe_options options)
{
    struct link_end *node = &run->node;
    if (node->subscription != 0 && weir_unsubscribe(node->weir, node->subscription) != 0) {
        return run_check_node(run, ERR_MEMORY);
    }
    node->subscription = 0;
    return run_check_node(run, link_end_subscribe(node, options));
}

enum run_outcome outbound_read_from_position(struct outbound *out)
{
    struct weir_subscribe_options options = outbound_select_events(out, WEIR_START_CURSOR);
    options.start_cursor = out->position.cursor;
    options.stop = out->goal ? WEIR_STOP_CURSOR : WEIR_STOP_NEVER;
    options.stop_cursor = out->goal;
    options.order = out->run->options->order;
    options.heartbeat_ms = RUN_RECHECK_MS;
    options.has_marks = options.order == WEIR_ORDER_STABLE;
    out->reading =
        (struct reading){.recheck_at = instant_add(clock_now(), duration_ms(RUN_RECHECK_MS))};
    if (outbound_is_projection(out)) {
        out->reading.has_all_safe_points = outbound_is_near_misfit(out);
        options.safe_point_events =
            outbound_is_near_misfit(out) ? 1 : out->sink->events_max / SAFE_POINTS_PER_BATCH;
    }
    outbound_batch_clear(&out->batch);
    return outbound_replace_subscription(out->run, options);
}

bool outbound_tells_of_loss(const struct weir_notice *notice)
{
    const struct weir_gone *gone = notice->kind == WEIR_NOTICE_MARK ? notice->mark->gone : NULL;
    return gone && (gone->has_others || !link_folder_has(gone->names.data, gone->names.length));
}

enum run_outcome outbound_fail_gone(struct connect_run *run, const struct weir_gone *gone,
                                    const char *sequel)
{
    struct buffer text = {0};
    enum run_outcome outcome =
        gone_append_text(&text, gone) != 0
            ? run_check_node(run, ERR_MEMORY)
            : run_fail(run, RUN_GONE, "%.*s%s%s", (int)text.length, (const char *)text.data,
                       gone_likely_cause(gone), sequel);
    buffer_deinit(&text);
    return outcome;
}
