// Tokens, logins and their rights.

#include "client-cli/admin/access_file.h"
#include "client-cli/admin/access_list.h"
#include "client-cli/admin/access_options.h"
#include "client-cli/common/administrator.h"
#include "client-cli/common/status_text.h"
#include "client-cli/common/views.h"

enum { FILES_COUNT = 3 };

// The action then points into `texts`. Returns the exit status.
static int read_files(struct access_options *options, struct buffer texts[FILES_COUNT])
{
    const struct {
        const char *option;
        const char *path;
        const char **term;
    } files[FILES_COUNT] = {
        {"--issuer-ca", options->issuer_ca_file, &options->action.issuer_ca},
        {"--keys", options->keys_file, &options->action.keys},
        {"--authority", options->authority_file, &options->action.authority},
    };
    for (size_t i = 0; i < FILES_COUNT; i++) {
        struct reason reason;
        int err = files[i].path
                      ? access_file_read(files[i].option, files[i].path, &texts[i], &reason)
                      : 0;
        if (err != 0) {
            return cli_fail(err, reason.text);
        }
        *files[i].term = (const char *)texts[i].data;
    }
    return 0;
}

// What was done. The token is alone on standard output, so that a script can take it.
static int print_done(const struct cli *cli, struct output *output,
                      const struct access_options *options, const struct weir_result *result)
{
    const struct weir_access_answer *answer = result->access;
    int length = (int)answer->text.length;
    const char *text = answer->text.data;
    if (options->format == FORMAT_JSON) {
        struct json_writer to = {.out = &output->buffer};
        json_write_field(&to, "{\"text\":", bytes_from(answer->text));
        if (answer->token) {
            json_write_field(&to, ",\"token\":", bytes_of_text(answer->token));
        }
        json_write(&to, "}\n");
        return to.err;
    }
    if (!answer->token) {
        return status_append_lines(&output->buffer, answer->text);
    }
    if (length > 0) {
        cli_remark(cli, "%.*s", length, text);
    }
    return output_text(output, "%s\n", answer->token);
}

static int send_change(const struct cli *cli, struct weir *weir,
                       const struct access_options *options)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_access(weir, &options->action, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    struct output output;
    output_init(&output, cli->signal);
    err = print_done(cli, &output, options, result);
    bool has_token = result->access->token != NULL;
    status = has_token ? output_end_strictly(&output, err) : output_end(&output, err);
    if (status != 0 && has_token) {
        cli_say("the token was made, but cannot be shown again: run `weir access remove %s', "
                "then add it again",
                options->action.name);
    }
    output_deinit(&output);
    return status;
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct access_options options = {
        .action = {.size = sizeof options.action, .expires_ms = WEIR_SAME_EXPIRY}};
    command_parse(&command_access, cli, argc, argv, &options);
    struct weir_access_action *action = &options.action;
    action->produce = options.produce;
    action->read = options.read;
    action->consume = options.consume;
    action->trim = options.trim;
    action->claims = options.claims;
    if (options.is_derive) {
        return access_derive(cli, action, &options.subtrees, options.format);
    }
    if (action->kind != WEIR_ACCESS_CHANGE && action->expires_ms == WEIR_SAME_EXPIRY) {
        action->expires_ms = 0;
    }
    struct buffer texts[FILES_COUNT] = {0};
    struct weir *weir = NULL;
    const char *access;
    int status = read_files(&options, texts);
    if (status == 0) {
        status = administrator_open(cli, true, &access, &weir);
    }
    if (status == 0) {
        status = action->kind == WEIR_ACCESS_LIST
                     ? access_list(cli, weir, options.format, options.shows_expired)
                     : send_change(cli, weir, &options);
    }
    weir_free(weir);
    for (size_t i = 0; i < FILES_COUNT; i++) {
        buffer_deinit(&texts[i]);
    }
    return status;
}

const struct command command_access = {
    .name = "access",
    .summary = "say who may do what: tokens, logins and their rights",
    .task = TASK_OPERATE,
    .syntax = &access_syntax,
    .run = run,
};
