// The node changes only when the next attempt begins. So a follower that is stopped during a pause
// can still make its last request at the node that it used.

#include "client-cli/follow/attempts.h"

#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "proto/base/message.h"
#include "proto/model/subscriptions/retry_backoff.h"

enum { PAUSE_FIRST_MS = 100, PAUSE_MAX_MS = 10000, MESSAGE_SIZE = 2048 };

bool attempts_next(struct attempts *attempts)
{
    if (!clock_sleep_until(attempts->next_at, attempts->wake_fd)) {
        return false;
    }
    if (attempts->changes_node && attempts->node) {
        ++*attempts->node;
    }
    attempts->changes_node = false;
    return true;
}

void attempts_fail(struct attempts *attempts, const char *cause)
{
    if (cause) {
        reporter_set_failure(attempts->reporter, cause);
    }
    attempts->next_at = clock_after_ms(attempts_pause_ms(attempts->failures++));
    attempts->changes_node = true;
}

void attempts_say(struct attempts *attempts, const char *format, ...)
{
    char text[MESSAGE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    if (said_is_news(&attempts->said, text)) {
        cli_say("%s", text);
    }
}

bool attempts_recover(struct attempts *attempts)
{
    bool had_failed = attempts->said.count > 0;
    if (had_failed) {
        reporter_set_failure(attempts->reporter, "");
    }
    attempts->failures = 0;
    attempts->said.count = 0;
    return had_failed;
}

uint32_t attempts_pause_ms(uint32_t earlier_failures)
{
    const struct retry_backoff backoff = {.delay_ms = PAUSE_FIRST_MS, .max_ms = PAUSE_MAX_MS};
    return retry_backoff_ms(backoff, earlier_failures);
}
