// Assertions that the comparisons of requests and of replies share.
#pragma once

#include <check.h>

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"

static inline void assert_same_bytes(struct bytes a, struct bytes b)
{
    ck_assert_uint_eq(a.length, b.length);
    ck_assert(bytes_equal(a, b));
}

static inline void assert_same_id(struct event_id a, struct event_id b)
{
    ck_assert_uint_eq(a.counter, b.counter);
    ck_assert_uint_eq(a.actor, b.actor);
}
