// The number of tokens has no limit. So the list has room for twice its length, and drops the
// lesser half whenever it is full.

#include "server/session/access/client_list.h"

#include <assert.h>
#include <stdlib.h>

#include "server/session/access/access.h"
#include "server/session/access/token_table.h"
#include "server/session/access/token_usage.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct client_row *)a)->token,
                         ((const struct client_row *)b)->token);
}

static int compare_use(const void *a, const void *b)
{
    const struct client_row *first = a;
    const struct client_row *second = b;
    uint64_t first_bytes = first->received_bytes + first->sent_bytes;
    uint64_t second_bytes = second->received_bytes + second->sent_bytes;
    if (first->connections != second->connections) {
        return first->connections > second->connections ? -1 : 1;
    }
    if (first_bytes != second_bytes) {
        return first_bytes > second_bytes ? -1 : 1;
    }
    return compare_names(a, b);
}

// Nodes that were cut off may have given one name to several tokens.
static void merge_equal_names(struct client_list *list)
{
    size_t count = 0;
    qsort(list->rows, list->count, sizeof *list->rows, compare_names);
    for (size_t i = 0; i < list->count; i++) {
        const struct client_row *row = &list->rows[i];
        if (count == 0 || !bytes_equal(list->rows[count - 1].token, row->token)) {
            list->rows[count++] = *row;
            continue;
        }
        struct client_row *sum = &list->rows[count - 1];
        bool has_limit = sum->connections_max > 0 && row->connections_max > 0;
        sum->connections_max = has_limit ? sum->connections_max + row->connections_max : 0;
        sum->connections += row->connections;
        sum->received_bytes += row->received_bytes;
        sum->sent_bytes += row->sent_bytes;
        sum->refused += row->refused;
        sum->devices += row->devices;
    }
    list->count = count;
}

static void keep_busiest(struct client_list *list)
{
    merge_equal_names(list);
    qsort(list->rows, list->count, sizeof *list->rows, compare_use);
    if (list->count > list->count_max) {
        list->omitted += list->count - list->count_max;
        list->count = list->count_max;
    }
}

struct token_walk {
    struct client_list *list;
    uint32_t loops_count;
};

static void add_if_used(const struct token_walk *walk, const struct token_usage *usage,
                        struct client_row row)
{
    struct client_list *list = walk->list;
    if (!token_usage_read(usage, walk->loops_count, &row)) {
        return;
    }
    if (list->count == 2 * list->count_max) {
        keep_busiest(list);
    }
    list->rows[list->count++] = row;
}

static void visit_token(void *context, const struct access_token *token)
{
    add_if_used(
        context, token->usage,
        (struct client_row){.token = token->name, .connections_max = token->connections_max});
}

int client_list_init(struct client_list *list, const struct service *service, size_t count_max)
{
    assert(count_max > 0 && count_max <= CLIENT_ROWS_MAX);
    *list = (struct client_list){.rows = malloc(2 * count_max * sizeof *list->rows),
                                 .count_max = count_max};
    if (!list->rows) {
        return ERR_MEMORY;
    }
    struct token_walk walk = {list, service->node->services_max};
    // No token can have this name.
    add_if_used(&walk, service->node->tokenless,
                (struct client_row){.token = bytes_of_text("(none)")});
    if (service->access) {
        token_table_each(access_tokens(service->access), visit_token, &walk);
    }
    keep_busiest(list);
    return 0;
}

void client_list_deinit(struct client_list *list)
{
    free(list->rows);
    *list = (struct client_list){0};
}

static int encode_list(const struct service *service, struct buffer *out)
{
    struct client_list list;
    int err = client_list_init(&list, service, CLIENT_ROWS_MAX);
    if (err) {
        return err;
    }
    err = client_rows_encode(list.rows, list.count, list.omitted, out);
    client_list_deinit(&list);
    return err;
}

void client_list_answer(struct session *session, const struct request *request)
{
    struct call *call = call_from(request);
    if (!call || encode_list(session->service, &call->rows) != 0) {
        letter_free(call ? &call->letter : NULL);
        session_answer_error(session, request->id, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    call->reply.access.is_on = !service_is_open(session->service);
    call->reply.access.rows = buffer_bytes(&call->rows);
    session_answer(session,
                   &(struct answer){.id = request->id, .kind = REPLY_ACCESS, .call = call});
}
