// Results come in the order of the calls, and the calls in doubt are neighbours. So one message
// names all lines of one lost connection, unless their results take several turns.

#include "client-cli/produce/doubled_lines.h"

#include <assert.h>
#include <inttypes.h>

#include "client-cli/common/command.h"

#define TEXT_DOUBLED "may be stored twice: no node could tell whether the first attempt was stored"

void doubled_lines_deinit(struct doubled_lines *lines)
{
    buffer_deinit(&lines->calls);
}

int doubled_lines_reserve(struct doubled_lines *lines)
{
    if (lines->answered_length > lines->calls.length / 2) {
        buffer_consume(&lines->calls, lines->answered_length);
        lines->answered_length = 0;
    }
    return buffer_reserve(&lines->calls, sizeof(struct line_range));
}

void doubled_lines_add(struct doubled_lines *lines, struct line_range call)
{
    int err = buffer_append(&lines->calls, bytes_of(&call, sizeof call));
    assert(err == 0);
}

void doubled_lines_answer(struct doubled_lines *lines, uint64_t doubled)
{
    struct line_range call;
    assert(lines->answered_length < lines->calls.length);
    memcpy(&call, lines->calls.data + lines->answered_length, sizeof call);
    lines->answered_length += sizeof call;
    lines->events += doubled;
    if (doubled == 0) {
        doubled_lines_say(lines);
    } else if (call.first == 0) {
        cli_say("the final event " TEXT_DOUBLED);
    } else {
        lines->unsaid.first = lines->unsaid.first != 0 ? lines->unsaid.first : call.first;
        lines->unsaid.last = call.last;
    }
}

void doubled_lines_say(struct doubled_lines *lines)
{
    const struct line_range range = lines->unsaid;
    if (range.first != 0 && range.first == range.last) {
        cli_say("line %" PRIu64 " " TEXT_DOUBLED, range.first);
    } else if (range.first != 0) {
        cli_say("lines %" PRIu64 " to %" PRIu64 " " TEXT_DOUBLED, range.first, range.last);
    }
    lines->unsaid = (struct line_range){0};
}
