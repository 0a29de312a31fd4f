// One table holds what a key is called, of which kind it is and where its value lies; everything
// that reads or prints a configuration goes through it. The origin of a value is kept with it, so
// that flags, file and environment can be read in any order: a lower origin never replaces a
// higher one.
#include "server/config/config.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base/message.h"
#include "server/config/config_settings.h"
#include "server/config/memory_budget.h"

static void *value_of(const struct config *config, enum config_key key)
{
    return (char *)(uintptr_t)config + CONFIG_SETTINGS[key].offset;
}

static int parse_time(const struct setting *setting, const char *text, uint64_t *ms_out,
                      struct reason *reason)
{
    if (config_parse_time(text, ms_out, NULL) != 0 || *ms_out < setting->min ||
        *ms_out > setting->max) {
        return reason_set(
            reason, ERR_INVALID, "%s: '%.40s' is not a time from %us to %us, in whole s or ms",
            setting->name, text, (unsigned)(setting->min / 1000), (unsigned)(setting->max / 1000));
    }
    return 0;
}

static int parse_number(const struct setting *setting, const char *text, uint64_t *number_out,
                        struct reason *reason)
{
    if (setting->may_be_auto && strcasecmp(text, "auto") == 0) {
        *number_out = CONFIG_AUTO;
        return 0;
    }
    size_t digits = strspn(text, "0123456789");
    if (digits == 0 || text[digits] != '\0') {
        return reason_set(reason, ERR_INVALID, "%s: '%.40s' is not a whole number%s", setting->name,
                          text, setting->may_be_auto ? " or auto" : "");
    }
    errno = 0;
    unsigned long long number = strtoull(text, NULL, 10);
    if (errno != 0 || number < setting->min || number > setting->max) {
        return reason_set(reason, ERR_INVALID, "%s: %.40s is out of range (%llu to %llu)",
                          setting->name, text, (unsigned long long)setting->min,
                          (unsigned long long)setting->max);
    }
    *number_out = number;
    return 0;
}

static int parse_choice(const char *name, const char *const *choices, const char *text,
                        uint64_t *number_out, struct reason *reason)
{
    char list[96] = "";
    for (uint64_t i = 0; choices[i] != NULL; i++) {
        if (strcasecmp(text, choices[i]) == 0) {
            *number_out = choices == CONFIG_TRUTHS ? i % 2 : i;
            return 0;
        }
        strncat(list, i == 0 ? "" : ", ", sizeof list - strlen(list) - 1);
        strncat(list, choices[i], sizeof list - strlen(list) - 1);
    }
    return reason_set(reason, ERR_INVALID, "%s: '%.40s' is not one of %s", name, text, list);
}

static int check_text(const struct setting *setting, const char *text, struct reason *reason)
{
    size_t length = strlen(text);
    if (length < setting->min) {
        return reason_set(reason, ERR_INVALID, "%s: must not be empty", setting->name);
    }
    if (length > setting->max) {
        return reason_set(reason, ERR_INVALID, "%s: is %zu bytes long, the maximum is %llu",
                          setting->name, length, (unsigned long long)setting->max);
    }
    for (size_t i = 0; i < length; i++) {
        if ((unsigned char)text[i] < 0x20 || text[i] == 0x7f) {
            return reason_set(reason, ERR_INVALID, "%s: contains a control character",
                              setting->name);
        }
    }
    return 0;
}

