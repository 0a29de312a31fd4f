// A subscription that receives its own replies would fill the disk. Its patterns are therefore
// tried at the start with a sample job each, which finds the usual mistakes but cannot find all.
// So every reply is checked again before its command runs. The native protocol has no refusal for
// this, so the command applies the node's rule (job_reply.h) itself.

#include "client-cli/subscriptions/replier.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/model/subscriptions/job_reply.h"
#include "proto/text/replies.h"

enum { NAME_SIZE = NAMESPACE_BYTES_MAX + sizeof REPLIES_SUFFIX, REPLY_ATTRIBUTES_MAX = 3 };

// A reply without its data.
struct reply_head {
    const char *name;
    struct weir_id parent;
    struct attribute correlation; // only the value counts
    const char *error;            // NULL: the command has succeeded
};

void replier_deinit(struct replier *replier)
{
    own_filter_deinit(&replier->filter);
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

// Returns the namespace of the reply to a job in `job_name`. It may be in `room`.
static const char *name_of_reply(const struct replier *replier, struct bytes job_name,
                                 char room[NAME_SIZE])
{
    snprintf(room, NAME_SIZE, "%.*s" REPLIES_SUFFIX, (int)job_name.length,
             (const char *)job_name.data);
    return replier->options->name ? replier->options->name : room;
}

static struct attribute text_attribute(const char *key, const char *value)
{
    return (struct attribute){bytes_of_text(key), bytes_of_text(value), true};
}

static size_t list_attributes(const struct replier *replier, const struct reply_head *reply,
                              struct attribute out[REPLY_ATTRIBUTES_MAX])
{
    const char *type = reply->error ? "text/plain; charset=utf-8" : replier->options->type;
    size_t count = 0;
    out[count] = reply->correlation;
    out[count++].key = bytes_of_text(JOB_REPLY_CORRELATION);
    if (reply->error) {
        out[count++] = text_attribute(REPLIES_ERROR, reply->error);
    }
    if (type) {
        out[count++] = text_attribute("content-type", type);
    }
    return count;
}

static int check_reply(struct replier *replier, const struct reply_head *reply)
{
    if (!replier->filter.compiled) {
        return 0;
    }
    struct attribute attributes[REPLY_ATTRIBUTES_MAX];
    size_t count = list_attributes(replier, reply, attributes);
    struct buffer encoded = {0};
    if (attributes_append(&encoded, attributes, count, id_from(reply->parent)) != 0) {
        buffer_deinit(&encoded);
        return lack_memory(replier);
    }
    const struct event event = {.name = bytes_of_text(reply->name),
                                .attributes = buffer_bytes(&encoded)};
    bool is_loop = job_reply_is_delivered(replier->filter.compiled, &event);
    buffer_deinit(&encoded);
    return is_loop ? refuse_loop(replier, reply->name) : 0;
}

// Checks the replies that a job may get. The text of an error is only known in replier_send.
static int check_outcomes(struct replier *replier, struct reply_head reply)
{
    int err = check_reply(replier, &reply);
    reply.error = "";
    return err == 0 && replier->options->has_errors ? check_reply(replier, &reply) : err;
}

// --- The check at the start --------------------------------------------------------------------

// Tries a job in this namespace, with the attributes for which the subscription asks.
static int check_sample(struct replier *replier, struct bytes name)
{
    const struct own_filter *filter = &replier->filter;
    if (!replier->options->name && !filter_matches(filter->compiled, name)) {
        return 0;
    }
    struct attribute attributes[ATTRIBUTE_MATCHES_MAX];
    for (uint32_t i = 0; i < filter->matches_count; i++) {
        const struct attribute_match *match = &filter->matches[i];
        attributes[i] = (struct attribute){.key = match->name, .value = match->value};
    }
    const struct attribute *found = job_reply_correlation(attributes, filter->matches_count);
    char room[NAME_SIZE];
    const struct reply_head reply = {.name = name_of_reply(replier, name, room),
                                     .correlation = found ? *found : text_attribute("", "")};
    return check_outcomes(replier, reply);
}

static int check_definition(struct replier *replier, const struct weir_definition *definition,
                            enum dot_rule dots)
{
    struct reason reason;
    int err = own_filter_init(&replier->filter, definition, dots, &reason);
    if (err == ERR_MEMORY) {
        return lack_memory(replier);
    }
    if (err != 0) {
        snprintf(replier->reason.text, sizeof replier->reason.text, "%s", reason.text);
        return WEIR_ERR_INVALID;
    }
    err = check_sample(replier, bytes_of_text("/x"));
    for (size_t i = 0; err == 0 && i < definition->patterns_count; i++) {
        char name[NAMESPACE_BYTES_MAX];
        err = check_sample(replier, own_filter_example(definition->patterns[i], 'x', name));
    }
    for (size_t i = 0; err == 0 && i < definition->names_count; i++) {
        err = check_sample(replier, bytes_of_text(definition->names[i]));
    }
    return err;
}

void replier_check(struct replier *replier, const struct weir_definition *definition,
                   enum dot_rule dots)
{
    replier_deinit(replier);
    replier->err = replier->options->is_on ? check_definition(replier, definition, dots) : 0;
}

// --- Replies -----------------------------------------------------------------------------------

// The value may be in `id`.
static struct attribute correlation_of(const struct weir_event *event, char id[WEIR_ID_TEXT_SIZE])
{
    struct attribute attributes[ATTRIBUTES_MAX + 1]; // with the parent
    struct weir_attribute next;
    size_t count = 0;
    size_t position = 0;
    while (count <= ATTRIBUTES_MAX && weir_event_attribute(event, &position, &next) == 0) {
        attributes[count++] = attribute_from(&next);
    }
    const struct attribute *found = job_reply_correlation(attributes, count);
    weir_id_format(event->id, id);
    return found ? *found : text_attribute("", id);
}

static struct reply_head head_of(const struct job *job, const char *error)
{
    return (struct reply_head){
        .name = job->reply_name,
        .parent = job->id,
        .correlation = {.value = buffer_bytes(&job->correlation),
                        .value_is_text = job->is_correlation_text},
        .error = error,
    };
}

int replier_prepare(struct replier *replier, const struct weir_event *event, struct job *job)
{
    char room[NAME_SIZE];
    char id[WEIR_ID_TEXT_SIZE];
    assert(replier->options->is_on && !job->reply_name);
    const struct attribute correlation = correlation_of(event, id);
    job->is_correlation_text = correlation.value_is_text;
    job->reply_name = strdup(name_of_reply(replier, bytes_from(event->name), room));
    if (!job->reply_name || buffer_append(&job->correlation, correlation.value) != 0) {
        return lack_memory(replier);
    }
    return check_outcomes(replier, head_of(job, NULL));
}

static int produce_reply(struct replier *replier, struct weir *weir, const struct reply_head *reply,
                         struct weir_bytes data, void *context)
{
    struct attribute listed[REPLY_ATTRIBUTES_MAX];
    struct weir_attribute attributes[REPLY_ATTRIBUTES_MAX];
    size_t count = list_attributes(replier, reply, listed);
    for (size_t i = 0; i < count; i++) {
        attributes[i] = attribute_to(&listed[i]);
    }
    const struct weir_draft draft = {
        .size = sizeof draft,
        .name = reply->name,
        .data = data,
        .parent = reply->parent,
        .attributes = attributes,
        .attributes_count = count,
    };
    const struct weir_produce_options options = {.size = sizeof options, .context = context};
    int err = weir_produce(weir, &draft, 1, &options, NULL);
    if (err != 0) {
        snprintf(replier->reason.text, sizeof replier->reason.text, "%s", weir_reason_text(weir));
    }
    return err;
}

int replier_send(struct replier *replier, struct weir *weir, struct job *job, const char *error,
                 void *context)
{
    assert(job->reply_name);
    const struct reply_head reply = head_of(job, error);
    const struct weir_bytes data = error ? weir_text(error) : bytes_to(buffer_bytes(&job->output));
    int err = check_reply(replier, &reply);
    if (err == 0) {
        err = produce_reply(replier, weir, &reply, data, context);
    }
    buffer_deinit(&job->output);
    return err;
}
