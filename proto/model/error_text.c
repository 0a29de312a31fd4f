// Released nodes never change, so the table of their texts is complete. A new case gets a detail
// at the node, and no row here.

#include "proto/model/error_text.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define TEXT_UNKNOWN_TOKEN "this token is not valid here"

// `start` must be at the beginning of the text, and `inside` may be anywhere.
static const struct {
    enum wire_error code;
    enum error_detail detail;
    const char *start;
    const char *inside;
} RELEASED[] = {
    {WIRE_DENIED, DETAIL_NEEDS_TOKEN, "this node needs a token", ""},
    {WIRE_DENIED, DETAIL_UNKNOWN_TOKEN, TEXT_UNKNOWN_TOKEN, ""},
    {WIRE_GONE, DETAIL_MAYBE_GONE, "", "may be gone (the node has no exact record)"},
    {WIRE_GONE, DETAIL_MAYBE_GONE, "", "on-gone=continue. The loss is not certain"},
    {WIRE_BUSY, DETAIL_CONCURRENCY_CHANGED, "after a change, ", ""},
};

static bool starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

enum error_detail error_text_detail(uint32_t code, struct bytes text)
{
    char copy[REASON_LENGTH_MAX + 1] = "";
    if (text.length > 0) {
        memcpy(copy, text.data, text.length < sizeof copy ? text.length : REASON_LENGTH_MAX);
    }
    for (size_t i = 0; i < sizeof RELEASED / sizeof *RELEASED; i++) {
        if (RELEASED[i].code == code && starts_with(copy, RELEASED[i].start) &&
            strstr(copy, RELEASED[i].inside)) {
            return RELEASED[i].detail;
        }
    }
    return DETAIL_NONE;
}

bool error_text_tells_outcome(const char *text)
{
    assert(text);
    return strstr(text, TEXT_NOTHING_STORED) != NULL;
}

bool error_text_tells_unknown_token(const char *text)
{
    assert(text);
    return strstr(text, TEXT_UNKNOWN_TOKEN) != NULL;
}

const char *error_text_without_outcome(const char *text)
{
    static const char OUTCOME[] = TEXT_NOTHING_STORED ": ";
    assert(text);
    return starts_with(text, OUTCOME) ? text + strlen(OUTCOME) : text;
}

const char *error_text_without_numbers(const char *text)
{
    assert(text);
    while ((starts_with(text, "part ") || starts_with(text, "event ")) && strstr(text, ": ")) {
        text = strstr(text, ": ") + strlen(": ");
    }
    return text;
}

void error_text_for_command(const char *text, char out[ERROR_TEXT_SIZE])
{
    static const char ADVICE[] = "use on-gone=continue";
    assert(text && out);
    const char *advice = strstr(text, ADVICE);
    if (!advice) {
        snprintf(out, ERROR_TEXT_SIZE, "%s", text);
        return;
    }
    snprintf(out, ERROR_TEXT_SIZE, "%.*suse --on-gone continue%s", (int)(advice - text), text,
             advice + strlen(ADVICE));
}
