// A position is a numbered event with a JSON object, and its number is the version. Any holder of
// the connector's token can write one, so it is checked when it is read.

#include "client-cli/connect/position.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/model/requests/error_text.h"
#include "proto/text/json_members.h"
#include "proto/text/json_writer.h"

#define RIGHTS_ADVICE "The token needs --connector %s as well as its other rights"

enum { TRIM_INTERVAL = 100, TRIM_KEEPS = 10 };

void connect_position_deinit(struct connect_position *position)
{
    free(position->applied);
    free(position->cursor);
    free(position->receipt);
    *position = (struct connect_position){0};
}

static void format_namespace(const struct connect_run *run, char out[NAMESPACE_BYTES_MAX])
{
    snprintf(out, NAMESPACE_BYTES_MAX, POSITION_FOLDER "/%s", run->options->name);
}

static int parse_hex(struct bytes value, size_t digits, uint64_t *number_out)
{
    char text[sizeof "0123456789abcdef"];
    snprintf(text, sizeof text, "%.*s", (int)value.length, (const char *)value.data);
    if (value.length != digits || strspn(text, "0123456789abcdef") != digits) {
        return ERR_INVALID;
    }
    *number_out = strtoull(text, NULL, 16);
    return 0;
}

static int replace_text(char **text, struct bytes value)
{
    free(*text);
    *text = strndup((const char *)value.data, value.length);
    return *text ? 0 : ERR_MEMORY;
}

static int read_member(void *context, struct bytes name, struct bytes value)
{
    struct connect_position *position = context;
    if (bytes_equal(name, bytes_of_text("definition"))) {
        return parse_hex(value, 16, &position->definition);
    }
    if (bytes_equal(name, bytes_of_text("owner"))) {
        uint64_t owner = 0;
        int err = parse_hex(value, 8, &owner);
        position->owner = (uint32_t)owner;
        return err;
    }
    if (bytes_equal(name, bytes_of_text("cluster"))) {
        if (value.length != sizeof position->cluster - 1) {
            return ERR_INVALID;
        }
        memcpy(position->cluster, value.data, value.length);
    }
    if (bytes_equal(name, bytes_of_text("ids"))) {
        position->has_unique_ids = bytes_equal(value, bytes_of_text("unique"));
    }
    if (bytes_equal(name, bytes_of_text("cursor"))) {
        return replace_text(&position->cursor, value);
    }
    if (bytes_equal(name, bytes_of_text("receipt"))) {
        return replace_text(&position->receipt, value);
    }
    return 0;
}

enum run_outcome connect_position_load(struct connect_run *run, struct connect_position *position)
{
    char name[NAMESPACE_BYTES_MAX];
    format_namespace(run, name);
    uint64_t version = 0;
    const struct weir_event *event = NULL;
    int result = link_end_read_newest(&run->node, name, &version, &event);
    if (result == WEIR_ERR_DENIED) {
        enum run_outcome outcome = run_check_node(run, result);
        return run_fail(run, outcome, "cannot read the position: %s. " RIGHTS_ADVICE, run->failure,
                        run->options->name);
    }
    if (result != 0) {
        return run_check_node(run, result);
    }
    // An older position must not stand in for a removed one: its successors' events would repeat.
    if (!event || event->number == 0 || event->number < version) {
        if (position->version != version) {
            connect_position_deinit(position);
            position->version = version;
        }
        return RUN_OK;
    }
    connect_position_deinit(position);
    int err = json_members_read(bytes_from(event->data), read_member, position, NULL);
    if (err != 0 || !position->cursor || !position->cluster[0]) {
        connect_position_deinit(position);
    }
    position->version = event->number;
    if (err == ERR_MEMORY) {
        return run_check_node(run, err);
    }
    if (!position->cursor && !run->starts_over) {
        return run_fail(run, RUN_STOP,
                        "the newest event of %s is not a position. --reset replaces it, and may "
                        "cause duplicates",
                        name);
    }
    return RUN_OK;
}

static int format_position(const struct connect_position *position, struct buffer *out)
{
    struct json_writer to = {.out = out};
    json_write_format(&to, "{\"definition\":\"%016" PRIx64 "\",\"owner\":\"%08" PRIx32 "\"",
                      position->definition, position->owner);
    json_write_field(&to, ",\"cluster\":", bytes_of_text(position->cluster));
    json_write_field(&to, ",\"cursor\":", bytes_of_text(position->cursor));
    if (position->has_unique_ids) {
        json_write(&to, ",\"ids\":\"unique\"");
    }
    if (position->receipt) {
        json_write_field(&to, ",\"receipt\":", bytes_of_text(position->receipt));
    }
    json_write(&to, "}");
    return to.err;
}

