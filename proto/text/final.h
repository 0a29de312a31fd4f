// The attribute final=true, which marks the last piece of some content. It is an ordinary
// attribute, so every client and link carries it.
#pragma once

#include "proto/model/events/event.h"
#include "proto/model/reading/attribute_match.h"

static inline struct attribute final_attribute(void)
{
    return (struct attribute){
        .key = bytes_of_text("final"), .value = bytes_of_text("true"), .value_is_text = true};
}

// `attributes` are encoded, as in struct event.
static inline bool final_is_among(struct bytes attributes)
{
    const struct attribute final = final_attribute();
    const struct attribute_match match = {.name = final.key, .value = final.value};
    return attribute_matches_all(&match, 1, attributes);
}
