// Every wait has a time limit, because a line that is cut need not close the connection.

#include "client-cli/follow/link_end.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "proto/base/message.h"
#include "proto/model/access/token.h"

static bool begins_with_option(const char *text)
{
    static const char *const OPTIONS[] = {"--ca", "--cert", "--tls", "--insecure", "--token-file"};
    for (size_t i = 0; i < sizeof OPTIONS / sizeof *OPTIONS; i++) {
        size_t length = strlen(OPTIONS[i]);
        if (strncmp(text, OPTIONS[i], length) == 0 && !isalnum((unsigned char)text[length])) {
            return true;
        }
    }
    return false;
}

// Nodes and libweir name the options of an ordinary client, which here belong to the local cluster.
static void describe_remote_failure(char out[LINK_STUCK_SIZE], const char *text)
{
    char renamed[2 * LINK_STUCK_SIZE];
    size_t used = 0;
    while (*text && used + sizeof "--remote-" < sizeof renamed) {
        if (begins_with_option(text)) {
            memcpy(renamed + used, "--remote", sizeof "--remote");
            used += strlen("--remote");
            text++;
        }
        renamed[used++] = *text++;
    }
    renamed[used] = '\0';
    message_format(out, LINK_STUCK_SIZE, "remote cluster: %s", renamed);
}

int link_end_fail(struct link_end *end, int err, const char *text)
{
    assert(err < 0);
    if (end->options->is_remote) {
        if (err == ERR_DENIED && end->weir &&
            weir_last_detail(end->weir) == WEIR_DETAIL_NEEDS_TOKEN) {
            text = "this node needs a token: name a file that holds it with --token-file. An "
                   "administrator makes one with `weir access add NAME --link LINK'";
        }
        describe_remote_failure(end->failure, text);
    } else {
        message_format(end->failure, sizeof end->failure, "local cluster: %s", text);
    }
    return err;
}

int link_end_take(struct link_end *end, int outcome, const struct reason *reason)
{
    return outcome < 0 ? link_end_fail(end, outcome, reason->text) : outcome;
}

static int read_secrets(struct link_end *end, struct weir_options *options,
                        char token[CONNECTION_TOKEN_SIZE])
{
    struct reason why;
    int err = connection_options_secure(end->options, options, token, &why);
    if (err != 0) {
        return link_end_fail(end, err, why.text);
    }
    uint8_t room[TOKEN_LENGTH];
    struct bytes parsed;
    err = options->token ? token_of_text(bytes_of_text(token), room, &parsed, &why) : 0;
    if (err != 0) {
        const char *path = end->options->token_file;
        char text[LINK_STUCK_SIZE];
        message_format(text, sizeof text, "%s: %s", path ? path : "WEIR_TOKEN", why.text);
        return link_end_fail(end, err, text);
    }
    return 0;
}

int link_end_check_files(struct link_end *end)
{
    struct weir_options options = {0};
    char token[CONNECTION_TOKEN_SIZE];
    int err = read_secrets(end, &options, token);
    const struct {
        const char *content;
        const char *path;
    } files[] = {{"authorities", options.tls_ca_file},
                 {"client's certificate", options.tls_certificate_file},
                 {"client's key", options.tls_key_file}};
    for (size_t i = 0; err == 0 && i < sizeof files / sizeof *files; i++) {
        const char *path = files[i].path;
        if (path && access(path, R_OK) != 0) {
            char text[LINK_STUCK_SIZE];
            message_format(text, sizeof text, "cannot read the %s in %s: %s", files[i].content,
                           strstr(path, "-----BEGIN") ? "a file whose name is PEM text" : path,
                           strerror(errno));
            return link_end_fail(end, ERR_IO, text);
        }
    }
    return err;
}

static int take_cluster(struct link_end *end)
{
    const struct weir_notice *notice;
    int outcome;
    while ((outcome = weir_next(end->weir, &notice)) == 0 &&
           notice->kind != WEIR_NOTICE_CONNECTED) {
    }
    if (outcome != 0) {
        return link_end_fail(end, ERR_CLOSED, "the node has closed the connection");
    }
    const struct weir_connection *connection = notice->connection;
    if (strspn(connection->cluster, "0-") == strlen(connection->cluster)) {
        return link_end_fail(end, ERR_BUSY, "the node has not founded or joined a cluster yet");
    }
    struct link_cluster *cluster = &end->cluster;
    *cluster = (struct link_cluster){.may_lack_former = connection->may_lack_former,
                                     .may_lack_seals = connection->may_lack_seals,
                                     .restore_counter = connection->restore_counter,
                                     .dots = dots_of_client(end->weir),
                                     .held = &end->held};
    snprintf(cluster->id, sizeof cluster->id, "%s", connection->cluster);
    for (size_t i = 0; i < connection->former_clusters_count && i < LINK_FORMER_MAX; i++) {
        snprintf(cluster->former[cluster->former_count++], WEIR_UUID_TEXT_SIZE, "%s",
                 connection->former_clusters[i]);
        if (connection->former_seals) {
            cluster->seals[i] = end->seals[i] = strdup(connection->former_seals[i]);
            if (!end->seals[i]) {
                return link_end_fail(end, ERR_MEMORY, err_text(ERR_MEMORY));
            }
        }
    }
    return 0;
}

