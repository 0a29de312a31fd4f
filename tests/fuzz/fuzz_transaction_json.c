// Transactions in JSON from anybody: the parts that are read can be decoded, and account for all
// events; a refusal has a text that people can read.

#include <assert.h>

#include "proto/text/transaction_json.h"
#include "tests/fuzz/fuzz_target.h"

static void check_parts(const struct transaction_json *transaction)
{
    struct bytes steps = buffer_bytes(&transaction->steps);
    struct bytes events = buffer_bytes(&transaction->events);
    uint64_t events_count = 0;
    assert(transaction->parts_count > 0 && !transaction->has_bad_part);
    for (uint32_t i = 0; i < transaction->parts_count; i++) {
        struct step step;
        int err = step_next(&steps, &step);
        assert(err == 0);
        assert((step.count > 0) ==
               (step.kind == PART_APPEND || step.kind == PART_PLAIN || step.kind == PART_TIMER));
        for (uint64_t left = step.count; left > 0; left--) {
            struct event event;
            event_next_trusted(&events, &event);
            assert(event.name.length > 0);
            assert(step.kind == PART_PLAIN || bytes_equal(event.name, step.name));
        }
        events_count += step.count;
    }
    assert(steps.length == 0 && events.length == 0 && events_count == transaction->events_count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct transaction_json transaction = {0};
    struct reason reason;
    if (transaction_json_read(&transaction, bytes_of(data, length), &reason) == 0) {
        check_parts(&transaction);
    } else {
        assert(reason.text[0] && utf8_is_valid(bytes_of_text(reason.text)));
    }
    transaction_json_deinit(&transaction);
    return 0;
}
