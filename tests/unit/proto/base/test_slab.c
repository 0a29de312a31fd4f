// Objects from slabs. The sanitizers find a slab that is freed too early, or never.

#include <stdalign.h>
#include <string.h>

#include "proto/base/random.h"
#include "proto/base/slab.h"
#include "tests/unit/check_main.h"

START_TEST(objects_keep_their_bytes_until_they_are_freed_in_any_order)
{
    enum { OBJECTS = 200, STEPS = 20000, BYTES_MAX = 3000 };
    uint8_t *objects[OBJECTS] = {0};
    size_t sizes[OBJECTS] = {0};
    uint8_t expected[BYTES_MAX];
    struct slab_source source = {0};
    struct random random;
    random_init(&random, test_seed());
    for (unsigned step = 0; step < STEPS; step++) {
        size_t i = random_below(&random, OBJECTS);
        memset(expected, (int)i, sizeof expected);
        ck_assert(!objects[i] || memcmp(objects[i], expected, sizes[i]) == 0);
        slab_free(objects[i]);
        sizes[i] = random_below(&random, BYTES_MAX);
        objects[i] = slab_alloc(step % 16 == 0 ? NULL : &source, sizes[i]);
        ck_assert(objects[i] && (uintptr_t)objects[i] % alignof(max_align_t) == 0);
        memcpy(objects[i], expected, sizes[i]);
        if (random_below(&random, 100) == 0) {
            slab_source_release(&source);
        }
    }
    slab_source_release(&source);
    for (size_t i = 0; i < OBJECTS; i++) {
        slab_free(objects[i]);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/base/slab");
    suite_add(suite, objects_keep_their_bytes_until_they_are_freed_in_any_order);
    return check_main(suite);
}
