// The list reads the whole history: the last version in the log need not be the highest, and all
// hosts of a program share one namespace. State events are not signed, so their text is escaped,
// and malformed ones are skipped.

#include "client-cli/run/program_list.h"

#include <inttypes.h>
#include <limits.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/cell.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "client-cli/run/manifest.h"
#include "proto/text/json_members.h"
#include "proto/text/json_writer.h"
#include "proto/text/parse.h"

enum { ROWS_MAX = 100000, STATE_SIZE = 16 };

// A program on a host. The row without a host has the program's newest version, and sorts first.
struct row {
    char name[PROGRAM_NAME_LENGTH_MAX + 1];
    char host[HOST_NAME_MAX + 1];
    char state[STATE_SIZE];
    uint64_t version;        // 0: unknown
    uint64_t failed_version; // 0: none
    uint64_t timestamp_ms;
    bool is_removed;
    bool has_hosts;
};

struct listing {
    const struct cli *cli;
    const struct serve_options *options;
    struct weir *weir;
    struct trusted_keys trusted;
    char cluster[WEIR_UUID_TEXT_SIZE];
    void *rows; // a tree of tsearch
    size_t rows_count;
    int name_width;
    enum format format;
    struct json_writer to;
    const struct row *program; // whose hosts are being printed
};

// Takes an event of the program that `key` names. ERR_LIMIT; ERR_MEMORY.
typedef int event_noter(struct listing *listing, const struct row *key,
                        const struct weir_event *event);

static int compare_rows(const void *left, const void *right)
{
    const struct row *a = left;
    const struct row *b = right;
    int order = strcmp(a->name, b->name);
    return order != 0 ? order : strcmp(a->host, b->host);
}

static int find_or_add_row(struct listing *listing, const struct row *key, struct row **row_out)
{
    struct row **found = tfind(key, &listing->rows, compare_rows);
    if (found) {
        *row_out = *found;
        return 0;
    }
    if (listing->rows_count == ROWS_MAX) {
        return ERR_LIMIT;
    }
    struct row *row = malloc(sizeof *row);
    if (!row) {
        return ERR_MEMORY;
    }
    *row = *key;
    if (!tsearch(row, &listing->rows, compare_rows)) {
        free(row);
        return ERR_MEMORY;
    }
    listing->rows_count++;
    int width = (int)strlen(row->name);
    listing->name_width = width > listing->name_width ? width : listing->name_width;
    *row_out = row;
    return 0;
}

static int note_version(struct listing *listing, const struct row *key,
                        const struct weir_event *event)
{
    struct program_version version = {.number = manifest_claimed_version(event)};
    if (version.number == 0) {
        return 0;
    }
    struct row *program;
    int err = find_or_add_row(listing, key, &program);
    if (err != 0 || version.number <= program->version) {
        return err;
    }
    if (listing->trusted.count > 0) {
        const struct manifest_policy policy = {&listing->trusted, listing->cluster, key->name};
        struct manifest manifest;
        err = manifest_verify(signed_parts_of_event(event), &policy, &manifest, &version, NULL);
        if (err != 0) {
            return err == ERR_DENIED ? 0 : err;
        }
    }
    program->version = version.number;
    program->is_removed = event->data.length == 0;
    return 0;
}

// Returns false if the text is empty or does not fit.
static bool copy_text(struct bytes text, char *out, size_t size)
{
    if (text.length == 0 || text.length >= size) {
        return false;
    }
    memcpy(out, text.data, text.length);
    out[text.length] = '\0';
    return true;
}

static bool parse_version(struct bytes text, uint64_t *number_out)
{
    char digits[24];
    return copy_text(text, digits, sizeof digits) &&
           parse_number(digits, 1, WEIR_NUMBER_MAX, number_out);
}