static enum run_outcome explain_refusal(struct connect_run *run, const struct weir_produced *answer,
                                        bool blames_events)
{
    const char *name = run->options->name;
    const char *why = error_text_without_numbers(answer->text);
    run->has_met_full_disk |= answer->err == WEIR_ERR_FULL;
    bool is_unfit = answer->err == WEIR_ERR_INVALID || answer->err == WEIR_ERR_LIMIT;
    bool is_denied = answer->err == WEIR_ERR_DENIED && answer->has_failed_part;
    if (blames_events && is_denied && run->options->skips_misfits) {
        // Otherwise a wrong token or prefix would skip every record.
        return run_fail(run, RUN_STOP,
                        "%s. --on-misfit skip does not apply to a missing right: correct --into, "
                        "or use `weir access change'",
                        why);
    }
    if (blames_events && (is_unfit || is_denied)) {
        return run_fail(run, RUN_MISFIT, "%s", why);
    }
    if (answer->is_plain_only) {
        return run_fail(run, RUN_STOP, POSITION_FOLDER "/%s has other events: choose another name",
                        name);
    }
    if (answer->err == WEIR_ERR_CONFLICT) {
        return run_fail(run, RUN_CONFLICT, "another process has moved the position");
    }
    if (is_denied) {
        return run_fail(run, RUN_STOP, "cannot store the position: %s. " RIGHTS_ADVICE, why, name);
    }
    if (is_unfit || answer->err == WEIR_ERR_UNSUPPORTED) {
        return run_fail(run, RUN_STOP, "cannot store the position: %s", why);
    }
    return run_fail(run, answer->err == WEIR_ERR_MEMORY ? RUN_NO_MEMORY : RUN_OUTAGE,
                    "cannot store in weir: %s", why);
}

// If there are events, they are the last part.
static enum run_outcome send_parts(struct connect_run *run, const struct weir_part *parts,
                                   size_t count, bool has_events, struct weir_id *id_out)
{
    struct weir *weir = run->node.weir;
    uint64_t ticket = 0;
    struct weir_produced answer = {.err = weir_transact(weir, parts, count, NULL, &ticket)};
    if (answer.err != 0) {
        answer.text = weir_reason_text(weir);
        return explain_refusal(run, &answer, has_events);
    }
    int result = weir_wait_produced(weir, ticket, -1, &answer);
    if (result < 0) {
        result = link_end_fail(&run->node, result, weir_reason_text(weir));
    }
    if (result != 0) {
        return run_check_node(run, result);
    }
    if (answer.err != 0) {
        bool blames_position = answer.has_failed_part && answer.failed_part < count - 1;
        return explain_refusal(run, &answer, has_events && !blames_position);
    }
    if (id_out) {
        *id_out = answer.first;
    }
    return RUN_OK;
}

enum run_outcome connect_position_store(struct connect_run *run,
                                        const struct connect_position *next,
                                        const struct weir_draft *drafts, size_t count,
                                        struct weir_id *id_out)
{
    assert(next->version > 0 && next->cursor);
    __attribute__((cleanup(buffer_deinit))) struct buffer json = {0};
    int err = format_position(next, &json);
    if (err == ERR_MEMORY) {
        return run_check_node(run, err);
    }
    if (err != 0 || json.length > JSON_MEMBERS_BYTES_MAX) {
        return run_fail(run, RUN_STOP, "cannot store the position: it is too long or not UTF-8");
    }
    char name[NAMESPACE_BYTES_MAX];
    format_namespace(run, name);
    const struct weir_draft draft = {
        .size = sizeof draft, .name = name, .data = bytes_to(buffer_bytes(&json))};
    struct weir_part parts[3] = {{.size = sizeof *parts,
                                  .expect = WEIR_EXPECT_VERSION,
                                  .version = next->version - 1,
                                  .drafts = &draft,
                                  .drafts_count = 1}};
    size_t used = 1;
    // The first position trims too, so that a missing right shows at once.
    if (next->version % TRIM_INTERVAL == 1) {
        parts[used++] = (struct weir_part){
            .size = sizeof *parts, .kind = WEIR_PART_TRIM_KEEP, .name = name, .number = TRIM_KEEPS};
    }
    if (count > 0) {
        parts[used++] =
            (struct weir_part){.size = sizeof *parts, .drafts = drafts, .drafts_count = count};
    }
    return send_parts(run, parts, used, count > 0, id_out);
}
