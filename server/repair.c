// A repair is an ordinary start with one more flag, so it needs all of the node's settings. Under
// systemd some of them, such as credentials, exist only inside the unit. So the units name a
// command that starts them with a flag. Elsewhere the command repeats how this process was started.
#include "server/repair.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "server/config/config.h"

static const char DROP_TORN_LOG[] = "--drop-torn-log";
static const char ACCEPT_LOSS[] = "--accept-loss";
static const char LAST_MEMBER[] = "--last-member";

void repair_read_environment(struct config *config)
{
    const char *flags = getenv("START_ONCE_FLAGS");
    if (flags != NULL) {
        config->drop_torn_log |= strstr(flags, DROP_TORN_LOG) != NULL;
        config->accept_loss |= strstr(flags, ACCEPT_LOSS) != NULL;
        config->last_member |= strstr(flags, LAST_MEMBER) != NULL;
    }
}

static bool is_missing(const struct config *config, const char *name)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", config->data_dir, name);
    return access(path, F_OK) != 0 && errno == ENOENT;
}

int repair_check_directory(const struct config *config, struct reason *reason)
{
    const char *flag = config->drop_torn_log ? DROP_TORN_LOG
                       : config->accept_loss ? ACCEPT_LOSS
                       : config->last_member ? LAST_MEMBER
                                             : NULL;
    // Opening the directory explains a node that lacks only its identity.
    if (flag == NULL || !is_missing(config, "identity") || !is_missing(config, "log/CURRENT")) {
        return 0;
    }
    return reason_set(reason, ERR_NOT_FOUND,
                      "%.100s has no node for %s to repair: use the whole command from the node's "
                      "log, or name its directory with --data-dir",
                      config->data_dir, flag);
}

// Prints one word for a shell, and a space.
static void print_word(const char *word, FILE *out)
{
    static const char PLAIN[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+,-./:=@_";
    if (word[0] != '\0' && word[strspn(word, PLAIN)] == '\0') {
        fprintf(out, "%s ", word);
        return;
    }
    fputc('\'', out);
    for (const unsigned char *at = (const unsigned char *)word; *at != '\0'; at++) {
        if (*at == '\'') {
            fputs("'\\''", out);
        } else if (*at < ' ' || *at == 0x7f) {
            fprintf(out, "'$'\\%03o''", *at);
        } else {
            fputc(*at, out);
        }
    }
    fputs("' ", out);
}

static void print_variable(const char *name, FILE *out)
{
    const char *value = getenv(name);
    if (value != NULL) {
        fprintf(out, "%s=", name);
        print_word(value, out);
    }
}

static void print_own_command(const struct config *config, char *const *arguments, FILE *out)
{
    char directory[PATH_MAX];
    if (getcwd(directory, sizeof directory) != NULL) {
        fputs("cd ", out);
        print_word(directory, out);
        fputs("&& ", out);
    }
    print_variable("WEIR_CONFIG", out);
    for (enum config_key key = 0; key < CONFIG_KEYS; key++) {
        if (config->sources[key].origin == CONFIG_FROM_ENVIRONMENT) {
            print_variable(config_key_environment(key), out);
        }
    }
    if (config->admin_token != NULL) {
        fputs("WEIR_ADMIN_TOKEN=${WEIR_ADMIN_TOKEN:?} ", out); // the secret stays out of logs
    }
    for (char *const *word = arguments; *word != NULL; word++) {
        print_word(*word, out);
    }
}

static const char *find_advised_flag(const struct config *config, const char *failure)
{
    if (!config->drop_torn_log && strstr(failure, DROP_TORN_LOG) != NULL) {
        return DROP_TORN_LOG;
    }
    return !config->accept_loss && strstr(failure, ACCEPT_LOSS) != NULL ? ACCEPT_LOSS : NULL;
}

void repair_print_command(const struct config *config, char *const *arguments, const char *failure,
                          FILE *out)
{
    assert(arguments != NULL);
    const char *flag = find_advised_flag(config, failure);
    if (flag == NULL || config->read_only) {
        return;
    }
    fputs(". Copy the data directory first. The command is: ", out);
    const char *unit_command = getenv("START_ONCE_COMMAND");
    const char *unit_flags = getenv("START_ONCE_FLAGS");
    if (unit_command == NULL) {
        print_own_command(config, arguments, out);
    } else if (unit_flags == NULL) {
        fprintf(out, "%s ", unit_command);
    } else {
        fprintf(out, "%s %s ", unit_command, unit_flags);
    }
    fputs(flag, out);
}
