// The bytes that the test program has allocated and not freed. Under sanitizers it is always 0.
#pragma once

#include <malloc.h>

static inline size_t allocated_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}
