// Lines of JSON from anybody: an event that is read can be written, and is the same when it is read
// again; what is refused is refused with a text that people can read.

#include <assert.h>

#include "proto/text/event_json.h"
#include "proto/text/event_text.h"
#include "tests/fuzz/fuzz_target.h"

static struct event encode(const struct event_json *read, struct buffer *out)
{
    struct buffer attributes = {0};
    struct event event;
    int err =
        attributes_append(&attributes, read->attributes, read->attributes_count, read->parent);
    assert(err == 0);
    err = event_append(out, read->name, read->data, buffer_bytes(&attributes));
    assert(err == 0);
    struct bytes rest = buffer_bytes(out);
    event_next_trusted(&rest, &event);
    buffer_deinit(&attributes);
    return event;
}

static void check_same(const struct event_json *one, const struct event_json *two)
{
    assert(bytes_equal(one->name, two->name) && bytes_equal(one->data, two->data));
    assert(event_id_compare(one->parent, two->parent) == 0);
    size_t shown = 0;
    for (size_t i = 0; i < one->attributes_count; i++) {
        if (attribute_key_is_system(one->attributes[i].key)) {
            continue; // the text of an event leaves these out
        }
        assert(shown < two->attributes_count);
        assert(bytes_equal(one->attributes[i].key, two->attributes[shown].key));
        assert(bytes_equal(one->attributes[i].value, two->attributes[shown].value));
        shown++;
    }
    assert(shown == two->attributes_count);
}

// Embedded data loses the whitespace between its tokens, and Unicode line breaks are escaped. This
// shares no code with the writer.
static void append_embedded(struct bytes json, struct buffer *out)
{
    static const char *const BREAKS[][2] = {
        {"\xc2\x85", "\\u0085"}, {"\xe2\x80\xa8", "\\u2028"}, {"\xe2\x80\xa9", "\\u2029"}};
    bool is_in_string = false;
    for (size_t at = 0; at < json.length;) {
        const uint8_t *next = json.data + at;
        size_t length = *next == '\\' ? 2 : 1;
        struct bytes written = bytes_of(next, length);
        for (size_t i = 0; i < sizeof BREAKS / sizeof *BREAKS; i++) {
            size_t break_length = strlen(BREAKS[i][0]);
            if (break_length <= json.length - at && memcmp(next, BREAKS[i][0], break_length) == 0) {
                length = break_length;
                written = bytes_of_text(BREAKS[i][1]);
            }
        }
        is_in_string ^= *next == '"';
        if (is_in_string || *next > ' ') {
            int err = buffer_append(out, written);
            assert(err == 0);
        }
        at += length;
    }
}

static void check_again(const struct event_json *read, bool embeds_json)
{
    struct buffer encoded = {0};
    struct buffer line = {0};
    struct event_text text = {.embeds_json = embeds_json};
    struct event_json again = {0};
    struct event event = encode(read, &encoded);
    int outcome = event_text_begin(&text, (struct event_id){1, 1}, 0, 0, &event, &line);
    while (outcome == EVENT_TEXT_MORE) {
        outcome = event_text_continue(&text, event.data, 7, &line);
    }
    assert(outcome == 0);
    outcome = event_json_read(&again, buffer_bytes(&line), (struct event_id){0}, NULL, 0, NULL);
    assert(outcome == 0);
    struct event_json expected = *read;
    struct buffer embedded = {0};
    if (text.is_embedded) {
        assert(embeds_json);
        append_embedded(read->data, &embedded);
        expected.data = buffer_bytes(&embedded);
    }
    check_same(&expected, &again);
    buffer_deinit(&embedded);
    event_json_deinit(&again);
    buffer_deinit(&encoded);
    buffer_deinit(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct event_json read = {0};
    struct reason reason = {0};
    int outcome =
        event_json_read(&read, bytes_of(data, length), (struct event_id){0}, NULL, 0, &reason);
    if (outcome < 0) {
        assert(reason.text[0] && utf8_is_valid(bytes_of_text(reason.text)));
    } else if (outcome == 0 && read.name.data && !memchr(read.name.data, '$', read.name.length)) {
        // The system's events have attributes that are shown in other words.
        check_again(&read, false);
        check_again(&read, true);
    }
    event_json_deinit(&read);
    return 0;
}
