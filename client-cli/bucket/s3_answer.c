// These answers need no general parser: '<' never occurs in a text, and the elements that we read
// have no attributes, so searching for their tags finds them.

#include "client-cli/bucket/s3_answer.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/bucket/listing.h"

enum { TAG_SIZE = 40, ENTITY_SIZE = 12, S3_KEY_SIZE = 1025 };

// Moves *rest past the next occurrence of the text, and gives what came before it.
static bool skip_past(struct bytes *rest, const char *text, struct bytes *before_out)
{
    size_t length = strlen(text);
    const uint8_t *found = rest->length ? memmem(rest->data, rest->length, text, length) : NULL;
    if (!found) {
        return false;
    }
    *before_out = bytes_of(rest->data, (size_t)(found - rest->data));
    *rest = bytes_of(found + length, rest->length - before_out->length - length);
    return true;
}

static bool next_element(struct bytes *rest, const char *name, struct bytes *inside_out)
{
    char start[TAG_SIZE];
    char end[TAG_SIZE];
    snprintf(start, sizeof start, "<%s>", name);
    snprintf(end, sizeof end, "</%s>", name);
    return skip_past(rest, start, inside_out) && skip_past(rest, end, inside_out);
}

// Takes an entity, whose '&' is already taken. Returns its character, or 0 unless that is ASCII;
// stores send other characters as they are.
static char take_entity(struct bytes *rest)
{
    static const char *const names[] = {"&amp", "<lt", ">gt", "\"quot", "'apos"};
    struct bytes name;
    char text[ENTITY_SIZE] = {0};
    if (!skip_past(rest, ";", &name) || name.length >= sizeof text) {
        return 0;
    }
    memcpy(text, name.data, name.length);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(text, names[i] + 1) == 0) {
            return names[i][0];
        }
    }
    char *end;
    unsigned long code = text[1] == 'x' ? strtoul(text + 2, &end, 16) : strtoul(text + 1, &end, 10);
    return (char)(text[0] == '#' && *end == '\0' && code < 0x80 ? code : 0);
}

// Copies as much of the element's text as fits and is well-formed. True: that is all of it.
static bool copy_start(struct bytes xml, const char *name, char *out, size_t size)
{
    struct bytes text;
    size_t length = 0;
    bool is_valid = next_element(&xml, name, &text);
    while (is_valid && text.length > 0 && length + 1 < size) {
        char character = (char)text.data[0];
        text = bytes_of(text.data + 1, text.length - 1);
        if (character == '&') {
            character = take_entity(&text);
        }
        out[length++] = character;
        is_valid = character != '\0';
    }
    out[length] = '\0';
    return is_valid && text.length == 0;
}

bool s3_element_copy(struct bytes xml, const char *name, char *out, size_t size)
{
    bool is_whole = copy_start(xml, name, out, size);
    if (!is_whole) {
        out[0] = '\0';
    }
    return is_whole;
}

void s3_refusal_parse(struct bytes xml, struct s3_refusal *out)
{
    (void)s3_element_copy(xml, "Code", out->code, sizeof out->code);
    (void)copy_start(xml, "Message", out->message, sizeof out->message);
    (void)s3_element_copy(xml, "Region", out->region, sizeof out->region);
    (void)s3_element_copy(xml, "ServerTime", out->time, sizeof out->time);
}

bool s3_refusal_is_temporary(const struct s3_refusal *refusal)
{
    // Parts of codes, which have variants such as RequestThrottled and KMS.ThrottlingException.
    static const char *const parts[] = {
        "BadDigest",
        "BandwidthLimitExceeded",
        "ConditionalRequestConflict",
        "IDPCommunicationError",
        "IncompleteBody",
        "LimitExceededException",
        "OperationAborted",
        "PriorRequestNotComplete",
        "RequestLimitExceeded",
        "RequestTimeout",
        "SlowDown",
        "TemporaryRedirect",
        "Throttl",
        "ThroughputExceeded",
        "TooManyRequests",
        "TransactionInProgress",
    };
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (strstr(refusal->code, parts[i])) {
            return true;
        }
    }
    long status = refusal->status;
    return status == 408 || status == 429 || (status >= 500 && status != 501);
}

static struct bytes skip_space(struct bytes text)
{
    while (text.length > 0 && isspace(text.data[0])) {
        text = bytes_of(text.data + 1, text.length - 1);
    }
    return text;
}

static bool begins_with(struct bytes text, const char *start)
{
    return text.length >= strlen(start) && memcmp(text.data, start, strlen(start)) == 0;
}

bool s3_is_error(struct bytes xml)
{
    struct bytes declaration;
    xml = skip_space(xml);
    if (begins_with(xml, "<?xml") && skip_past(&xml, "?>", &declaration)) {
        xml = skip_space(xml);
    }
    return begins_with(xml, "<Error");
}

bool s3_is_blank(struct bytes text)
{
    return skip_space(text).length == 0;
}

static int add_entries(struct bytes xml, bool are_folders, const char *prefix,
                       const struct bucket_query *query, struct bucket_listing *out)
{
    struct bytes entry;
    while (next_element(&xml, are_folders ? "CommonPrefixes" : "Contents", &entry)) {
        char key[S3_KEY_SIZE];
        char size[20] = "0";
        // Skipping an entry that cannot be read could hide an object.
        if (!s3_element_copy(entry, are_folders ? "Prefix" : "Key", key, sizeof key) ||
            strncmp(key, prefix, strlen(prefix)) != 0 ||
            (!are_folders && !s3_element_copy(entry, "Size", size, sizeof size)) ||
            size[strspn(size, "0123456789")] != '\0') {
            return ERR_CORRUPT;
        }
        int err = listing_add(out, query, key + strlen(prefix), strtoull(size, NULL, 10));
        if (err) {
            return err;
        }
    }
    return 0;
}

int s3_page_parse(struct bytes xml, const char *prefix, const struct bucket_query *query,
                  struct bucket_listing *out, char token_out[S3_TOKEN_SIZE])
{
    struct bytes page;
    char truncated[8];
    token_out[0] = '\0';
    if (!skip_past(&xml, "<ListBucketResult", &page) ||
        !skip_past(&xml, "</ListBucketResult>", &page) ||
        !s3_element_copy(page, "IsTruncated", truncated, sizeof truncated)) {
        return ERR_CORRUPT;
    }
    if (strcmp(truncated, "false") != 0 &&
        (!s3_element_copy(page, "NextContinuationToken", token_out, S3_TOKEN_SIZE) ||
         !token_out[0])) {
        return ERR_CORRUPT;
    }
    int err = add_entries(page, false, prefix, query, out);
    return err ? err : add_entries(page, true, prefix, query, out);
}
