#include "server/frontend/http/notes.h"

#include "proto/model/events/event.h"
#include "proto/model/numbered/transaction.h"
#include "proto/model/requests/reply.h"
#include "server/frontend/http/answer.h"

unsigned http_notes_of_name(struct bytes name)
{
    return name.length == 0 || name.data[0] == '/' ? 0u : NOTE_NO_SLASH;
}

unsigned http_notes_of_events(struct bytes events)
{
    unsigned notes = 0;
    struct event event;
    while (events.length > 0 && event_next(&events, &event) == 0) {
        notes |= http_notes_of_name(event.name);
    }
    return notes;
}

// An answer has one key `remark`, however many remarks apply.
void http_notes_write(unsigned notes, uint32_t remarks, struct json_writer *to)
{
    static const struct {
        enum note note;
        const char *text;
    } texts[] = {
        {NOTE_NO_SLASH, "the namespace does not begin with /: is that meant?"},
        {NOTE_ORPHAN, "not ordered after its parent, which did not arrive here in time"},
        {NOTE_MIXED,
         "plain events were stored in a numbered namespace: they get no numbers, so aggregates and "
         "reads by number skip them. Send them with an expect, such as any"},
        {NOTE_LINES, "the body was stored as one event: for one per line, add ?split=lines"},
        {NOTE_ARRAY, "the body was stored as one event: for one per element, use ?split=array"},
        {NOTE_CLOUD, "the body was stored as it is: to unpack CloudEvents, add ?split=cloudevents"},
    };
    notes |= remarks & REMARK_NOT_AFTER_PARENT ? NOTE_ORPHAN : 0u;
    notes |= remarks & REMARK_MIXED ? NOTE_MIXED : 0u;
    json_write(to, notes & NOTE_MIXED ? ",\"mixed\":true" : "");
    bool has_remark = false;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        if (notes & texts[i].note) {
            json_write(to, has_remark ? "; " : ",\"remark\":\"");
            json_write(to, texts[i].text);
            has_remark = true;
        }
    }
    json_write(to, has_remark ? "\"" : "");
}

void http_notes_warn_of_timers(struct http *http, uint64_t remarks)
{
    const char *warning = timer_remarks_warning(remarks);
    if (warning != NULL) {
        http_add_header(http, "Weir-Warning", bytes_of_text(warning));
    }
}
