// Sites write their own positions, so every text from one is made safe for a terminal.
//
// docs/scripts.md describes the JSON.

#include "client-cli/link/link_list.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/link_name.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/link/link_position.h"
#include "proto/model/subscriptions/follower.h"
#include "proto/text/calendar.h"

struct listing {
    struct output output;
    enum format format;
    uint64_t stale_ms;
    size_t count;
    size_t unwell; // stale, stuck or failing
};

struct link_row {
    struct weir_bytes name;
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    uint64_t age_ms;
    const char *state;
    bool is_valid;
    bool is_failing;
    struct link_position position;
};

static int print_json(struct listing *listing, const struct link_row *row)
{
    struct json_writer to = {.out = &listing->output.buffer};
    json_write_field(&to, "{\"name\":", bytes_from(row->name));
    json_write_format(&to, ",\"state\":\"%s\",\"time\":\"%s\",\"age_ms\":%" PRIu64, row->state,
                      row->time, row->age_ms);
    if (row->is_valid) {
        json_write(&to, ",");
        link_position_write_row(&row->position, &to);
    }
    json_write(&to, "}\n");
    return to.err;
}

static int print_report(struct output *output, const struct link_position *position)
{
    const struct link_report *report = &position->report;
    if ((position->is_catching_up &&
         output_text(output, "\n  catching up with the older events of new patterns") != 0) ||
        (link_position_skips_dots(position) &&
         output_text(output, "\n  skips leading dots") != 0) ||
        (report->is_unmatched && output_text(output, "\n  no event has matched yet") != 0) ||
        (report->skipped > 0 &&
         output_text(output, "\n  skipped %" PRIu64 " event%s", report->skipped,
                     report->skipped == 1 ? "" : "s") != 0) ||
        (report->missed > 0 &&
         output_text(output, "\n  missed events that the source had removed, %" PRIu64 " time%s",
                     report->missed, report->missed == 1 ? "" : "s") != 0) ||
        (report->splits > 0 &&
         output_text(output, "\n  split a produce that was too large, %" PRIu64 " time%s",
                     report->splits, report->splits == 1 ? "" : "s") != 0)) {
        return ERR_MEMORY;
    }
    if (!report->renumbering.name[0]) {
        return 0;
    }
    char text[LINK_STUCK_SIZE];
    link_renumbering_describe(&report->renumbering, text);
    return status_append_labelled(&output->buffer, "\n  ", weir_text(text));
}

static int print_human(struct listing *listing, const struct link_row *row)
{
    struct output *output = &listing->output;
    const struct link_position *position = &row->position;
    char patterns[LINK_PATTERNS_SHOWN_SIZE];
    link_position_show_patterns(row->is_valid ? position->patterns : "", patterns);
    int padding = row->name.length < 16 ? (int)(16 - row->name.length) : 0;
    if ((listing->count == 1 && output_text(output, "%-16s  %-7s  %-*s  COPIES\n", "NAME", "STATE",
                                            TIMESTAMP_TEXT_LENGTH, "LAST HEARD") != 0) ||
        status_append_plain(&output->buffer, row->name) != 0 ||
        output_text(output, "%*s  %-7s  %s  %s", padding, "", row->state, row->time, patterns) !=
            0) {
        return ERR_MEMORY;
    }
    if (row->is_valid && position->into[0] &&
        status_append_labelled(&output->buffer, " into ", weir_text(position->into)) != 0) {
        return ERR_MEMORY;
    }
    const char *why = position->stuck[0] ? position->stuck
                      : row->is_failing  ? position->skip_reason
                                         : position->partial;
    if (row->is_valid && why[0] &&
        status_append_labelled(&output->buffer, "\n  ", weir_text(why)) != 0) {
        return ERR_MEMORY;
    }
    int err = row->is_valid ? print_report(output, position) : 0;
    return err != 0 ? err : output_text(output, "\n");
}

