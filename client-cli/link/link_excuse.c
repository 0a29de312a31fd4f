// A site sees a link that only receives by its position alone. Without a word there, a link that
// waits for its hub would look like a dead one.
//
// The position keeps its cursor and expects its version, so it cannot lose or double an event. That
// of another process is replaced only when it is overdue. The new one names no process, so a
// standby with a working line goes on from it at once.

#include "client-cli/link/link_excuse.h"

#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/views.h"
#include "client-cli/link/copier_state.h"
#include "proto/base/utf8.h"

enum { PATIENCE_MS = 15000 }; // as for the reports to a source

static bool is_due(const struct link_excuse *excuse, const struct copier *copier,
                   const struct link_position *position, const struct weir_event *event,
                   const char *failure)
{
    uint64_t now_ms = moment_now_ms();
    uint64_t age_ms = now_ms > event->timestamp_ms ? now_ms - event->timestamp_ms : 0;
    bool is_late = age_ms >= position->heartbeat_ms;
    if (event->number == excuse->version || strcmp(position->run, copier->next.run) == 0) {
        return is_late || !position->stuck[0] ||
               (copier->is_refused && strcmp(position->stuck, failure) != 0);
    }
    uint64_t patience_ms = (uint64_t)copier_interval(copier, PATIENCE_MS).ns / 1000000;
    return is_late && age_ms - position->heartbeat_ms >= patience_ms;
}

static bool store_position(struct link_end *target, const char *name,
                           const struct link_position *position, uint64_t version)
{
    struct buffer json = {0};
    struct json_writer to = {.out = &json};
    link_position_write(position, &to);
    const struct weir_draft draft = {
        .size = sizeof draft, .name = name, .data = bytes_to(buffer_bytes(&json))};
    const struct weir_part parts[] = {
        {.size = sizeof *parts,
         .expect = WEIR_EXPECT_VERSION,
         .version = version,
         .drafts = &draft,
         .drafts_count = 1},
        {.size = sizeof *parts, .kind = WEIR_PART_TRIM_KEEP, .name = name, .number = 1},
    };
    size_t count = version % LINK_POSITIONS_PER_TRIM == 0 ? 2 : 1;
    struct weir_produced answer;
    uint64_t ticket;
    bool is_stored = to.err == 0 && weir_transact(target->weir, parts, count, NULL, &ticket) == 0 &&
                     weir_wait_produced(target->weir, ticket, -1, &answer) == 0 && answer.err == 0;
    buffer_deinit(&json);
    return is_stored;
}

static void repeat_position(struct link_excuse *excuse, struct copier *copier,
                            struct link_end *target, const struct weir_event *event)
{
    struct link_position position = {0};
    struct reason ignored;
    uint64_t version = event->number;
    char failure[LINK_STUCK_SIZE];
    memcpy(failure, copier->failure, sizeof failure);
    utf8_clean(failure);
    if (link_position_parse(bytes_from(event->data), &position, &ignored) == 0 &&
        is_due(excuse, copier, &position, event, failure)) {
        position.run[0] = '\0';
        position.heartbeat_ms = (uint64_t)copier->config.heartbeat.ns / 1000000;
        memcpy(position.stuck, failure, sizeof position.stuck);
        if (store_position(target, copier->name, &position, version)) {
            excuse->version = version + 1;
        }
    }
    if (excuse->version == version + 1 && copier->version == version) {
        copier->version++; // so that it keeps the copies that it has read
        memcpy(copier->stored.stuck, position.stuck, sizeof position.stuck);
    }
    link_position_deinit(&position);
}

void link_excuse_offer(struct link_excuse *excuse, struct copier *copier, struct link_end *target)
{
    struct instant due = instant_add(copier->fails_since, copier_interval(copier, PATIENCE_MS));
    bool is_new = copier->failed_at.ns != excuse->failed_at.ns;
    excuse->failed_at = copier->failed_at;
    if (!is_new || copier->config.is_target_remote) {
        return;
    }
    if (!copier->is_refused && !instant_reached(due, copier->failed_at)) {
        copier->until = instant_earlier(copier->until, due);
        return;
    }
    uint64_t version = 0;
    const struct weir_event *newest = NULL;
    if (link_end_open(target) == 0 &&
        link_end_read_newest(target, copier->name, &version, &newest) == 0 && newest) {
        repeat_position(excuse, copier, target, newest);
    }
    link_end_close(target);
}
