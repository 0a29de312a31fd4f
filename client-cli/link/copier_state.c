// The helpers that all parts of the copier call.

#include "client-cli/link/copier_state.h"

#include <stdarg.h>
#include <stdlib.h>

#include "proto/base/message.h"

int copier_set_text(char **text, const char *value)
{
    char *copy = value ? strdup(value) : NULL;
    if (value && !copy) {
        return ERR_MEMORY;
    }
    free(*text);
    *text = copy;
    return 0;
}

void copier_halt_clear(struct copier *copier)
{
    free(copier->halt.cursor);
    copier->halt = (struct copier_halt){0};
}

struct duration copier_interval(const struct copier *copier, int64_t usual_ms)
{
    struct duration usual = duration_ms(usual_ms);
    return usual.ns < copier->config.heartbeat.ns ? usual : copier->config.heartbeat;
}

static PRINTF_LIKE(3, 0) void say_list(const struct copier *copier, enum copier_tone tone,
                                       const char *format, va_list arguments)
{
    char text[COPIER_TEXT_SIZE];
    message_format_list(text, sizeof text, format, arguments);
    copier->config.say(copier->config.context, tone, text);
}

void copier_say(const struct copier *copier, enum copier_tone tone, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say_list(copier, tone, format, arguments);
    va_end(arguments);
}

void copier_say_once(struct copier *copier, enum copier_tone tone, const char *format, ...)
{
    char text[COPIER_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    if (said_is_news(&copier->said, text)) {
        copier->config.say(copier->config.context, tone, text);
    }
}

void copier_stop(struct copier *copier, int status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say_list(copier, COPIER_WARNING, format, arguments);
    va_end(arguments);
    copier->step = COPIER_STOP;
    copier->status = status;
}