// An address to be listened on; one to be dialled must name a host.
static int check_address(const char *text, enum config_key key, struct reason *reason)
{
    char host[CONFIG_ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;
    struct reason why = {0};
    enum config_accepts accepts;
    const char *address = key == CONFIG_LISTEN ? config_listen_address(text, &accepts) : text;
    int err = config_split_address(address, 1, host, &port, &why);
    if (err == 0 && key != CONFIG_LISTEN && (strcmp(host, "*") == 0 || port == 0)) {
        err = reason_set(
            &why, ERR_INVALID,
            "'%.100s' is not an address to connect to; use host, host:port or [ipv6]:port", text);
    }
    return err == 0 ? 0 : reason_set(reason, err, "%s: %s", CONFIG_SETTINGS[key].name, why.text);
}

// As browsers send it: "https://shop.example:8443".
static int check_origin(const char *text, struct reason *reason)
{
    const char *host = text + (strncasecmp(text, "https://", 8) == 0  ? 8
                               : strncasecmp(text, "http://", 7) == 0 ? 7
                                                                      : strlen(text));
    if (host[0] != '\0' && strpbrk(host, "/?#@*, ") == NULL &&
        strlen(text) <= CONFIG_ADDRESS_BYTES_MAX) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "http_origins: '%.100s' is not where a web page is from; use "
                      "https://HOST or http://HOST:PORT, without a path",
                      text);
}

static int check_name(const char *text, struct reason *reason)
{
    if (text[0] != '\0' && strpbrk(text, ":/?#@*, ") == NULL &&
        strlen(text) <= CONFIG_ADDRESS_BYTES_MAX) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID, "http_names: '%.100s' is not a host name without a port",
                      text);
}

static int check_attribute_key(const char *text, struct reason *reason)
{
    const size_t length = strlen(text);
    if (length > 0 && length <= UINT8_MAX && strcspn(text, "*") >= length - 1) {
        return 0;
    }
    return reason_set(reason, ERR_INVALID,
                      "unindexed_attributes: '%.100s' must have 1 to 255 bytes, and * only at "
                      "its end",
                      text);
}

static int check_item(const char *text, enum config_key key, struct reason *reason)
{
    if (key == CONFIG_UNINDEXED_ATTRIBUTES) {
        return check_attribute_key(text, reason);
    }
    return key == CONFIG_HTTP_ORIGINS ? check_origin(text, reason)
           : key == CONFIG_HTTP_NAMES ? check_name(text, reason)
                                      : check_address(text, key, reason);
}

static unsigned *count_of(const struct config *config, enum config_key key)
{
    return (unsigned *)((char *)(uintptr_t)config + CONFIG_SETTINGS[key].count_offset);
}

static char *item_of(const struct config *config, enum config_key key, unsigned i)
{
    return (char *)value_of(config, key) + (size_t)i * (CONFIG_ADDRESS_BYTES_MAX + 1);
}

const char *config_list_item(const struct config *config, enum config_key key, unsigned i)
{
    return i < *count_of(config, key) ? item_of(config, key, i) : NULL;
}

// `is_first`: what is in the list has a lower origin.
static int add_item(struct config *config, enum config_key key, bool is_kept, bool is_first,
                    const char *text, struct reason *reason)
{
    unsigned *count = count_of(config, key);
    int err = check_item(text, key, reason);
    if (err != 0 || !is_kept) {
        return err;
    }
    *count = is_first ? 0 : *count;
    if (*count == CONFIG_SETTINGS[key].max) {
        return reason_set(reason, ERR_LIMIT, "%s: more than %u %s", CONFIG_SETTINGS[key].name,
                          *count,
                          key == CONFIG_HTTP_ORIGINS           ? "origins"
                          : key == CONFIG_HTTP_NAMES           ? "names"
                          : key == CONFIG_UNINDEXED_ATTRIBUTES ? "keys"
                                                               : "addresses");
    }
    memcpy(item_of(config, key, *count), text, strlen(text) + 1);
    (*count)++;
    return 0;
}