int link_end_choose_best(struct link_end *end)
{
    int outcome = weir_wait_best_node(end->weir, ANSWER_TIMEOUT_MS);
    if (outcome == WEIR_LATE) {
        return link_end_fail(end, ERR_TIMEOUT, "the node has not answered in time");
    }
    if (outcome != 0) {
        return outcome < 0 ? link_end_fail(end, outcome, weir_reason_text(end->weir)) : outcome;
    }
    struct connection_addresses addresses;
    connection_options_addresses(end->options, &addresses);
    end->first = connection_addresses_find(&addresses, end->weir);
    return 0;
}

static uint32_t connect_timeout_ms_of(const struct link_end *end)
{
    uint32_t ms =
        end->connect_timeout_ms ? end->connect_timeout_ms : end->options->connect_timeout_ms;
    return ms ? ms : LINK_END_CONNECT_TIMEOUT_MS;
}

static int open_any(struct link_end *end, const char *const *addresses, size_t count)
{
    assert(!end->weir);
    struct weir_options options = {
        .size = sizeof options,
        .addresses = addresses,
        .addresses_count = count,
        .begins_with_first = true,
        .name = "weir link " WEIR_VERSION,
        .connect_timeout_ms = connect_timeout_ms_of(end),
        .silence_ms = end->silence_ms,
        .wake_fd = end->wake_fd,
        .reconnect = WEIR_RECONNECT_NEVER,
        .on_gone = WEIR_ON_GONE_CONTINUE,
    };
    char token[CONNECTION_TOKEN_SIZE];
    int outcome = read_secrets(end, &options, token);
    if (outcome != 0) {
        return outcome;
    }
    struct weir_reason reason = {0};
    outcome = weir_open(&options, -1, &end->weir, &reason);
    if (outcome != 0) {
        const char *text = reason.text[0] ? reason.text : weir_err_text(outcome);
        return outcome < 0 ? link_end_fail(end, outcome, text) : outcome;
    }
    connection_options_follow_token(end->options, end->weir);
    outcome = end->avoids_cut_off ? link_end_choose_best(end) : 0;
    return outcome != 0 ? outcome : take_cluster(end);
}

int link_end_open(struct link_end *end)
{
    struct connection_addresses addresses;
    const char *rotated[CONNECTION_ADDRESSES_MAX];
    connection_options_addresses(end->options, &addresses);
    connection_addresses_rotate(&addresses, end->first, rotated);
    return open_any(end, rotated, addresses.count);
}

bool link_end_is_lost(struct link_end *end)
{
    const struct weir_notice *notice;
    int outcome;
    while ((outcome = weir_wait_next(end->weir, 0, &notice)) == 0 && notice->subscription != 0) {
    }
    return outcome < 0 || (outcome == 0 && notice->kind == WEIR_NOTICE_DISCONNECTED);
}

void link_end_close(struct link_end *end)
{
    for (size_t i = 0; i < LINK_FORMER_MAX; i++) {
        free(end->seals[i]);
        end->cluster.seals[i] = end->seals[i] = NULL;
    }
    version_vector_deinit(&end->held);
    weir_free(end->weir);
    end->weir = NULL;
    end->subscription = 0;
}

int link_end_check_addresses(struct link_end *end)
{
    struct connection_addresses addresses;
    connection_options_addresses(end->options, &addresses);
    const char *own = weir_address(end->weir);
    for (size_t i = 0; addresses.count > 1 && i < addresses.count; i++) {
        if (strcmp(addresses.list[i], own) == 0) {
            continue;
        }
        struct link_end other = {
            .options = end->options, .silence_ms = end->silence_ms, .wake_fd = end->wake_fd};
        int outcome = open_any(&other, &addresses.list[i], 1);
        link_end_close(&other);
        if (outcome == WEIR_WOKEN) {
            return outcome;
        }
        if (outcome == 0 && strcmp(other.cluster.id, end->cluster.id) != 0) {
            bool is_own_first = strcmp(own, addresses.list[i]) < 0; // the same text at each try
            char text[LINK_STUCK_SIZE];
            message_format(text, sizeof text, "%s and %s belong to different clusters: remove one",
                           is_own_first ? own : addresses.list[i],
                           is_own_first ? addresses.list[i] : own);
            return link_end_fail(end, ERR_FOREIGN, text);
        }
    }
    return 0;
}

