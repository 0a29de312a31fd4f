// The version number is the time in milliseconds, or one above the highest number that the same key
// has signed. It cannot simply follow the highest number in the log: the signer does not know which
// other keys are trusted, so anybody with a token could use up the numbers. The time also keeps
// rising after old versions were removed from the log.

#include "client-cli/run/publish.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "client-cli/common/option_values.h"
#include "client-cli/common/read_start.h"
#include "client-cli/common/views.h"
#include "client-cli/common/whole_file.h"
#include "proto/base/base64.h"

struct publication {
    const struct cli *cli;
    struct manifest *manifest;
    struct signing_key key;
    struct buffer program; // empty for a removal
    struct buffer text;    // of the manifest
    struct weir *weir;
    char namespace[PROGRAM_NAMESPACE_SIZE];
    uint64_t own_max;         // the highest version that this key has signed
    uint64_t claimed_max;     // the highest version that any event claims
    struct manifest previous; // of own_max
};

// The interpreter is not looked for, because the program runs on other machines.
static const char *why_not_runnable(struct bytes program)
{
    if (program.length >= 4 && memcmp(program.data, "\177ELF", 4) == 0) {
        return NULL;
    }
    if (program.length < 3 || memcmp(program.data, "#!", 2) != 0) {
        return "a script must begin with a line such as #!/bin/sh";
    }
    const uint8_t *end = memchr(program.data, '\n', program.length);
    return end && end[-1] == '\r'
               ? "its lines end as on Windows; remove the carriage returns (dos2unix)"
               : NULL;
}

static int read_program(const char *path, struct buffer *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_read = fd >= 0 && read_whole(fd, EVENT_DATA_BYTES_CEILING, out);
    const char *problem = is_read ? why_not_runnable(buffer_bytes(out)) : strerror(errno);
    if (fd >= 0) {
        close(fd);
    }
    if (problem) {
        cli_say("cannot add %s: %s", path, problem);
        return STATUS_FAILURE;
    }
    return 0;
}

static void note_version(struct publication *publication, const struct weir_event *event)
{
    const struct manifest_policy policy = {
        .trusted = &publication->key.own,
        .cluster = manifest_get(publication->manifest, MANIFEST_CLUSTER),
        .name = manifest_get(publication->manifest, MANIFEST_NAME),
    };
    struct manifest manifest;
    struct program_version version;
    uint64_t claimed = manifest_claimed_version(event);
    if (claimed > publication->claimed_max) {
        publication->claimed_max = claimed;
    }
    if (claimed > publication->own_max &&
        manifest_verify(signed_parts_of_event(event), &policy, &manifest, &version, NULL) == 0) {
        publication->own_max = version.number;
        publication->previous = manifest;
    }
}

static int read_versions(struct publication *publication)
{
    const char *name = publication->namespace;
    const struct weir_subscribe_options options = {
        .size = sizeof options, .names = &name, .names_count = 1, .stop = WEIR_STOP_NOW};
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = weir_subscribe(publication->weir, &options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(publication->weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_EVENT) {
            note_version(publication, notice->event);
        } else if (notice->kind == WEIR_NOTICE_END) {
            if (notice->end->err != 0) {
                cli_say("cannot read the versions in %s: %s", name, notice->end->text);
            }
            return cli_status(notice->end->err);
        }
    }
    return cli_waited(publication->cli, publication->weir, outcome);
}

static int await_start(const struct publication *publication)
{
    const char *from = manifest_get(publication->manifest, MANIFEST_FROM);
    struct weir_subscribe_options tail = {.start = WEIR_START_AT_ID, .stop = WEIR_STOP_NEVER};
    if (!from || weir_id_parse(from, &tail.start_id, NULL) != 0) {
        return 0;
    }
    return read_start_await_id(publication->cli, publication->weir, &tail, false);
}

// Empty for a removal, and for a program that reads no events.
static const char *pattern_of(const struct manifest *manifest)
{
    return manifest->values[manifest_get(manifest, MANIFEST_ON) ? MANIFEST_ON : MANIFEST_INPUT];
}

// The previous version may never have run, and then no subscription remembers its start.
static void inherit_start(struct manifest *manifest, const struct manifest *previous)
{
    if (manifest_get(manifest, MANIFEST_FROM) || manifest_get(manifest, MANIFEST_SINCE) ||
        strcmp(pattern_of(manifest), pattern_of(previous)) != 0) {
        return;
    }
    size_t size = sizeof manifest->values[0];
    memcpy(manifest->values[MANIFEST_FROM], previous->values[MANIFEST_FROM], size);
    memcpy(manifest->values[MANIFEST_SINCE], previous->values[MANIFEST_SINCE], size);
}

