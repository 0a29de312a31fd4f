#include "client-cli/admin/access_list.h"

#include <inttypes.h>
#include <string.h>

#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"
#include "proto/model/access/access_rows.h"
#include "proto/text/access_json.h"
#include "proto/text/calendar.h"
#include "proto/text/moment.h"

enum { NAME_WIDTH = 16, LOGIN_KINDS_COUNT = WEIR_LOGIN_BLOCK + 1 };

struct listing {
    struct output output;
    struct output tables[LOGIN_KINDS_COUNT]; // they follow the tokens
    enum format format;
    bool shows_expired;
    size_t hidden_tokens_count;
    size_t hidden_logins_count;
};

static bool has_expired(uint64_t expires_ms)
{
    return expires_ms > 0 && expires_ms <= moment_now_ms();
}

// --- Tokens ------------------------------------------------------------------------------------

static int print_rights(struct output *output, const char *head, const struct weir_bytes *names,
                        size_t count)
{
    int err = count > 0 ? output_text(output, "  %s", head) : 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = output_text(output, " ");
        err = err != 0 ? err : status_append_plain(&output->buffer, names[i]);
    }
    return err;
}

static int print_name(struct output *output, struct weir_bytes name)
{
    return output_text(output, "%-*.*s", NAME_WIDTH, (int)name.length, (const char *)name.data);
}

static int print_name_and_expiry(struct output *output, struct weir_bytes name, uint64_t expires_ms)
{
    char expires[TIMESTAMP_TEXT_LENGTH + 1] = "never";
    if (expires_ms > 0) {
        timestamp_format(expires_ms, expires);
    }
    int err = print_name(output, name);
    return err != 0 ? err
                    : output_text(output, "  %-*s%s", TIMESTAMP_TEXT_LENGTH, expires,
                                  has_expired(expires_ms) ? "  expired" : "");
}

static int print_head(struct output *output, const char *first, const char *last)
{
    return output_text(output, "%-*s  %-*s  %s\n", NAME_WIDTH, first, TIMESTAMP_TEXT_LENGTH,
                       "EXPIRES", last);
}

static int print_grant(struct output *output, const struct weir_token *token)
{
    int err = token->is_admin ? output_text(output, "  everything") : 0;
    err = err != 0 ? err : print_rights(output, "produce", token->produce, token->produce_count);
    err = err != 0 ? err : print_rights(output, "read", token->read, token->read_count);
    err = err != 0 ? err : print_rights(output, "consume", token->consume, token->consume_count);
    err = err != 0 ? err : print_rights(output, "trim", token->trim, token->trim_count);
    err = err != 0 || !token->may_monitor ? err : output_text(output, "  monitor");
    err = err != 0 || !token->may_delegate ? err : output_text(output, "  delegate");
    err = err != 0 || !token->is_for_url ? err : output_text(output, "  in URLs");
    if (err == 0 && token->connections_max > 0) {
        err = output_text(output, "  connections %" PRIu64, token->connections_max);
    }
    return err != 0 ? err : output_text(output, "\n");
}

static void write_names(struct json_writer *to, const char *key, const struct weir_bytes *names,
                        size_t count)
{
    json_write(to, key);
    for (size_t i = 0; i < count; i++) {
        json_write_field(to, i > 0 ? "," : "", bytes_from(names[i]));
    }
    json_write(to, "]");
}

