// A subscription that receives its own replies would fill the disk. Its patterns are therefore
// tried at the start with a sample name each, which finds the usual mistakes but cannot find all.
// So the namespace of every reply is checked again before its command runs.

#include "client-cli/subscriptions/replier.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/matches.h"
#include "client-cli/common/views.h"
#include "proto/model/numbered/timer.h"
#include "proto/model/reading/glob.h"
#include "proto/text/replies.h"

#define CONTENT_TYPE "content-type"

enum { NAME_SIZE = NAMESPACE_BYTES_MAX + sizeof REPLIES_SUFFIX };

void replier_deinit(struct replier *replier)
{
    while (replier->globs_count > 0) {
        glob_free(replier->globs[--replier->globs_count]);
    }
}

static bool is_selected(const struct replier *replier, const char *name)
{
    for (size_t i = 0; i < replier->globs_count; i++) {
        if (glob_matches(replier->globs[i], bytes_of_text(name))) {
            return true;
        }
    }
    return false;
}

static int refuse_loop(struct replier *replier, const char *name)
{
    snprintf(replier->reason.text, sizeof replier->reason.text,
             "--reply: the subscription would receive its own replies, such as in %.60s: use "
             "narrower patterns, or send the replies elsewhere with --reply=NAMESPACE",
             name);
    return WEIR_ERR_INVALID;
}

static int lack_memory(struct replier *replier)
{
    snprintf(replier->reason.text, sizeof replier->reason.text, "%s",
             weir_err_text(WEIR_ERR_MEMORY));
    return WEIR_ERR_MEMORY;
}

// --- The check at the start --------------------------------------------------------------------

// Whether the subscription asks for an attribute that no reply has.
static bool excludes_replies(const struct weir_definition *definition)
{
    struct attribute_match matches[ATTRIBUTE_MATCHES_MAX];
    uint32_t count = matches_of_definition(definition, matches);
    for (uint32_t i = 0; i < count; i++) {
        struct bytes key = matches[i].name;
        if (!bytes_equal(key, bytes_of_text(REPLIES_CORRELATION)) &&
            !bytes_equal(key, bytes_of_text(REPLIES_ERROR)) &&
            !bytes_equal(key, bytes_of_text(CONTENT_TYPE))) {
            return true;
        }
    }
    return false;
}

static int add_glob(struct replier *replier, const char *text, bool is_name)
{
    struct reason reason;
    assert(replier->globs_count < PATTERNS_MAX);
    struct glob **glob = &replier->globs[replier->globs_count];
    int err = is_name ? glob_of_name(bytes_of_text(text), glob, &reason)
                      : glob_compile(bytes_of_text(text), glob, &reason);
    replier->globs_count += err == 0;
    return err;
}

static int add_globs(struct replier *replier, const struct weir_definition *definition)
{
    int err = 0;
    if (definition->patterns_count + definition->names_count == 0) {
        return add_glob(replier, "**", false);
    }
    for (size_t i = 0; err == 0 && i < definition->patterns_count; i++) {
        err = add_glob(replier, definition->patterns[i], false);
    }
    for (size_t i = 0; err == 0 && i < definition->names_count; i++) {
        err = add_glob(replier, definition->names[i], true);
    }
    return err;
}

// Tries the pattern with an x in place of its wildcards.
static int check_sample(struct replier *replier, const char *pattern)
{
    char name[NAME_SIZE];
    size_t length = 0;
    for (const char *at = pattern; *at && length < NAMESPACE_BYTES_MAX; at++) {
        if (at[0] != '*' || at[1] != '*') {
            name[length++] = (char)(*at == '*' || *at == '?' ? 'x' : *at);
        }
    }
    name[length] = '\0';
    if (!is_selected(replier, name)) {
        return 0;
    }
    snprintf(name + length, sizeof name - length, REPLIES_SUFFIX);
    return is_selected(replier, name) ? refuse_loop(replier, name) : 0;
}

static int check_definition(struct replier *replier, const struct weir_definition *definition)
{
    const char *name = replier->options->name;
    if (!replier->options->is_on || excludes_replies(definition)) {
        return 0;
    }
    if (add_globs(replier, definition) != 0) {
        return lack_memory(replier); // the library or the node has checked the patterns
    }
    if (name) {
        return is_selected(replier, name) ? refuse_loop(replier, name) : 0;
    }
    int err = check_sample(replier, "/*");
    for (size_t i = 0; err == 0 && i < definition->patterns_count; i++) {
        err = check_sample(replier, definition->patterns[i]);
    }
    for (size_t i = 0; err == 0 && i < definition->names_count; i++) {
        err = check_sample(replier, definition->names[i]);
    }
    return err;
}

void replier_check(struct replier *replier, const struct weir_definition *definition)
{
    replier_deinit(replier);
    replier->err = check_definition(replier, definition);
}

// --- Replies -----------------------------------------------------------------------------------

int replier_prepare(struct replier *replier, const struct weir_event *event, struct job *job)
{
    char name[NAME_SIZE];
    char id[WEIR_ID_TEXT_SIZE];
    struct weir_attribute correlation;
    assert(replier->options->is_on && !job->reply_name);
    if (replier->options->name) {
        snprintf(name, sizeof name, "%s", replier->options->name);
    } else {
        snprintf(name, sizeof name, "%.*s" REPLIES_SUFFIX, (int)event->name.length,
                 (const char *)event->name.data);
    }
    if (is_selected(replier, name)) {
        return refuse_loop(replier, name);
    }
    if (weir_event_find(event, REPLIES_CORRELATION, &correlation) != 0 &&
        (weir_event_find(event, ATTRIBUTE_TIMER, &correlation) != 0 ||
         !timer_is_id_text(bytes_from(correlation.value)))) {
        weir_id_format(event->id, id);
        correlation = (struct weir_attribute){.value = weir_text(id), .is_text = true};
    }
    job->is_correlation_text = correlation.is_text;
    job->reply_name = strdup(name);
    if (!job->reply_name || buffer_append(&job->correlation, bytes_from(correlation.value)) != 0) {
        return lack_memory(replier);
    }
    return 0;
}

int replier_send(const struct replier *replier, struct weir *weir, struct job *job,
                 const char *error, void *context)
{
    const char *type = error ? "text/plain; charset=utf-8" : replier->options->type;
    struct weir_attribute attributes[3] = {{weir_text(REPLIES_CORRELATION),
                                            bytes_to(buffer_bytes(&job->correlation)),
                                            job->is_correlation_text}};
    size_t count = 1;
    assert(job->reply_name);
    if (error) {
        attributes[count++] =
            (struct weir_attribute){weir_text(REPLIES_ERROR), weir_text(error), true};
    }
    if (type) {
        attributes[count++] =
            (struct weir_attribute){weir_text(CONTENT_TYPE), weir_text(type), true};
    }
    const struct weir_draft draft = {
        .size = sizeof draft,
        .name = job->reply_name,
        .data = error ? weir_text(error) : bytes_to(buffer_bytes(&job->output)),
        .parent = job->id,
        .attributes = attributes,
        .attributes_count = count,
    };
    const struct weir_produce_options options = {.size = sizeof options, .context = context};
    int err = weir_produce(weir, &draft, 1, &options, NULL);
    buffer_deinit(&job->output);
    return err;
}
