// Files of an archive, which anybody may have edited. The input is taken as a key, as a compressed
// file and as its text. The quick reader of an event's line agrees with the general one.

#include <assert.h>
#include <stdio.h>

#include "client-cli/archive/archive_file.h"
#include "client-cli/archive/gzip.h"
#include "proto/text/event_json.h"
#include "tests/fuzz/fuzz_target.h"

enum { TEXT_BYTES_MAX = 1024 * 1024 };

static void check_line(struct bytes line)
{
    struct archive_mark mark;
    struct archive_line quick;
    struct event_json json = {0};
    bool is_mark = archive_mark_read(line, &mark);
    if (archive_line_read(line, &quick) &&
        event_json_read(&json, line, (struct event_id){0}, NULL, 0, NULL) == 0) {
        assert(!is_mark && event_id_compare(quick.id, json.id) == 0);
        assert(bytes_equal(quick.name, json.name));
    }
    event_json_deinit(&json);
}

static void check_text(struct bytes text)
{
    struct archive_file file = {0};
    struct reason reason = {0};
    if (archive_file_parse(&file, text, &reason) != 0) {
        assert(reason.text[0]);
    } else {
        struct buffer repeated = {0};
        int err = archive_repeat_gone(&repeated, file.body, bytes_of_text("@"));
        assert(err == 0);
        struct bytes parts[] = {file.patterns, file.reads, file.body, buffer_bytes(&repeated)};
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
            while (parts[i].length > 0) {
                check_line(archive_take_line(&parts[i]));
            }
        }
        buffer_deinit(&repeated);
    }
    archive_file_deinit(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    char key[2 * ARCHIVE_KEY_SIZE];
    struct archive_name name;
    snprintf(key, sizeof key, "%.*s", (int)length, length > 0 ? (const char *)data : "");
    assert(!archive_name_parse(key, &name) || name.number > 0);

    struct buffer text = {0};
    struct reason reason = {0};
    if (gzip_read(bytes_of(data, length), TEXT_BYTES_MAX, &text, &reason) == 0) {
        check_text(buffer_bytes(&text));
    }
    buffer_deinit(&text);
    check_text(bytes_of(data, length));
    return 0;
}