// "store=debug". Parts are kept one by one: a flag for one part leaves the file's others alone.
static int set_log_part(struct config *config, struct config_source source, const char *text,
                        struct reason *reason)
{
    const char *equals = strchr(text, '=');
    size_t length = equals == NULL ? 0 : (size_t)(equals - text);
    if (length == 0 || length > CONFIG_LOG_PART_BYTES_MAX ||
        strspn(text, "abcdefghijklmnopqrstuvwxyz_-") != length) {
        return reason_set(reason, ERR_INVALID,
                          "log.parts: '%.40s' is not part=level, for example store=debug", text);
    }
    uint64_t level = 0;
    int err = parse_choice("log.parts", CONFIG_LEVELS, equals + 1, &level, reason);
    if (err != 0) {
        return err;
    }
    unsigned i = 0;
    while (i < config->log_parts_count && (strlen(config->log_parts[i].name) != length ||
                                           memcmp(config->log_parts[i].name, text, length) != 0)) {
        i++;
    }
    if (i == CONFIG_LOG_PARTS_MAX) {
        return reason_set(reason, ERR_LIMIT, "log.parts: more than %d parts", CONFIG_LOG_PARTS_MAX);
    }
    struct config_log_part *part = &config->log_parts[i];
    if (i == config->log_parts_count) {
        config->log_parts_count++;
    } else if (source.origin < part->source.origin) {
        return 0;
    }
    memcpy(part->name, text, length);
    part->name[length] = '\0';
    part->level = level;
    part->source = source;
    return 0;
}

int config_set(struct config *config, enum config_key key, struct config_source source,
               const char *text, struct reason *reason)
{
    const struct setting *setting = &CONFIG_SETTINGS[key];
    bool is_kept = source.origin >= config->sources[key].origin;
    bool is_first = source.origin > config->sources[key].origin;
    uint64_t number = 0;
    int err = 0;
    switch (setting->kind) {
    case KIND_TEXT:
        err = check_text(setting, text, reason);
        if (err == 0 && is_kept) {
            memcpy(value_of(config, key), text, strlen(text) + 1);
        }
        break;
    case KIND_NUMBER:
        err = parse_number(setting, text, &number, reason);
        break;
    case KIND_TIME:
        err = parse_time(setting, text, &number, reason);
        break;
    case KIND_CHOICE:
        err = parse_choice(setting->name, setting->choices, text, &number, reason);
        break;
    case KIND_ADDRESS:
        err = text[0] == '\0' ? 0 : check_address(text, key, reason);
        if (err == 0 && is_kept) {
            memcpy(value_of(config, key), text, strlen(text) + 1);
        }
        break;
    case KIND_LIST:
        err = add_item(config, key, is_kept, is_first, text, reason);
        break;
    case KIND_LOG_PARTS:
        err = set_log_part(config, source, text, reason);
        break;
    }
    if (err != 0 || !is_kept) {
        return err;
    }
    if (key == CONFIG_MAX_MEMORY_MB) { // other values are derived from it, so it is always a number
        config->is_memory_auto = number == CONFIG_AUTO;
        number = config->is_memory_auto ? CONFIG_MEMORY_MB_AUTO : number;
    }
    if (setting->kind == KIND_NUMBER || setting->kind == KIND_TIME ||
        setting->kind == KIND_CHOICE) {
        *(uint64_t *)value_of(config, key) = number;
    }
    config->sources[key] = source;
    return 0;
}

void config_clear_list(struct config *config, enum config_key key, struct config_source source)
{
    if (CONFIG_SETTINGS[key].kind == KIND_LIST && source.origin >= config->sources[key].origin) {
        *count_of(config, key) = 0;
        config->sources[key] = source;
    }
}

void config_init(struct config *config)
{
    *config = (struct config){0};
    struct config_source source = {.origin = CONFIG_FROM_DEFAULT};
    for (enum config_key key = 0; key < CONFIG_KEYS; key++) {
        if (CONFIG_SETTINGS[key].initial != NULL) {
            int err = config_set(config, key, source, CONFIG_SETTINGS[key].initial, NULL);
            assert(err == 0);
        }
    }
}