static int print_token_json(struct output *output, const struct weir_token *token)
{
    struct json_writer to = {.out = &output->buffer};
    json_write_field(&to, "{\"name\":", bytes_from(token->name));
    write_names(&to, ",\"produce\":[", token->produce, token->produce_count);
    write_names(&to, ",\"consume\":[", token->consume, token->consume_count);
    if (token->read_count > 0) {
        write_names(&to, ",\"read\":[", token->read, token->read_count);
    }
    if (token->trim_count > 0) {
        write_names(&to, ",\"trim\":[", token->trim, token->trim_count);
    }
    json_write(&to, token->may_monitor ? ",\"monitor\":true" : "");
    json_write(&to, token->may_delegate ? ",\"delegate\":true" : "");
    if (token->connections_max > 0) {
        json_write_format(&to, ",\"connections_max\":%" PRIu64, token->connections_max);
    }
    json_write_format(&to,
                      ",\"admin\":%s,\"url\":%s,\"expires\":", token->is_admin ? "true" : "false",
                      token->is_for_url ? "true" : "false");
    if (token->expires_ms > 0) {
        char expires[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(token->expires_ms, expires);
        json_write_string(&to, bytes_of_text(expires));
    } else {
        json_write(&to, "null");
    }
    json_write(&to, "}\n");
    return to.err;
}

static int print_token(struct listing *listing, const struct weir_token *token)
{
    struct output *output = &listing->output;
    if (listing->format == FORMAT_JSON) {
        return print_token_json(output, token);
    }
    if (!listing->shows_expired && has_expired(token->expires_ms)) {
        listing->hidden_tokens_count++;
        return 0;
    }
    int err = print_name_and_expiry(output, token->name, token->expires_ms);
    return err != 0 ? err : print_grant(output, token);
}

static int print_tokens(struct listing *listing, const struct weir_result *result)
{
    const struct weir_token *token;
    int err = listing->format == FORMAT_JSON ? 0 : print_head(&listing->output, "NAME", "RIGHTS");
    while (err == 0 && (err = weir_result_token(result, &token)) == 0) {
        err = print_token(listing, token);
    }
    return err == WEIR_NOTHING ? 0 : err;
}

// --- Logins ------------------------------------------------------------------------------------

static size_t count_certificates(struct weir_bytes pem)
{
    static const char END[] = "-----END ";
    const char *end = (const char *)pem.data + pem.length;
    size_t count = 0;
    for (const char *at = pem.data; (at = memmem(at, (size_t)(end - at), END, strlen(END))); at++) {
        count++;
    }
    return count;
}

static int print_source(struct output *output, const struct weir_login_row *row)
{
    if (print_name(output, row->name) != 0) {
        return ERR_MEMORY;
    }
    if (row->authority.length > 0) {
        size_t count = count_certificates(row->authority);
        return output_text(output, "  authority  %zu certificate%s\n", count,
                           count == 1 ? "" : "s");
    }
    if (status_append_labelled(&output->buffer, "  issuer ", row->issuer) != 0 ||
        status_append_labelled(&output->buffer, "  audience ", row->audience) != 0) {
        return ERR_MEMORY;
    }
    size_t count = access_json_count_keys(bytes_from(row->keys));
    return output_text(output, "  %zu %skey%s%s\n", count, row->has_fixed_keys ? "fixed " : "",
                       count == 1 ? "" : "s", row->issuer_ca.length > 0 ? "  own CA" : "");
}

static int print_rule(struct output *output, const struct weir_login_row *row)
{
    if (print_name_and_expiry(output, row->name, row->expires_ms) != 0 ||
        status_append_labelled(&output->buffer, "  from ", row->source) != 0 ||
        print_rights(output, "with", row->claims, row->claims_count) != 0 ||
        (row->is_for_anyone && output_text(output, "  anyone") != 0)) {
        return ERR_MEMORY;
    }
    return print_grant(output, row->rights);
}

static int print_block(struct output *output, const struct weir_login_row *row)
{
    struct weir_bytes login = row->login.length > 0 ? row->login : weir_text("(without a name)");
    if (print_name_and_expiry(output, row->name, row->expires_ms) != 0 ||
        status_append_labelled(&output->buffer, "  ", login) != 0) {
        return ERR_MEMORY;
    }
    return output_text(output, "\n");
}

static int print_login_json(struct output *output, const struct weir_login_row *row)
{
    struct json_writer to = {.out = &output->buffer};
    struct bytes encoded = bytes_from(row->encoded);
    struct access_event event;
    int err = access_rows_take(&encoded, &event);
    if (err != 0) {
        return err;
    }
    access_json_write(&to, &event, bytes_from(row->keys));
    json_write(&to, "\n");
    return to.err;
}

static int print_login(struct listing *listing, const struct weir_login_row *row)
{
    struct output *table = &listing->tables[row->kind];
    if (listing->format == FORMAT_JSON) {
        return print_login_json(table, row);
    }
    if (!listing->shows_expired && has_expired(row->expires_ms)) {
        listing->hidden_logins_count++;
        return 0;
    }
    return row->kind == WEIR_LOGIN_SOURCE ? print_source(table, row)
           : row->kind == WEIR_LOGIN_RULE ? print_rule(table, row)
                                          : print_block(table, row);
}

static int print_login_head(struct output *output, enum weir_login_kind kind)
{
    if (output_text(output, "\n") != 0) {
        return ERR_MEMORY;
    }
    return kind == WEIR_LOGIN_SOURCE ? output_text(output, "%-*s  TRUSTS\n", NAME_WIDTH, "SOURCE")
           : kind == WEIR_LOGIN_RULE ? print_head(output, "RULE", "LOGINS AND RIGHTS")
                                     : print_head(output, "BLOCKED AT", "LOGIN");
}

static int print_logins(struct listing *listing, const struct weir_result *result)
{
    const struct weir_login_row *row;
    int err = 0;
    while (err == 0 && (err = weir_result_login(result, &row)) == 0) {
        err = print_login(listing, row);
    }
    err = err == WEIR_NOTHING ? 0 : err;
    for (enum weir_login_kind kind = 0; err == 0 && kind < (int)LOGIN_KINDS_COUNT; kind++) {
        struct bytes table = buffer_bytes(&listing->tables[kind].buffer);
        if (table.length > 0 && listing->format != FORMAT_JSON) {
            err = print_login_head(&listing->output, kind);
        }
        err = err != 0 ? err : buffer_append(&listing->output.buffer, table);
    }
    return err;
}

// --- The list ----------------------------------------------------------------------------------

static void say_remarks(const struct cli *cli, const struct listing *listing, bool is_on)
{
    size_t tokens = listing->hidden_tokens_count;
    size_t logins = listing->hidden_logins_count;
    if (tokens > 0) {
        cli_remark(cli, "%zu expired %s not shown: use --all", tokens,
                   tokens == 1 ? "token is" : "tokens are");
    }
    if (logins > 0) {
        cli_remark(cli, "%zu expired %s not shown: use --all", logins,
                   logins == 1 ? "rule or block is" : "rules or blocks are");
    }
    if (listing->format != FORMAT_JSON) {
        cli_remark(cli, is_on ? "access is on: clients need a token"
                              : "access is off: clients need no token; to require tokens, use "
                                "`weir access on'");
    }
}

static int ask_node(const struct cli *cli, struct weir *weir, enum weir_access_kind kind,
                    const struct weir_result **result_out)
{
    const struct weir_access_action action = {.size = sizeof action, .kind = kind};
    uint64_t ticket = 0;
    int err = weir_access(weir, &action, NULL, &ticket);
    int status = cli_answer(cli, weir, err, ticket, result_out);
    // A node or a cluster format that does not know logins has none.
    if (status != 0 || (kind == WEIR_ACCESS_LOGINS && (*result_out)->err == WEIR_ERR_UNSUPPORTED)) {
        return status;
    }
    return cli_end_wait(cli, (*result_out)->err, (*result_out)->text);
}

static int print_all(const struct cli *cli, struct weir *weir, struct listing *listing)
{
    const struct weir_result *result;
    int status = ask_node(cli, weir, WEIR_ACCESS_LIST, &result);
    if (status != 0) {
        return status;
    }
    bool is_on = result->access->is_on;
    int err = print_tokens(listing, result);
    status = err == 0 ? ask_node(cli, weir, WEIR_ACCESS_LOGINS, &result) : 0;
    if (status != 0) {
        return status;
    }
    if (err == 0 && result->err == 0) {
        err = print_logins(listing, result);
    }
    if (err == 0) {
        say_remarks(cli, listing, is_on);
    }
    return output_end(&listing->output, err);
}

int access_list(const struct cli *cli, struct weir *weir, enum format format, bool shows_expired)
{
    struct listing listing = {.format = format, .shows_expired = shows_expired};
    output_init(&listing.output, cli->signal);
    int status = print_all(cli, weir, &listing);
    for (size_t i = 0; i < LOGIN_KINDS_COUNT; i++) {
        output_deinit(&listing.tables[i]);
    }
    output_deinit(&listing.output);
    return status;
}
