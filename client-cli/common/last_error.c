// Commands print an error where it occurs, and hand up only an exit status. So the text is kept
// like errno, once for each thread.

#include "client-cli/common/last_error.h"

#include "client-cli/common/clock.h"
#include "proto/base/message.h"

enum { JOIN_MS = 1000 };

static _Thread_local struct last_error last;
static _Thread_local struct instant join_until;

void last_error_add(const char *text)
{
    const struct last_error before = last;
    struct instant now = clock_now();
    if (before.text[0] && !instant_reached(join_until, now)) {
        message_format(last.text, sizeof last.text, "%s; %s", before.text, text);
        return;
    }
    message_format(last.text, sizeof last.text, "%s", text);
    join_until = instant_add(now, duration_ms(JOIN_MS));
}

struct last_error last_error_take(void)
{
    const struct last_error taken = last;
    last.text[0] = '\0';
    return taken;
}