void config_warn(struct config *config, const char *format, ...)
{
    if (config->warnings_count < CONFIG_WARNINGS_MAX) {
        char text[REASON_LENGTH_MAX + 1];
        va_list arguments;
        va_start(arguments, format);
        message_format_list(text, sizeof text, format, arguments);
        va_end(arguments);
        reason_set(&config->warnings[config->warnings_count++], 0, "%s", text);
    }
}

static int check_tls(const struct config *config, struct reason *reason)
{
    bool has_certificate = config->tls_certificate_file[0] != '\0';
    if (has_certificate != (config->tls_key_file[0] != '\0')) {
        return reason_set(reason, ERR_INVALID, "%s is set, but %s is not: TLS needs both",
                          has_certificate ? "tls_certificate_file" : "tls_key_file",
                          has_certificate ? "tls_key_file" : "tls_certificate_file");
    }
    for (unsigned i = 0; i < config->listen_count; i++) {
        enum config_accepts accepts;
        (void)config_listen_address(config->listen[i], &accepts);
        if (accepts == CONFIG_ACCEPTS_TLS && !has_certificate) {
            return reason_set(reason, ERR_INVALID,
                              "listen: %.100s needs a certificate: set tls_certificate_file and "
                              "tls_key_file",
                              config->listen[i]);
        }
    }
    return 0;
}

static void fit_recent_cache(struct config *config)
{
    if (config->recent_cache_mb != CONFIG_AUTO &&
        config->recent_cache_mb > config->max_memory_mb / 2) {
        config_warn(config, "recent_cache_mb %llu is more than half of max_memory_mb, using %llu",
                    (unsigned long long)config->recent_cache_mb,
                    (unsigned long long)(config->max_memory_mb / 2));
        config->recent_cache_mb = config->max_memory_mb / 2;
    }
}

// The other half is for what is not in the budget, and for the files that the kernel caches.
void config_fit_memory(struct config *config, uint64_t limit_bytes)
{
    if (limit_bytes == 0) {
        return;
    }
    uint64_t half_bytes = limit_bytes / 2 > MEMORY_BYTES_MIN ? limit_bytes / 2 : MEMORY_BYTES_MIN;
    if (config->is_memory_auto && half_bytes / MIB < config->max_memory_mb) {
        config->max_memory_mb = half_bytes / MIB;
        fit_recent_cache(config);
    }
    if (config->max_memory_mb * MIB >= limit_bytes) {
        config_warn(config,
                    "max_memory_mb is %llu, but the cgroup of this process allows only %llu MiB, "
                    "so the system may kill it: raise that limit to twice max_memory_mb",
                    (unsigned long long)config->max_memory_mb,
                    (unsigned long long)(limit_bytes / MIB));
    }
}

int config_finish(struct config *config, struct reason *reason)
{
    if (config->listen_count == 0 && config->socket[0] == '\0') {
        return reason_set(reason, ERR_INVALID,
                          "nothing to listen on: listen is empty and socket is not set");
    }
    if (config->admin_token != NULL && config->admin_token_file[0] != '\0') {
        return reason_set(reason, ERR_INVALID,
                          "set only one of WEIR_ADMIN_TOKEN and admin_token_file");
    }
    if (config->is_temporary && config->sources[CONFIG_DATA_DIR].origin == CONFIG_FROM_FLAG) {
        return reason_set(reason, ERR_INVALID,
                          "--temporary makes its own data directory: to choose where, set TMPDIR");
    }
    if (config->is_temporary && config->peers_count > 0) {
        return reason_set(reason, ERR_INVALID,
                          "--temporary: a node with peers would stay a member of their cluster "
                          "after its data is gone; give it a --data-dir, or no peers");
    }
    if (config->max_memory_mb < MEMORY_BYTES_MIN / MIB) {
        config_warn(config, "max_memory_mb %llu is too low, using %llu",
                    (unsigned long long)config->max_memory_mb,
                    (unsigned long long)(MEMORY_BYTES_MIN / MIB));
        config->max_memory_mb = MEMORY_BYTES_MIN / MIB;
    }
    fit_recent_cache(config);
    int err = check_tls(config, reason);
    return err != 0 ? err : config_check_cluster(config, reason);
}