static int complete_manifest(struct publication *publication, uint64_t version)
{
    char(*values)[PATTERN_BYTES_MAX + 1] = publication->manifest->values;
    snprintf(values[MANIFEST_VERSION], sizeof values[0], "%" PRIu64, version);
    if (publication->program.length > 0 &&
        digest_format(buffer_bytes(&publication->program), values[MANIFEST_SHA256]) != 0) {
        return ERR_MEMORY;
    }
    return manifest_append(publication->manifest, &publication->text);
}

static int store_version(struct publication *publication, uint64_t version)
{
    uint8_t signature[SIGNATURE_LENGTH];
    if (complete_manifest(publication, version) != 0 ||
        signing_key_sign(&publication->key, buffer_bytes(&publication->text), signature) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    char encoded[2 * SIGNATURE_LENGTH];
    *base64_put(BASE64_STANDARD, bytes_of(signature, sizeof signature), (uint8_t *)encoded) = '\0';
    const struct weir_attribute attributes[] = {
        {weir_text(MANIFEST_ATTRIBUTE), bytes_to(buffer_bytes(&publication->text)), true},
        {weir_text(SIGNATURE_ATTRIBUTE), weir_text(encoded), true},
    };
    const struct weir_draft draft = {
        .size = sizeof draft,
        .name = publication->namespace,
        .data = bytes_to(buffer_bytes(&publication->program)),
        .attributes = attributes,
        .attributes_count = sizeof attributes / sizeof attributes[0],
    };
    uint64_t ticket;
    struct weir_produced produced;
    int outcome = weir_produce(publication->weir, &draft, 1, NULL, &ticket);
    if (outcome == 0) {
        outcome = weir_wait_produced(publication->weir, ticket, -1, &produced);
    }
    if (outcome != 0) {
        return cli_waited(publication->cli, publication->weir, outcome);
    }
    if (produced.err != 0) {
        cli_say("%s", produced.text);
    }
    return cli_status(produced.err);
}

static int publish_next_version(struct publication *publication)
{
    const char *name = manifest_get(publication->manifest, MANIFEST_NAME);
    snprintf(publication->namespace, sizeof publication->namespace, PROGRAM_NAMESPACE_PREFIX "%s",
             name);
    int status = await_start(publication);
    if (status == 0) {
        status = read_versions(publication);
    }
    if (status != 0) {
        return status;
    }
    bool has_own_from = manifest_get(publication->manifest, MANIFEST_FROM) != NULL;
    inherit_start(publication->manifest, &publication->previous);
    uint64_t now_ms = moment_now_ms();
    uint64_t version = now_ms > publication->own_max ? now_ms : publication->own_max + 1;
    status = store_version(publication, version);
    if (status != 0) {
        return status;
    }
    bool is_removal = publication->program.length == 0;
    printf("%s program %s, version %" PRIu64 "\n", is_removal ? "removed" : "added", name, version);
    if (publication->claimed_max >= version) {
        cli_say("%s also has version %" PRIu64 ", which this key has not signed. It wins where its "
                "key is trusted: then sign with that key, and check the clocks of the signers",
                publication->namespace, publication->claimed_max);
    } else if (is_removal && publication->claimed_max == 0) {
        cli_say("this node has no earlier version of %s: check the name", name);
    }
    if (publication->claimed_max > 0 && has_own_from) {
        cli_remark(publication->cli,
                   "--from applies only to a new subscription: if %s has run with this pattern, it "
                   "goes on where it stopped; `weir subscriptions reset' moves it",
                   name);
    }
    return STATUS_OK;
}

static int publish_with_key(struct publication *publication, const char *path)
{
    int status = path ? read_program(path, &publication->program) : 0;
    if (status != 0) {
        return status;
    }
    struct weir_options options = {.reconnect = WEIR_RECONNECT_NEVER};
    status = cli_open_cluster(publication->cli, &options, &publication->weir,
                              publication->manifest->values[MANIFEST_CLUSTER]);
    return status != 0 ? status : publish_next_version(publication);
}

int publish_program(const struct cli *cli, struct manifest *manifest, const char *path,
                    const char *key_path)
{
    struct publication publication = {.cli = cli, .manifest = manifest};
    struct reason reason;
    if (signing_key_init(&publication.key, key_path, &reason) != 0) {
        cli_say("%s", reason.text);
        return STATUS_FAILURE;
    }
    int status = publish_with_key(&publication, path);
    signing_key_deinit(&publication.key);
    weir_free(publication.weir);
    buffer_deinit(&publication.program);
    buffer_deinit(&publication.text);
    return status;
}