static int take_member(void *context, struct bytes name, struct bytes value)
{
    struct row *row = context;
    bool is_valid = true;
    if (bytes_equal(name, bytes_of_text("host"))) {
        is_valid = copy_text(value, row->host, sizeof row->host);
    } else if (bytes_equal(name, bytes_of_text("state"))) {
        is_valid = copy_text(value, row->state, sizeof row->state) &&
                   strspn(row->state, "abcdefghijklmnopqrstuvwxyz") == value.length;
    } else if (bytes_equal(name, bytes_of_text("version"))) {
        is_valid = parse_version(value, &row->version);
    } else if (bytes_equal(name, bytes_of_text("failed_version"))) {
        is_valid = parse_version(value, &row->failed_version);
    }
    return is_valid ? 0 : ERR_INVALID;
}

static int note_state(struct listing *listing, const struct row *key,
                      const struct weir_event *event)
{
    struct row state = *key;
    state.timestamp_ms = event->timestamp_ms;
    struct reason reason;
    int err = json_members_read(bytes_from(event->data), take_member, &state, &reason);
    if (err != 0 || !state.host[0] || !state.state[0] || state.version == 0) {
        return err == ERR_MEMORY ? err : 0;
    }
    struct row *row;
    err = find_or_add_row(listing, key, &row);
    if (err != 0) {
        return err;
    }
    row->has_hosts = true;
    err = find_or_add_row(listing, &state, &row);
    if (err == 0 && state.timestamp_ms >= row->timestamp_ms) {
        *row = state;
    }
    return err;
}

// Returns 0 or the exit status.
static int note_event(struct listing *listing, const struct weir_event *event, const char *suffix,
                      event_noter *note)
{
    struct bytes namespace = bytes_from(event->name);
    size_t start = strlen(PROGRAM_NAMESPACE_PREFIX);
    size_t around = start + strlen(suffix);
    struct row key = {0};
    if (namespace.length <= around ||
        !copy_text(bytes_of(namespace.data + start, namespace.length - around), key.name,
                   sizeof key.name) ||
        !program_name_is_valid(key.name)) {
        return 0;
    }
    int err = note(listing, &key, event);
    if (err == ERR_LIMIT) {
        cli_say("cannot list more than %d programs and hosts: name some programs, or remove old "
                "state events",
                ROWS_MAX);
    } else if (err != 0) {
        cli_say("%s", err_text(err));
    }
    return err != 0 ? STATUS_FAILURE : 0;
}

// Reads /programs/NAME followed by the suffix. Returns 0 or the exit status.
static int read_events(struct listing *listing, const char *suffix, event_noter *note)
{
    char texts[SERVE_PROGRAMS_MAX][PROGRAM_NAMESPACE_SIZE];
    const char *patterns[SERVE_PROGRAMS_MAX];
    bool has_names = listing->options->names_count > 0;
    size_t count = has_names ? listing->options->names_count : 1;
    for (size_t i = 0; i < count; i++) {
        snprintf(texts[i], sizeof texts[i], PROGRAM_NAMESPACE_PREFIX "%s%s",
                 has_names ? listing->options->names[i] : "*", suffix);
        patterns[i] = texts[i];
    }
    const struct weir_subscribe_options options = {.size = sizeof options,
                                                   .patterns = patterns,
                                                   .patterns_count = count,
                                                   .stop = WEIR_STOP_NOW};
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = weir_subscribe(listing->weir, &options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(listing->weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_EVENT &&
            note_event(listing, notice->event, suffix, note) != 0) {
            return STATUS_FAILURE;
        }
        if (notice->kind == WEIR_NOTICE_END) {
            if (notice->end->err != 0) {
                cli_say("cannot list the programs: %s", notice->end->text);
            }
            return cli_status(notice->end->err);
        }
    }
    return cli_waited(listing->cli, listing->weir, outcome);
}

static struct cell version_cell(uint64_t version, const char *absent)
{
    struct cell cell;
    if (version > 0) {
        snprintf(cell.text, sizeof cell.text, "%" PRIu64, version);
    } else {
        snprintf(cell.text, sizeof cell.text, "%s", absent);
    }
    return cell;
}

static uint64_t row_age_ms(const struct row *row)
{
    uint64_t now_ms = moment_now_ms();
    return now_ms > row->timestamp_ms ? now_ms - row->timestamp_ms : 0;
}

