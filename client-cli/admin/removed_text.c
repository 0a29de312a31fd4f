// Scripts depend on the JSON keys: add new keys, but do not rename or remove any.

#include "client-cli/admin/removed_text.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"

struct removed_text removed_text(const struct weir_removed *removed)
{
    struct removed_text out;
    char bytes[BYTES_TEXT_SIZE];
    bytes_format(removed->bytes, bytes);
    char timers[sizeof " and 18446744073709551615 timers"] = "";
    if (removed->timers > 0) {
        snprintf(timers, sizeof timers, " and %" PRIu64 " timer%s", removed->timers,
                 removed->timers == 1 ? "" : "s");
    }
    snprintf(out.text, sizeof out.text, "%s%" PRIu64 " event%s (%s)%s",
             removed->is_at_least ? "at least " : "", removed->events,
             removed->events == 1 ? "" : "s", bytes, timers);
    return out;
}

void removed_open_json(struct json_writer *to, const struct weir_removed *removed, bool is_dry_run)
{
    json_write_format(
        to, "{\"dry_run\":%s,\"events\":%" PRIu64 ",\"bytes\":%" PRIu64 ",\"at_least\":%s",
        is_dry_run ? "true" : "false", removed->events, removed->bytes,
        removed->is_at_least ? "true" : "false");
    json_write_field(to, ",\"text\":", bytes_from(removed->text));
}
