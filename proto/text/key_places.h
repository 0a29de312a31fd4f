// Finds the repeated keys in a list of attributes without comparing all pairs.
#pragma once

#include <assert.h>

#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/model/events/event.h"

// A zeroed table is empty.
struct key_places {
    uint8_t slots[2 * ATTRIBUTES_MAX]; // a place in the list plus one, or 0
};

// Adds the attribute at `place`. Returns the place of the last one that was added with the same
// key, or `place` if there is none.
static inline size_t key_places_add(struct key_places *places, const struct attribute *list,
                                    size_t place)
{
    assert(place < ATTRIBUTES_MAX);
    size_t i = hash64(list[place].key) % sizeof places->slots;
    while (places->slots[i] != 0 && !bytes_equal(list[places->slots[i] - 1].key, list[place].key)) {
        i = (i + 1) % sizeof places->slots;
    }
    size_t previous = places->slots[i] != 0 ? places->slots[i] - 1u : place;
    places->slots[i] = (uint8_t)(place + 1);
    return previous;
}