static void print_json(struct json_writer *to, const struct row *program, const struct row *row)
{
    json_write_field(to, "{\"name\":", bytes_of_text(row->name));
    json_write_format(to, ",\"newest_version\":%s,\"removed\":%s",
                      version_cell(program->version, "null").text,
                      program->is_removed ? "true" : "false");
    if (row != program) {
        json_write_field(to, ",\"host\":", bytes_of_text(row->host));
        json_write_field(to, ",\"state\":", bytes_of_text(row->state));
        json_write_format(to, ",\"version\":%" PRIu64 ",\"failed_version\":%s,\"age_ms\":%" PRIu64,
                          row->version, version_cell(row->failed_version, "null").text,
                          row_age_ms(row));
    }
    json_write(to, "}\n");
}

#define COLUMNS "%-*s  %-13s  %-7s  %-13s  %-7s  "

static void print_line(struct listing *listing, const struct row *program, const struct row *row)
{
    struct json_writer *to = &listing->to;
    bool has_host = row != program;
    json_write_format(to, COLUMNS, listing->name_width, row->name,
                      program->is_removed ? "removed" : version_cell(program->version, "-").text,
                      has_host ? row->state : "-",
                      version_cell(has_host ? row->version : 0, "-").text,
                      cell_of_duration(has_host ? row_age_ms(row) : CELL_UNKNOWN).text);
    if (to->err == 0) {
        to->err = status_append_plain(to->out, weir_text(has_host ? row->host : "-"));
    }
    if (row->failed_version > 0) {
        json_write_format(to, "  (version %" PRIu64 " failed at its start)", row->failed_version);
    }
    json_write(to, "\n");
}

static void print_row(const void *node, VISIT visit, void *context)
{
    if (visit != postorder && visit != leaf) { // these two visits come in sorted order
        return;
    }
    struct listing *listing = context;
    const struct row *row = *(const struct row *const *)node;
    if (!row->host[0]) {
        listing->program = row;
    }
    if (row->has_hosts) {
        return;
    }
    if (listing->format == FORMAT_JSON) {
        print_json(&listing->to, listing->program, row);
    } else {
        print_line(listing, listing->program, row);
    }
}

static int print_rows(struct listing *listing)
{
    struct output output;
    output_init(&output, listing->cli->signal);
    listing->to.out = &output.buffer;
    if (listing->format != FORMAT_JSON) {
        json_write_format(&listing->to, COLUMNS "HOST\n", listing->name_width, "NAME", "NEWEST",
                          "STATE", "VERSION", "AGE");
    }
    twalk_r(listing->rows, print_row, listing);
    listing->to.out = NULL;
    int status = output_end(&output, listing->to.err);
    output_deinit(&output);
    return status;
}

static int check_names(const struct listing *listing)
{
    int status = STATUS_OK;
    for (size_t i = 0; i < listing->options->names_count; i++) {
        struct row key = {0};
        snprintf(key.name, sizeof key.name, "%s", listing->options->names[i]);
        if (!tfind(&key, &listing->rows, compare_rows)) {
            cli_say("this node has no program %s: check the name", key.name);
            status = STATUS_NOT_FOUND;
        }
    }
    return status;
}

static int read_and_print(struct listing *listing)
{
    int status = read_events(listing, "", note_version);
    if (status != 0) {
        return status;
    }
    status = read_events(listing, "/state", note_state);
    if (status != 0) {
        return status;
    }
    status = print_rows(listing);
    return status != 0 ? status : check_names(listing);
}

int list_programs(const struct cli *cli, const struct serve_options *options, enum format format)
{
    struct listing listing = {
        .cli = cli, .options = options, .format = format, .name_width = sizeof "NAME" - 1};
    for (size_t i = 0; i < options->trust_paths_count; i++) {
        struct reason reason;
        if (trusted_keys_read(&listing.trusted, options->trust_paths[i], &reason) != 0) {
            cli_say("%s", reason.text);
            return STATUS_FAILURE;
        }
    }
    struct weir_options connection = {.reconnect = WEIR_RECONNECT_NEVER};
    int status = cli_open_cluster(cli, &connection, &listing.weir, listing.cluster);
    if (status == 0) {
        status = read_and_print(&listing);
    }
    weir_free(listing.weir);
    tdestroy(listing.rows, free);
    return status;
}
