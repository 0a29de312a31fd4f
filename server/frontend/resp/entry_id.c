#include "server/frontend/resp/entry_id.h"

enum { ID_BYTES_MAX = 20 + 1 + 20 };

static bool parse_half(struct bytes text, uint64_t *value_out)
{
    uint64_t value = 0;
    for (size_t i = 0; i < text.length; i++) {
        uint64_t digit = text.data[i] - (uint64_t)'0';
        if (digit > 9 || value > (UINT64_MAX - digit) / 10) {
            return false;
        }
        value = value * 10 + digit;
    }
    *value_out = value;
    return text.length > 0;
}

static bool parse_id(struct bytes text, uint64_t default_number, struct event_number *id_out)
{
    struct event_number id = {.number = default_number};
    const uint8_t *dash = text.length > 0 ? memchr(text.data, '-', text.length) : NULL;
    size_t time_length = dash ? (size_t)(dash - text.data) : text.length;
    if (!parse_half(bytes_of(text.data, time_length), &id.time_ms) ||
        (dash && !parse_half(bytes_of(dash + 1, text.length - time_length - 1), &id.number))) {
        return false;
    }
    *id_out = id;
    return true;
}

bool entry_id_parse(struct bytes text, struct event_number *id_out)
{
    return parse_id(text, 0, id_out);
}

int resp_fail_entry_id(struct resp_call *call)
{
    return resp_fail(call, "ERR Invalid stream ID specified as stream command argument");
}

bool entry_id_next(struct event_number *id)
{
    if (event_number_compare(*id, ENTRY_ID_MAX) == 0) {
        return false;
    }
    id->time_ms += id->number++ == UINT64_MAX;
    return true;
}

static bool step_back(struct event_number *id)
{
    if (id->time_ms == 0 && id->number == 0) {
        return false;
    }
    id->time_ms -= id->number-- == 0;
    return true;
}

static bool parse_bound(struct resp_call *call, struct bytes text, bool is_end,
                        struct event_number *id_out)
{
    if (text.length == 1 && (text.data[0] == '-' || text.data[0] == '+')) {
        *id_out = text.data[0] == '+' ? ENTRY_ID_MAX : (struct event_number){0};
        return true;
    }
    bool is_exclusive = text.length > 1 && text.data[0] == '(';
    if (is_exclusive) {
        text = bytes_of(text.data + 1, text.length - 1);
    }
    if (!parse_id(text, is_end ? UINT64_MAX : 0, id_out)) {
        resp_fail_entry_id(call);
        return false;
    }
    if (is_exclusive && !(is_end ? step_back(id_out) : entry_id_next(id_out))) {
        resp_fail(call, "ERR invalid %s ID for the interval", is_end ? "end" : "start");
        return false;
    }
    return true;
}

bool entry_start_parse(struct resp_call *call, struct bytes text, struct event_number *start_out)
{
    return parse_bound(call, text, false, start_out);
}

bool entry_end_parse(struct resp_call *call, struct bytes text, struct event_number *end_out)
{
    return parse_bound(call, text, true, end_out);
}

void entry_id_write(struct resp_reply *reply, struct event_number id)
{
    uint8_t text[ID_BYTES_MAX];
    uint8_t *end = resp_put_decimal(text, id.time_ms);
    *end++ = '-';
    end = resp_put_decimal(end, id.number);
    resp_write_bulk(reply, bytes_of(text, (size_t)(end - text)));
}