static int print_link(struct listing *listing, const struct weir_event *event)
{
    if (!link_folder_has(event->name.data, event->name.length)) {
        return ERR_CORRUPT;
    }
    uint64_t now_ms = moment_now_ms();
    struct link_row row = {
        .name = {(const char *)event->name.data + sizeof LINK_FOLDER,
                 event->name.length - sizeof LINK_FOLDER},
        .age_ms = now_ms > event->timestamp_ms ? now_ms - event->timestamp_ms : 0,
    };
    timestamp_format(event->timestamp_ms, row.time);
    struct reason ignored;
    int err = link_position_parse(bytes_from(event->data), &row.position, &ignored);
    row.is_valid = err == 0;
    bool is_stale = listing->stale_ms > 0 && row.age_ms > listing->stale_ms;
    row.is_failing = row.position.skipped_in_row >= FOLLOWER_FAILURES_MIN &&
                     row.position.skipping_ms + row.age_ms >= FOLLOWER_TIMEOUT_MS_DEFAULT;
    row.state = !row.is_valid             ? "invalid"
                : is_stale                ? "stale"
                : row.position.stuck[0]   ? "stuck"
                : row.is_failing          ? "failing"
                : row.position.partial[0] ? "partial"
                                          : "ok";
    listing->count++;
    listing->unwell += !row.is_valid || is_stale || row.position.stuck[0] || row.is_failing;
    if (err != ERR_MEMORY) {
        err =
            listing->format == FORMAT_JSON ? print_json(listing, &row) : print_human(listing, &row);
    }
    link_position_deinit(&row.position);
    return err;
}

// Returns the exit status.
static int print_links(const struct cli *cli, struct weir *weir, struct listing *listing)
{
    for (;;) {
        const struct weir_notice *notice;
        int outcome = weir_wait_next(weir, -1, &notice);
        if (outcome != 0) {
            return cli_waited(cli, weir, outcome);
        }
        if (notice->kind == WEIR_NOTICE_END && notice->end->err != 0) {
            return cli_fail(notice->end->err, notice->end->text);
        }
        int err = notice->kind == WEIR_NOTICE_EVENT ? print_link(listing, notice->event) : 0;
        if (err != 0 || notice->kind == WEIR_NOTICE_END) {
            return output_end(&listing->output, err);
        }
    }
}

static int judge_listing(const struct listing *listing, const char *name)
{
    if (listing->count == 0) {
        cli_say("no link%s%s copies into this cluster. A link that only sends from here is listed "
                "at the other cluster",
                name ? " " : "", name ? name : "");
        return name || listing->stale_ms > 0 ? STATUS_NOT_FOUND : 0;
    }
    if (listing->stale_ms > 0 && listing->unwell > 0) {
        cli_say("%zu of %zu links are stale or stuck", listing->unwell, listing->count);
        return STATUS_FAILURE;
    }
    return 0;
}

int link_list(const struct cli *cli, const char *name, uint64_t stale_ms, enum format format)
{
    struct weir *weir;
    int status = cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir);
    if (status != 0) {
        return status;
    }
    char pattern[sizeof LINK_FOLDER "/" + LINK_NAME_BYTES_MAX];
    snprintf(pattern, sizeof pattern, LINK_FOLDER "/%s", name ? name : "*");
    const char *patterns[] = {pattern};
    const struct weir_subscribe_options options = {.size = sizeof options,
                                                   .patterns = patterns,
                                                   .patterns_count = 1,
                                                   .stop = WEIR_STOP_NOW,
                                                   .is_latest = true};
    struct listing listing = {.format = format, .stale_ms = stale_ms};
    output_init(&listing.output, cli->signal);
    uint64_t subscription;
    int err = weir_subscribe(weir, &options, &subscription);
    status = err != 0 ? cli_failed(weir, err) : print_links(cli, weir, &listing);
    output_deinit(&listing.output);
    weir_free(weir);
    return status != 0 ? status : judge_listing(&listing, name);
}
