// Each request expects the version up to which the parts are known to be right. After a conflict,
// the parts of the other writer are compared with the file, and the upload continues after them.
// Several requests are under way. After a conflict, a later one might find its version after
// another writer's parts of other sizes; the sequence of a producer makes it fail instead.
//
// A policy removes parts by their own age. So where one applies, a put relies only on a copy that
// was begun after the put itself.

#include "client-cli/blobs/blob_put.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/blobs/blob_source.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"

enum { PART_BYTES_MAX = 1024 * 1024, REQUEST_PARTS_MAX = 4, REQUESTS_MAX = 6, NUMBERS_COUNT = 3 };
enum { TIMEOUT_MS = 120000 }; // of a request, which waits behind the others on a slow link

struct upload {
    struct blob *blob;
    struct blob_source source;
    const char *content_type;
    char *stored_type;         // of the copy that is renewed; owned
    uint64_t start_min;        // copies that begin before this number are too old
    uint64_t start;            // the number of the first part of the copy; 0: not chosen yet
    struct blob_position next; // the parts before it have the file's bytes up to its offset
    uint64_t sent_bytes;
};

// The requests since the last conflict.
struct window {
    char producer[32];
    struct blob_position ahead; // after the last request
    uint64_t sent;              // requests
    uint64_t answered;
    uint64_t tickets[REQUESTS_MAX]; // by sequence, as a ring
    size_t lengths[REQUESTS_MAX];
};

struct part_attributes {
    char numbers[NUMBERS_COUNT][21];
    struct weir_attribute list[NUMBERS_COUNT + 1];
};

static bool is_end(const struct upload *upload, struct blob_position position)
{
    return position.number > upload->start && position.offset == upload->source.size;
}

static int compare_part(void *context, uint64_t offset, struct bytes data)
{
    struct blob_source *source = context;
    int status = blob_source_read(source, offset, data.length);
    if (status != 0) {
        return status;
    }
    return bytes_equal(data, buffer_bytes(&source->data)) ? 0 : BLOB_DAMAGED;
}

