// All addresses are asked, because one of them may lead to a trial restore while the original
// cluster still runs at another.

#include "client-cli/common/ancestry.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/clock.h"
#include "proto/text/opaque_cursor.h"

enum { CONNECT_TIMEOUT_MS = 10000, PATIENCE_MS = 10000, PAUSE_MS = 100 };

// One round of questions to all addresses.
struct survey {
    const char *cluster;
    struct ancestry *best;
    bool has_answer;
    char rival[WEIR_UUID_TEXT_SIZE]; // a second restored cluster; or empty
    struct weir_reason failure;
};

void ancestry_deinit(struct ancestry *ancestry)
{
    free(ancestry->seals);
    *ancestry = (struct ancestry){0};
}

static bool is_cluster(const char *uuid_text, const char *cluster)
{
    return cursor_is_opaque(cluster) ? cursor_is_of_cluster(cluster, uuid_text)
                                     : strcmp(uuid_text, cluster) == 0;
}

static enum ancestry_kind judge(const struct weir_connection *node, const char *cluster,
                                const char **seals_out)
{
    if (is_cluster(node->cluster, cluster)) {
        return ANCESTRY_SAME;
    }
    if (node->may_lack_seals || strspn(node->cluster, "0-") == strlen(node->cluster)) {
        return ANCESTRY_NOT_YET;
    }
    for (size_t i = 0; i < node->former_clusters_count; i++) {
        if (is_cluster(node->former_clusters[i], cluster)) {
            *seals_out = node->former_seals ? node->former_seals[i] : NULL;
            return node->former_seals ? ANCESTRY_ANCESTOR : ANCESTRY_UNTOLD;
        }
    }
    return ANCESTRY_FOREIGN;
}

static int take_answer(struct survey *survey, const struct weir_connection *node)
{
    struct ancestry *best = survey->best;
    const char *seals = NULL;
    enum ancestry_kind kind = judge(node, survey->cluster, &seals);
    bool is_better = !survey->has_answer || kind > best->kind;
    survey->has_answer = true;
    if (kind >= ANCESTRY_UNTOLD && best->kind >= ANCESTRY_UNTOLD &&
        strcmp(node->cluster, best->cluster) != 0) {
        snprintf(survey->rival, sizeof survey->rival, "%s",
                 is_better ? best->cluster : node->cluster);
    }
    if (!is_better) {
        return 0;
    }
    ancestry_deinit(best);
    best->kind = kind;
    snprintf(best->cluster, sizeof best->cluster, "%s", node->cluster);
    best->seals = seals ? strdup(seals) : NULL;
    if (seals && !best->seals) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    return 0;
}

// Returns 0, also if the node does not answer, or the exit status.
static int ask_node(const struct cli *cli, const char *address, struct survey *survey)
{
    struct weir_options options = {
        .size = sizeof options,
        .addresses = &address,
        .addresses_count = 1,
        .name = "weir " WEIR_VERSION,
        .connect_timeout_ms = CONNECT_TIMEOUT_MS,
        .wake_fd = cli->wake_fd,
        .reconnect = WEIR_RECONNECT_NEVER,
    };
    char token[CONNECTION_TOKEN_SIZE];
    struct reason why;
    int err = connection_options_secure(&cli->connection, &options, token, &why);
    if (err != 0) {
        return cli_fail(err, why.text);
    }
    struct weir *weir;
    int outcome = weir_open(&options, -1, &weir, &survey->failure);
    if (outcome != 0) {
        return outcome == WEIR_WOKEN ? cli_status_of_signal(cli) : 0;
    }
    const struct weir_notice *notice;
    int status = 0;
    while (status == 0 && weir_next(weir, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_CONNECTED) {
            status = take_answer(survey, notice->connection);
        }
    }
    weir_free(weir);
    return status;
}

static int ask_all(const struct cli *cli, const char *cluster, struct ancestry *out)
{
    struct survey survey = {.cluster = cluster, .best = out};
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    for (size_t i = 0; i < addresses.count; i++) {
        int status = ask_node(cli, addresses.list[i], &survey);
        if (status != 0 || out->kind == ANCESTRY_SAME) {
            return status;
        }
    }
    if (!survey.has_answer) {
        cli_say("%s", survey.failure.text[0] ? survey.failure.text : err_text(ERR_CONNECT));
        return STATUS_CANNOT_CONNECT;
    }
    if (survey.rival[0]) {
        cli_say("the addresses lead to two clusters that were restored from %s: %s and %s. Name "
                "the nodes of only one",
                cluster, out->cluster, survey.rival);
        return STATUS_FAILURE;
    }
    return 0;
}

int ancestry_ask(const struct cli *cli, const char *cluster, struct ancestry *out)
{
    struct instant deadline = instant_add(clock_now(), duration_ms(PATIENCE_MS));
    for (;;) {
        *out = (struct ancestry){0};
        int status = ask_all(cli, cluster, out);
        if (status != 0 || out->kind != ANCESTRY_NOT_YET ||
            instant_reached(deadline, clock_now())) {
            return status;
        }
        if (poll(&(struct pollfd){.fd = cli->wake_fd, .events = POLLIN}, 1, PAUSE_MS) > 0) {
            return cli_status_of_signal(cli);
        }
    }
}
