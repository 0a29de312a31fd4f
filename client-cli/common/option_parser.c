// Errors go through argp, which adds the command's name and the pointer to --help.

#include "client-cli/common/option_parser.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base/message.h"

enum { ERROR_SIZE = 8192 };

void option_refuse(const struct option_parser *parser, const char *format, ...)
{
    char text[ERROR_SIZE];
    va_list arguments;
    va_start(arguments, format);
    message_format_list(text, sizeof text, format, arguments);
    va_end(arguments);
    argp_error(parser->state, "%s", text);
    abort(); // argp_error has ended the program
}

const char *option_value(const struct option_parser *parser, const char *name)
{
    size_t index = 0;
    while (strcmp(parser->list.entries[index].row->name, name) != 0) {
        index++;
        assert(index < parser->list.count);
    }
    return parser->values[index];
}

const char *option_given(const struct option_parser *parser, const struct option_group *group)
{
    for (size_t i = 0; i < parser->list.count; i++) {
        if (parser->values[i] && parser->list.entries[i].row->group == group) {
            return parser->labels[i];
        }
    }
    return NULL;
}
