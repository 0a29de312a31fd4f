// Objects and lists of backups: what is accepted can be written again, and gives the same bytes.

#include "proto/text/backup_object.h"

#include <assert.h>

#include "tests/fuzz/fuzz_target.h"

static void check_object(struct bytes object)
{
    struct backup_head head;
    struct backup_list list = {0};
    struct bytes chunks;
    struct reason reason = {0};
    int err = backup_object_parse(object, &head, &list, &chunks, &reason);
    assert((err != 0) == (reason.text[0] != '\0'));
    if (err != 0) {
        return;
    }
    struct buffer again = {0};
    head.bytes -= head.list_length + head.chunks_length;
    err = buffer_append(&again, chunks);
    err = err ? err : backup_object_wrap(&again, &head, &list);
    assert(err == 0 && bytes_equal(buffer_bytes(&again), object));
    buffer_deinit(&again);
    backup_list_deinit(&list);
}

static void check_list(struct bytes text)
{
    struct backup_list list = {0};
    struct backup_list copy = {0};
    if (backup_list_parse(text, &list, NULL) != 0) {
        return;
    }
    int err = backup_list_copy(&list, &copy);
    assert(err == 0 && backup_list_has_same_strands(&list, &copy));
    backup_list_deinit(&copy);
    backup_list_deinit(&list);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    check_object(bytes_of(data, length));
    check_list(bytes_of(data, length));
    return 0;
}
