// With --on-gone fail, the client does not announce that it reads notices. The node then ends the
// subscription before the removed events, so a cursor file does not pass them.

#include "client-cli/common/gone_notices.h"

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/status_text.h"
#include "proto/base/hash.h"
#include "proto/model/numbered/number_range.h"
#include "proto/model/removal/gone_doubt.h"
#include "proto/model/removal/gone_notice.h"
#include "proto/model/requests/error_text.h"

static const struct option_choice gone_choices[] = {{"continue", false}, {"fail", true}, {0}};

static void note_on_gone(void *input, const char *text, struct option_parser *parser)
{
    struct connection_options *options = input;
    options->has_on_gone = true;
}

static const struct option_row rows[] = {
    {"on-gone", 0, "ACTION", NULL,
     "If events were removed or lost before they were read: continue (after a line on standard "
     "error) or fail (with exit status 12) (default: continue, but fail for a listing with consume "
     "--latest, and for consume --until-final)",
     AS_CHOICE(struct connection_options, fails_on_gone, gone_choices), .set = note_on_gone},
    {0},
};

const struct option_set gone_option_set = {rows, .is_for_connection = true};

static int append_extent(struct buffer *out, const struct weir_gone *gone)
{
    if (gone->last_number == 0) {
        return status_append_labelled(out, " up to ", weir_text(gone->up_to));
    }
    char text[NUMBER_RANGE_TEXT_SIZE];
    number_range_describe((struct number_range){gone->first_number, gone->last_number}, text);
    return status_append_labelled(out, " ", weir_text(text));
}

int gone_append_text(struct buffer *out, const struct weir_gone *gone)
{
    bool is_single = gone->last_number > 0 && gone->first_number == gone->last_number;
    const char *before = gone->is_partial ? "some events of "
                         : is_single      ? "the event of "
                                          : "events of ";
    if (status_append_labelled(out, before, gone->names) != 0 ||
        buffer_append(out, bytes_of_text(gone->has_others ? " and of other namespaces" : "")) !=
            0 ||
        append_extent(out, gone) != 0) {
        return ERR_MEMORY;
    }
    const char *after = gone->is_lost        ? " are gone: they were given up as lost"
                        : gone->is_uncertain ? " may be gone"
                        : is_single          ? " is gone"
                                             : " are gone";
    return buffer_append(out, bytes_of_text(after));
}

const char *gone_likely_cause(const struct weir_gone *gone)
{
    uint32_t flags = (gone->is_partial ? GONE_PARTLY : 0) | (gone->is_lost ? GONE_LOST : 0) |
                     (gone->is_uncertain ? GONE_MAYBE : 0);
    return gone_doubt_text(bytes_of(gone->names.data, gone->names.length), flags);
}

void gone_say(const struct weir_gone *gone, uint64_t *previous)
{
    struct buffer text = {0};
    if (gone_append_text(&text, gone) != 0) {
        cli_say("some events are gone");
    } else if (hash64(buffer_bytes(&text)) != *previous) {
        *previous = hash64(buffer_bytes(&text));
        cli_say("%.*s%s", (int)text.length, (const char *)text.data, gone_likely_cause(gone));
    }
    buffer_deinit(&text);
}

void gone_say_error(const char *text)
{
    char reworded[ERROR_TEXT_SIZE];
    error_text_for_command(text, reworded);
    cli_say("%s", reworded);
}
