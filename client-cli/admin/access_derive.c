#include "client-cli/admin/access_derive.h"

#include <string.h>

#include "client-cli/common/option_values.h"
#include "proto/model/access/derived_token.h"
#include "proto/model/access/rights_text.h"
#include "proto/model/access/token.h"
#include "proto/text/calendar.h"

enum { DEFAULT_LIFE_MS = 10 * 60 * 1000 };

static bool ends_like_subtree(const char *text)
{
    const char *slash = strrchr(text, '/');
    return strcmp(slash ? slash + 1 : text, "**") == 0;
}

static int add_subtrees(struct rights_draft *draft, struct rights_list *list,
                        const struct subtree_list *subtrees, struct reason *reason)
{
    draft->is_literal = false;
    for (size_t i = 0; i < subtrees->count; i++) {
        const char *text = subtrees->texts[i];
        if (!ends_like_subtree(text)) {
            return reason_set(reason, ERR_INVALID, "'%s' is not a whole subtree, such as /a/**",
                              text);
        }
        int err = rights_draft_add(draft, list, bytes_of_text(text), reason);
        if (err != 0) {
            return err;
        }
    }
    return 0;
}

// A derived token never uses durable subscriptions, so one list serves --read and --consume.
static int fill_rights(struct rights_draft *draft, const struct weir_access_action *action,
                       const struct derive_subtrees *subtrees, struct reason *reason)
{
    const struct subtree_list none = {0};
    struct rights *rights = &draft->rights;
    const struct {
        const char *option;
        struct rights_list *list;
        const struct subtree_list *subtrees;
        const char *const *names;
        size_t count;
    } parts[] = {
        {"produce", &rights->produce, &subtrees->produce, action->produce, action->produce_count},
        {"read", &rights->consume, &subtrees->read, action->consume, action->consume_count},
        {"read", &rights->consume, &none, action->read, action->read_count},
        {"trim", &rights->trim, &subtrees->trim, action->trim, action->trim_count},
    };
    int err = 0;
    for (size_t i = 0; err == 0 && i < sizeof parts / sizeof *parts; i++) {
        err = add_subtrees(draft, parts[i].list, parts[i].subtrees, reason);
        draft->is_literal = true;
        for (size_t j = 0; err == 0 && j < parts[i].count; j++) {
            const char *name = parts[i].names[j];
            if (!action->is_literal && (ends_like_subtree(name) || strchr(name, '\\'))) {
                return reason_set(reason, ERR_INVALID,
                                  "a name looks like a pattern: use --%s-subtree for a subtree, or "
                                  "add --literal for a namespace with exactly the name '%s'",
                                  parts[i].option, name);
            }
            err = rights_draft_add(draft, parts[i].list, bytes_of_text(name), reason);
        }
    }
    return err;
}

static int read_maker(const struct cli *cli, uint8_t maker_out[TOKEN_LENGTH], struct reason *reason)
{
    struct weir_options options = {0};
    char text[CONNECTION_TOKEN_SIZE];
    int err = connection_options_secure(&cli->connection, &options, text, reason);
    if (err != 0) {
        return err;
    }
    if (!options.token) {
        return reason_set(reason, ERR_INVALID,
                          "derive needs a token with the right --delegate: set WEIR_TOKEN, or use "
                          "--token-file");
    }
    if (token_is_jwt(bytes_of_text(text))) {
        return reason_set(reason, ERR_INVALID,
                          "a JWT cannot derive tokens: use a token that was made with `weir access "
                          "add NAME RIGHTS --delegate'");
    }
    return token_parse(text, maker_out, reason);
}

static int print_derived(const struct cli *cli, const char *text, uint64_t expires_ms,
                         enum format format)
{
    char expires[TIMESTAMP_TEXT_LENGTH + 1];
    struct output output;
    timestamp_format(expires_ms, expires);
    output_init(&output, cli->signal);
    int err = format == FORMAT_JSON ? output_text(&output, "{\"token\":\"") : 0;
    if (err == 0) {
        err = buffer_append(&output.buffer, bytes_of_text(text));
    }
    if (err == 0) {
        err = format == FORMAT_JSON ? output_text(&output, "\",\"expires\":\"%s\"}\n", expires)
                                    : output_text(&output, "\n");
    }
    int status = output_end_strictly(&output, err);
    output_deinit(&output);
    return status;
}

int access_derive(const struct cli *cli, const struct weir_access_action *action,
                  const struct derive_subtrees *subtrees, enum format format)
{
    uint8_t maker[TOKEN_LENGTH];
    char text[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1];
    struct reason reason = {0};
    struct derived_token token = {.made_ms = moment_now_ms(), .expires_ms = action->expires_ms};
    if (action->expires_ms == WEIR_SAME_EXPIRY) {
        token.expires_ms = token.made_ms + DEFAULT_LIFE_MS;
    }
    int err = read_maker(cli, maker, &reason);
    if (err != 0) {
        return cli_fail(err, reason.text);
    }
    struct rights_draft draft = {0};
    err = fill_rights(&draft, action, subtrees, &reason);
    if (err == 0) {
        token.rights = draft.rights;
        err = derived_token_make(maker, &token, text, &reason);
    }
    rights_draft_deinit(&draft);
    if (err != 0) {
        cli_say("%s", reason.text);
        return err == ERR_MEMORY ? STATUS_FAILURE : STATUS_USAGE;
    }
    return print_derived(cli, text, token.expires_ms, format);
}
