// A text that a node of another version words differently is only left as it is.

#include "proto/model/requests/error_text.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define TEXT_UNKNOWN_TOKEN "this token is not valid here"

static bool starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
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