// A node that refuses the question may have a policy.
static int ask_for_policy(struct blob *blob, bool *has_policy_out)
{
    const struct weir_retention_action action = {
        .size = sizeof action, .kind = WEIR_RETENTION_LIST, .pattern = blob->name};
    const struct weir_result *result;
    const struct weir_policy *policy;
    uint64_t ticket = 0;
    int err = weir_retention(blob->weir, &action, NULL, &ticket);
    int status = cli_answer(blob->cli, blob->weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    *has_policy_out = result->err != 0 || weir_result_policy(result, &policy) != WEIR_NOTHING;
    return 0;
}

// The fresh copy outlives the stored copy, so it takes over its content type.
static int keep_content_type(struct upload *upload, const struct blob_copy *copy)
{
    const struct weir_event *first = NULL;
    struct weir_attribute attribute;
    size_t position = 0;
    int status = blob_fetch_part(upload->blob, copy->start, &first);
    while (first && weir_event_attribute(first, &position, &attribute) == 0) {
        if (!bytes_equal(bytes_from(attribute.key), bytes_of_text("content-type"))) {
            continue;
        }
        upload->stored_type = strndup((const char *)attribute.value.data, attribute.value.length);
        if (!upload->stored_type) {
            return cli_fail(ERR_MEMORY, NULL);
        }
        upload->content_type = upload->stored_type;
        break;
    }
    return status;
}

// Decides whether the copy that was there before this put may be used.
static int judge_stored_copy(struct upload *upload, const struct blob_copy *copy)
{
    bool has_policy = false;
    int status = ask_for_policy(upload->blob, &has_policy);
    if (status != 0 || !has_policy) {
        return status;
    }
    upload->start_min = copy->version + 1;
    return upload->content_type ? 0 : keep_content_type(upload, copy);
}

// Continues the last copy if it equals the file so far, or else begins a fresh copy.
static int find_place(struct upload *upload)
{
    struct blob *blob = upload->blob;
    struct blob_copy copy;
    int status = blob_find(blob, true, &copy);
    if (status == 0 && upload->start == 0 && copy.start > 0) {
        status = judge_stored_copy(upload, &copy);
    }
    if (status != 0) {
        return status;
    }
    // If two linked clusters began anew at each other's parts, neither would ever finish.
    if (copy.is_foreign && upload->start > 0) {
        copy.start = upload->start;
        copy.stored = 0;
    }
    bool is_usable = copy.start > 0 && copy.start >= upload->start_min;
    status = BLOB_DAMAGED;
    if (is_usable && copy.size == upload->source.size) {
        if (copy.start != upload->start) {
            upload->start = copy.start;
            upload->next = (struct blob_position){.number = copy.start};
        }
        status = blob_read(blob, &copy, &upload->next, compare_part, &upload->source);
    }
    if (status > 0 || (status == 0 && upload->next.offset >= copy.stored)) {
        return status;
    }
    if (is_usable) {
        cli_remark(blob->cli, "the stored copy of %s is damaged; storing a fresh copy",
                   blob_hash(blob));
    }
    upload->start = copy.version + 1;
    upload->next = (struct blob_position){.number = upload->start};
    return 0;
}

static struct weir_draft make_draft(const struct upload *upload, uint64_t offset, struct bytes data,
                                    struct part_attributes *attributes)
{
    static const char *const keys[] = {BLOB_KEY_SIZE, BLOB_KEY_OFFSET, BLOB_KEY_START};
    const uint64_t values[] = {upload->source.size, offset, upload->start};
    size_t count = 0;
    for (; count < NUMBERS_COUNT; count++) {
        char *text = attributes->numbers[count];
        snprintf(text, sizeof *attributes->numbers, "%" PRIu64, values[count]);
        attributes->list[count] =
            (struct weir_attribute){weir_text(keys[count]), weir_text(text), true};
    }
    if (offset == 0 && upload->content_type != NULL) {
        attributes->list[count++] = (struct weir_attribute){weir_text("content-type"),
                                                            weir_text(upload->content_type), true};
    }
    return (struct weir_draft){
        .size = sizeof(struct weir_draft),
        .name = upload->blob->name,
        .data = bytes_to(data),
        .attributes = attributes->list,
        .attributes_count = count,
    };
}

// Produces the bytes in source.data. Returns as weir_produce does.
static int produce_parts(struct upload *upload, struct window *window, size_t part_bytes)
{
    const struct buffer *data = &upload->source.data;
    struct part_attributes attributes[REQUEST_PARTS_MAX];
    struct weir_draft drafts[REQUEST_PARTS_MAX];
    size_t count = 0;
    for (size_t at = 0; at < data->length || count == 0; at += part_bytes, count++) {
        size_t length = data->length - at < part_bytes ? data->length - at : part_bytes;
        drafts[count] = make_draft(upload, window->ahead.offset + at,
                                   bytes_of(data->data + at, length), &attributes[count]);
    }
    const struct weir_produce_options options = {
        .size = sizeof options,
        .expect = WEIR_EXPECT_VERSION,
        .version = window->ahead.number - 1,
        .producer = window->producer,
        .sequence = window->sent,
        .timeout_ms = TIMEOUT_MS,
    };
    size_t slot = window->sent++ % REQUESTS_MAX;
    window->lengths[slot] = data->length;
    window->ahead.number += count;
    window->ahead.offset += data->length;
    return weir_produce(upload->blob->weir, drafts, count, &options, &window->tickets[slot]);
}

static int fill_window(struct upload *upload, struct window *window)
{
    struct weir *weir = upload->blob->weir;
    uint64_t allowed = weir_data_bytes_max(weir);
    size_t part_bytes = allowed < PART_BYTES_MAX ? (size_t)allowed : PART_BYTES_MAX;
    size_t most = part_bytes * REQUEST_PARTS_MAX;
    while (window->sent - window->answered < REQUESTS_MAX && !is_end(upload, window->ahead)) {
        uint64_t left = upload->source.size - window->ahead.offset;
        int status = blob_source_read(&upload->source, window->ahead.offset,
                                      left < most ? (size_t)left : most);
        if (status != 0) {
            return status;
        }
        int err = produce_parts(upload, window, part_bytes);
        if (err != 0) {
            return cli_failed(weir, err);
        }
    }
    return 0;
}

// Takes the result of the oldest request. Sets *has_conflict if another writer was faster.
static int take_result(struct upload *upload, struct window *window, bool *has_conflict)
{
    struct blob *blob = upload->blob;
    struct weir_produced result;
    size_t slot = window->answered++ % REQUESTS_MAX;
    int outcome = weir_wait_produced(blob->weir, window->tickets[slot], -1, &result);
    if (outcome == 0 && result.err == 0) {
        upload->next.number += result.count;
        upload->next.offset += window->lengths[slot];
        upload->sent_bytes += window->lengths[slot];
        progress_update(&blob->progress, upload->next.offset, clock_now());
        return 0;
    }
    progress_clear(&blob->progress);
    if (outcome != 0) {
        return cli_waited(blob->cli, blob->weir, outcome);
    }
    if (*has_conflict || result.err == WEIR_ERR_CONFLICT) {
        *has_conflict = true;
        return 0;
    }
    cli_say("%s is not stored: %s; the same command continues the upload", upload->source.label,
            result.text);
    return cli_status(result.err);
}

// Sends parts up to the end of the file, or to the next conflict.
static int send_parts(struct upload *upload)
{
    struct window window = {.ahead = upload->next};
    uint64_t nonce;
    if (getrandom(&nonce, sizeof nonce, 0) != (ssize_t)sizeof nonce) {
        cli_say("cannot get random bytes: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    snprintf(window.producer, sizeof window.producer, "blob-%016" PRIx64, nonce);
    bool has_conflict = false;
    int status = fill_window(upload, &window);
    while (status == 0 && window.answered < window.sent) {
        status = take_result(upload, &window, &has_conflict);
        if (status == 0 && !has_conflict) {
            status = fill_window(upload, &window);
        }
    }
    return status == 0 && has_conflict ? find_place(upload) : status;
}

int blob_put(struct blob *blob, const char *path, const char *content_type)
{
    struct upload upload = {.blob = blob, .content_type = content_type};
    progress_init_bytes(&blob->progress, "hashed", 0, false, clock_now());
    int status = blob_source_open(&upload.source, path, blob);
    progress_clear(&blob->progress);
    if (status == 0) {
        status = blob_open(blob);
    }
    if (status == 0) {
        progress_init_bytes(&blob->progress, "stored", upload.source.size, false, clock_now());
        status = find_place(&upload);
    }
    while (status == 0 && !is_end(&upload, upload.next)) {
        status = send_parts(&upload);
    }
    progress_clear(&blob->progress);
    if (status == 0) {
        cli_say_verbose(blob->cli, "stored %" PRIu64 " of %" PRIu64 " bytes", upload.sent_bytes,
                        upload.source.size);
    }
    blob_source_close(&upload.source);
    free(upload.stored_type);
    return status;
}