int link_end_result(struct link_end *end, int err, uint64_t ticket,
                    const struct weir_result **result_out)
{
    struct reason why = {0};
    int outcome = answer_await_success(end->weir, err, ticket, ANSWER_TIMEOUT_MS, result_out, &why);
    return link_end_take(end, outcome, &why);
}

static int read_newest_after(struct link_end *end, const char *name, const char *cursor,
                             uint64_t *version_out, const struct weir_event **event_out)
{
    const struct weir_request_options options = {.size = sizeof options, .after = cursor};
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_namespace_version(end->weir, name, NULL, &options, &ticket);
    int outcome = link_end_result(end, err, ticket, &result);
    if (outcome != 0) {
        return outcome;
    }
    *version_out = result->version;
    err = weir_page(end->weir, name, 0, 1, &options, &ticket);
    outcome = link_end_result(end, err, ticket, &result);
    if (outcome != 0) {
        return outcome;
    }
    *event_out = NULL;
    err = weir_result_event(result, event_out);
    return err < 0 ? link_end_fail(end, err, weir_err_text(err)) : 0;
}

int link_end_read_newest(struct link_end *end, const char *name, uint64_t *version_out,
                         const struct weir_event **event_out)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_barrier(end->weir, NULL, &ticket);
    int outcome = link_end_result(end, err, ticket, &result);
    if (outcome != 0) {
        return outcome;
    }
    const char *view = "@";
    err = weir_result_cursor(result, &view);
    if (err == 0) {
        err = version_vector_parse(bytes_of_text(view), &end->held, NULL);
    }
    char *cursor = err < 0 ? NULL : strdup(view);
    if (!cursor) {
        err = err < 0 ? err : ERR_MEMORY;
        return link_end_fail(end, err, weir_err_text(err));
    }
    outcome = read_newest_after(end, name, cursor, version_out, event_out);
    free(cursor);
    return outcome;
}

int link_end_get(struct link_end *end, struct weir_id id, const struct weir_event **event_out)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_get(end->weir, id, NULL, &ticket);
    int outcome = link_end_result(end, err, ticket, &result);
    *event_out = NULL;
    if (outcome != 0) {
        return outcome == WEIR_ERR_NOT_FOUND ? 0 : outcome;
    }
    err = weir_result_event(result, event_out);
    return err < 0 ? link_end_fail(end, err, weir_err_text(err)) : 0;
}

int link_end_next_notice(struct link_end *end, struct instant until,
                         const struct weir_notice **notice_out)
{
    const struct weir_notice *notice;
    do {
        int outcome = weir_next(end->weir, &notice);
        if (outcome == WEIR_NOTHING) {
            outcome = weir_wait_next(end->weir, clock_timeout_ms(until), &notice);
        }
        if (outcome != 0) {
            return outcome > 0 ? outcome : link_end_fail(end, outcome, weir_reason_text(end->weir));
        }
    } while (notice->subscription != 0 && notice->subscription != end->subscription);
    *notice_out = notice;
    if (notice->kind != WEIR_NOTICE_END || notice->end->reason == WEIR_END_REACHED) {
        return 0;
    }
    return notice->end->err < 0
               ? link_end_fail(end, notice->end->err, notice->end->text)
               : link_end_fail(end, ERR_CLOSED, "the node has ended the subscription");
}

int link_end_subscribe(struct link_end *end, struct weir_subscribe_options options)
{
    assert(end->subscription == 0);
    options.size = sizeof options;
    int outcome = weir_subscribe(end->weir, &options, &end->subscription);
    if (outcome != 0) {
        return link_end_fail(end, outcome, weir_reason_text(end->weir));
    }
    struct instant until = instant_add(clock_now(), duration_ms(ANSWER_TIMEOUT_MS));
    const struct weir_notice *notice = NULL;
    while (outcome == 0 && (!notice || notice->kind != WEIR_NOTICE_SUBSCRIBED)) {
        outcome = link_end_next_notice(end, until, &notice);
    }
    end->has_safe_points = outcome == 0 && notice->has_safe_points;
    return outcome == WEIR_LATE
               ? link_end_fail(end, ERR_TIMEOUT, "the node has not answered in time")
               : outcome;
}

int link_end_read_cursor(struct link_end *end, const char **cursor_out)
{
    int outcome = weir_resume_cursor(end->weir, end->subscription, cursor_out);
    return outcome == 0 || outcome == ERR_MEMORY
               ? outcome
               : link_end_fail(end, ERR_CORRUPT, "the subscription has no cursor");
}

int link_end_check_position(struct link_end *end, const char *cursor,
                            struct position_finding *finding_out)
{
    struct reason reason = {0};
    return link_end_take(end, position_check(end->weir, cursor, finding_out, &reason), &reason);
}
