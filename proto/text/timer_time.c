#include "proto/text/timer_time.h"

#include "proto/model/numbered/timer.h"
#include "proto/text/moment.h"
#include "proto/text/parse.h"

enum { TEXT_SIZE = 64 };

// The copy is empty, and therefore invalid, if the text is too long or contains a NUL.
static void copy_text(struct bytes text, char out[TEXT_SIZE])
{
    memset(out, 0, TEXT_SIZE);
    if (text.length > 0 && text.length < TEXT_SIZE && !memchr(text.data, '\0', text.length)) {
        memcpy(out, text.data, text.length);
    }
}

int timer_delay_parse(struct bytes text, uint64_t *delay_ms_out, struct reason *reason)
{
    char copy[TEXT_SIZE];
    uint64_t ms;
    copy_text(text, copy);
    if (!parse_duration_ms(copy, &ms) || ms > TIMER_AHEAD_MS_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "not a duration of at most " TIMER_AHEAD_TEXT ", such as 500ms or 15m");
    }
    *delay_ms_out = ms > 0 ? ms : 1;
    return 0;
}

int timer_time_parse(struct bytes text, uint64_t *due_ms_out, struct reason *reason)
{
    char copy[TEXT_SIZE];
    uint64_t ms;
    copy_text(text, copy);
    if (copy[0] == '@' ? !moment_parse(copy, 0, &ms) : !parse_timestamp_ms(copy, &ms)) {
        return reason_set(reason, ERR_INVALID,
                          "not a time with a zone, such as 2027-01-31T10:00:00Z or @1801389600");
    }
    *due_ms_out = ms > 0 ? ms : 1;
    return 0;
}