int config_load(struct config *config, int argc, char **argv, char **environment,
                struct reason *reason)
{
    config_init(config);
    int err = config_read_flags(config, argc, argv, reason);
    if (err == 0) {
        err = config_read_environment(config, environment, reason);
    }
    if (err == 0 && config->file[0] != '\0') {
        err = config_read_file(config, config->file, reason);
    }
    return err != 0 ? err : config_finish(config, reason);
}

const char *config_key_name(enum config_key key)
{
    return CONFIG_SETTINGS[key].name;
}

const char *config_key_environment(enum config_key key)
{
    return CONFIG_SETTINGS[key].environment;
}

const char *config_key_flag(enum config_key key)
{
    return CONFIG_SETTINGS[key].flag;
}

bool config_key_is_list(enum config_key key)
{
    return CONFIG_SETTINGS[key].kind == KIND_LIST || CONFIG_SETTINGS[key].kind == KIND_LOG_PARTS;
}

bool config_key_is_number(enum config_key key)
{
    return CONFIG_SETTINGS[key].kind == KIND_NUMBER;
}

int config_key_find(const char *name, enum config_key *key_out)
{
    for (enum config_key key = 0; key < CONFIG_KEYS; key++) {
        if (strcmp(name, CONFIG_SETTINGS[key].name) == 0) {
            *key_out = key;
            return 0;
        }
    }
    return CONFIG_UNKNOWN;
}

const char *config_level_name(uint64_t level)
{
    assert(level < CONFIG_LEVELS_COUNT);
    return CONFIG_LEVELS[level];
}

// An idle consumer costs 4 to 6 KiB, and 14 KiB more with TLS; the rest is for its buffers.
static uint64_t connections_max(const struct config *config, const struct machine *machine)
{
    enum {
        CONNECTION_BYTES = 16 * 1024,
        TLS_CONNECTION_BYTES = 24 * 1024,
        FILES_OF_STORAGE = 1024
    };
    uint64_t each =
        config->tls_certificate_file[0] != '\0' ? TLS_CONNECTION_BYTES : CONNECTION_BYTES;
    uint64_t by_memory = config->max_memory_mb * MIB / 2 / each;
    uint64_t by_files = machine->files_max > (uint64_t)FILES_OF_STORAGE * 4
                            ? machine->files_max - FILES_OF_STORAGE
                            : machine->files_max / 4 * 3;
    if (config->connections_max != CONFIG_AUTO) {
        return config->connections_max < by_files ? config->connections_max : by_files;
    }
    return by_memory < by_files ? by_memory : by_files;
}

uint64_t config_number(const struct config *config, enum config_key key,
                       const struct machine *machine)
{
    assert(config_key_is_number(key));
    uint64_t number = *(const uint64_t *)value_of(config, key);
    if (key == CONFIG_CONNECTIONS_MAX) {
        return connections_max(config, machine);
    }
    if (number != CONFIG_AUTO) {
        return number;
    }
    if (key == CONFIG_IO_THREADS) {
        // The first thread, which replicates, does no handshakes if there is another one.
        uint64_t least = config->tls_certificate_file[0] != '\0' ? 2 : 1;
        uint64_t spare = machine->cores > least ? machine->cores - 1 : least;
        return spare < CONFIG_SETTINGS[key].max ? spare : CONFIG_SETTINGS[key].max;
    }
    if (key == CONFIG_READ_THREADS) {
        return machine->cores < 2 ? 2 : machine->cores < 4 ? machine->cores : 4;
    }
    if (key == CONFIG_RECENT_CACHE_MB) {
        return memory_budget_divide(config->max_memory_mb * MIB, UINT64_MAX).recent_bytes / MIB;
    }
    return number;
}
