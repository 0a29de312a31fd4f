// A line of the audit log: the name of an act, and fields such as key="value". The values may come
// from clients, so they are escaped and shortened, and tokens in them are hidden.
#pragma once

#include "proto/base/bytes.h"

enum {
    AUDIT_LINE_BYTES_MAX = 1900, // with its time and level, it fits a line of the logger
    AUDIT_VALUE_BYTES_MAX = 1100,
    AUDIT_FIELDS_MAX = 24,
};

struct audit_field {
    const char *key;
    const char *word; // replaces the value, and gets no quotes; or NULL
    size_t length;
    uint8_t value[AUDIT_VALUE_BYTES_MAX + 1]; // a longer value is shortened anyway
};

struct audit_line {
    const char *act;
    unsigned fields_count;
    struct audit_field fields[AUDIT_FIELDS_MAX];
};

// The act, the keys and the words must be short constants. Values are copied.
void audit_line_init(struct audit_line *line, const char *act);
void audit_line_add(struct audit_line *line, const char *key, struct bytes value);
void audit_line_add_word(struct audit_line *line, const char *key, const char *word);
void audit_line_add_number(struct audit_line *line, const char *key, uint64_t number);

// Appends to the value of the last field.
void audit_line_extend(struct audit_line *line, struct bytes more);

// Writes the line with all of its fields. A value that had to be shortened ends with `\...`.
void audit_line_format(const struct audit_line *line, char out[AUDIT_LINE_BYTES_MAX + 1]);
