// The parameters of a projection's statements, such as :data.cents, and their values for an event.
#pragma once

#include "client-cli/connect/database/database.h"

enum parameter_kind {
    PARAMETER_ID,
    PARAMETER_PARENT,
    PARAMETER_TIME,
    PARAMETER_TIME_MS,
    PARAMETER_NUMBER,
    PARAMETER_TYPE,
    PARAMETER_NAMESPACE,
    PARAMETER_NAMESPACE_PART,
    PARAMETER_DATA,
    PARAMETER_DATA_PATH,
    PARAMETER_BYTES,
    PARAMETER_ATTRIBUTES,
    PARAMETER_ATTRIBUTE,
    // Columns of the ready-made table. One of the two is NULL.
    PARAMETER_DATA_IF_TEXT,
    PARAMETER_DATA_IF_BINARY,
};

enum { PARAMETER_KEY_SIZE = 40 };

struct parameter {
    enum parameter_kind kind;
    struct bytes path; // as written after the name: .items.0."unit price"
    // These two depend on the SQL around the parameter.
    bool keeps_digits;             // a number that SQLite would round is passed as text
    bool is_json;                  // the SQL parses :data as JSON, so empty data is NULL
    struct parameter_usage *usage; // set by absent_parameters_attach
};

// Removes a parameter with its colon from the front of *rest, into which its path then points.
// ERR_INVALID with a reason.
int parameter_take(const char **rest, struct parameter *parameter_out,
                   struct reason *reason) MUST_CHECK;

// Returns the value of the attribute `type`. Its data is NULL if the event has no type.
struct bytes parameter_type_of(const struct weir_event *event);

// Returns whether the event has a value at the parameter's path, be it JSON's null. If it lacks a
// key and has a similar one in its place, that goes to `similar_out`, which may be NULL.
bool parameter_is_present(const struct parameter *parameter, const struct weir_event *event,
                          char similar_out[PARAMETER_KEY_SIZE]);

// Memory that is reused from event to event. Zero-initialised is valid.
struct parameter_values {
    struct buffer list;  // of struct database_value
    struct buffer texts; // the values that are not views of the event, in order
    struct buffer items; // room for the members and elements of the event's JSON
};

void parameter_values_deinit(struct parameter_values *values);

// The row is valid as long as the event, and until the next call. ERR_INVALID with a reason: the
// event's data is not text or JSON, and a parameter needs that. ERR_MEMORY.
int parameter_values_fill(struct parameter_values *values, const struct parameter *parameters,
                          size_t count, const struct weir_event *event,
                          struct database_row *row_out, struct reason *reason) MUST_CHECK;
