#include "server/frontend/http/final_start.h"

#include <stdlib.h>
#include <string.h>

#include "server/frontend/http/answer.h"

struct http_final_start {
    enum { AT_EMPTY_CURSOR, CHECKING_NUMBERS, STARTED } stage;
    struct request fresh;
    uint8_t texts[]; // of the request's filters
};

static void move_text(struct bytes *text, uint8_t **room)
{
    if (text->length > 0) {
        text->data = memcpy(*room, text->data, text->length);
        *room += text->length;
    }
}

struct http_final_start *http_final_start_new(const struct request *request)
{
    const struct request_subscribe *asked = &request->subscribe;
    size_t length = 0;
    for (uint32_t i = 0; i < asked->entries_count; i++) {
        length += asked->entries[i].text.length;
    }
    for (uint32_t i = 0; i < asked->attributes_count; i++) {
        length += asked->attributes[i].name.length + asked->attributes[i].value.length;
    }
    struct http_final_start *start = malloc(sizeof *start + length);
    if (start == NULL) {
        return NULL;
    }
    start->stage = AT_EMPTY_CURSOR;
    start->fresh = *request;
    struct request_subscribe *fresh = &start->fresh.subscribe;
    fresh->start = START_BEGINNING;
    fresh->start_cursor = fresh->accounted = (struct bytes){0};
    fresh->after = (struct request_after){0}; // the first request waits for it
    uint8_t *room = start->texts;
    for (uint32_t i = 0; i < fresh->entries_count; i++) {
        move_text(&fresh->entries[i].text, &room);
    }
    for (uint32_t i = 0; i < fresh->attributes_count; i++) {
        move_text(&fresh->attributes[i].name, &room);
        move_text(&fresh->attributes[i].value, &room);
    }
    return start;
}

static void submit(const struct http_final_start *start, struct http *http)
{
    struct request request = start->fresh;
    if (start->stage == CHECKING_NUMBERS) {
        request.subscribe.number_min = 1;
        request.subscribe.limit = 1;
        request.subscribe.end = END_NOW;
    }
    if (session_submit(http->session, &request, service_now(http->config.service)) != 0) {
        http_cut(http);
    }
}

bool http_final_start_take(struct http_final_start *start, struct http *http,
                           const struct session_item *item)
{
    const struct reply *head = &item->head;
    bool is_error = head->kind == REPLY_ERROR;
    bool is_doubt = is_error && head->error.detail == DETAIL_MAYBE_GONE;
    if (start->stage == AT_EMPTY_CURSOR && is_doubt) {
        start->stage = CHECKING_NUMBERS;
        submit(start, http);
        return true;
    }
    // A read by number is invalid if it selects several namespaces.
    bool has_failed = is_error && !is_doubt && head->error.code != WIRE_INVALID_ARGUMENT;
    if (start->stage != CHECKING_NUMBERS || has_failed) {
        start->stage = STARTED;
        return false;
    }
    if (head->kind == DELIVERY_SLICES) {
        block_unref(item->block);
    } else if (is_error || head->kind == DELIVERY_END) {
        start->stage = STARTED;
        submit(start, http);
    }
    return true;
}
