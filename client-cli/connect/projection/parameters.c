// Values are views of the event where possible. JSON is scanned in place, so numbers keep their
// digits, and a large event needs no tree.
#include "client-cli/connect/projection/parameters.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <float.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/views.h"
#include "proto/base/edit_distance.h"
#include "proto/model/events/namespace.h"
#include "proto/text/calendar.h"
#include "proto/text/json_scan.h"
#include "proto/text/json_writer.h"

enum { INDEX_DIGITS_MAX = 9, NUMBER_SIZE = 64, ITEMS_MAX = 512 };

static const struct {
    const char *name;
    enum parameter_kind kind;
    size_t steps_min;
    size_t steps_max;
} forms[] = {
    {"id", PARAMETER_ID, 0, 0},
    {"parent", PARAMETER_PARENT, 0, 0},
    {"time", PARAMETER_TIME, 0, 0},
    {"time_ms", PARAMETER_TIME_MS, 0, 0},
    {"number", PARAMETER_NUMBER, 0, 0},
    {"type", PARAMETER_TYPE, 0, 0},
    {"namespace", PARAMETER_NAMESPACE, 0, 0},
    {"namespace", PARAMETER_NAMESPACE_PART, 1, 1},
    {"data", PARAMETER_DATA, 0, 0},
    {"data", PARAMETER_DATA_PATH, 1, JSON_DEPTH_MAX},
    {"bytes", PARAMETER_BYTES, 0, 0},
    {"attributes", PARAMETER_ATTRIBUTES, 0, 0},
    {"attribute", PARAMETER_ATTRIBUTE, 1, 1},
};

static struct bytes skip_bytes(struct bytes text, size_t count)
{
    return bytes_of(text.data + count, text.length - count);
}

static struct bytes first_word(struct bytes text)
{
    size_t end = 0;
    while (end < text.length &&
           (text.data[end] >= 0x80 || isalnum(text.data[end]) || text.data[end] == '_')) {
        end++;
    }
    return bytes_of(text.data, end);
}

// Removes .word or ."any text" from the front of *path.
static bool take_step(struct bytes *path, struct bytes *step_out)
{
    if (path->length < 2 || path->data[0] != '.') {
        return false;
    }
    const uint8_t *quote =
        path->data[1] == '"' ? memchr(path->data + 2, '"', path->length - 2) : NULL;
    struct bytes step = quote ? bytes_of(path->data + 2, (size_t)(quote - path->data) - 2)
                              : first_word(skip_bytes(*path, 1));
    if (!quote && step.length == 0) {
        return false;
    }
    *path = skip_bytes(*path, step.length + (quote ? 3 : 1));
    *step_out = step;
    return true;
}

static struct bytes first_step(struct bytes path)
{
    struct bytes step = {0};
    take_step(&path, &step);
    return step;
}

// Returns -1 unless the step is a number.
static long index_of(struct bytes step)
{
    long index = 0;
    for (size_t i = 0; i < step.length; i++) {
        if (!isdigit(step.data[i]) || i == INDEX_DIGITS_MAX) {
            return -1;
        }
        index = index * 10 + (step.data[i] - '0');
    }
    return step.length > 0 ? index : -1;
}

int parameter_take(const char **rest, struct parameter *parameter_out, struct reason *reason)
{
    assert(**rest == ':');
    struct bytes text = bytes_of_text(*rest + 1);
    struct bytes name = first_word(text);
    struct bytes path = skip_bytes(text, name.length);
    struct bytes tail = path;
    size_t steps = 0;
    for (struct bytes step; take_step(&tail, &step);) {
        steps++;
    }
    path.length -= tail.length;
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (bytes_equal(name, bytes_of_text(forms[i].name)) && steps >= forms[i].steps_min &&
            steps <= forms[i].steps_max &&
            (forms[i].kind != PARAMETER_NAMESPACE_PART || index_of(first_step(path)) > 0)) {
            *parameter_out = (struct parameter){.kind = forms[i].kind, .path = path};
            *rest = (const char *)tail.data;
            return 0;
        }
    }
    return reason_set(reason, ERR_INVALID,
                      "unknown parameter :%.*s; use :id, :parent, :time, :time_ms, :number, :type, "
                      ":namespace, :namespace.N (from 1), :data, :data.KEY, :bytes, :attributes or "
                      ":attribute.KEY",
                      (int)(name.length + path.length), *rest + 1);
}

// --- Values ---

// A member or an element of `parent`.
struct item {
    const uint8_t *parent;
    struct bytes name;
    struct bytes value;
};

// The functions below return a value without data after they have written it to `texts`.
struct filling {
    const struct weir_event *event;
    struct bytes json;    // the event's data, once it has been checked
    struct buffer *items; // of struct item, for the arrays and objects that were split; or NULL
    size_t items_count;
    struct json_writer texts;
    struct reason *reason;
};

static const struct database_value null_value = {.kind = DATABASE_NULL};
static const struct database_value written_text = {.kind = DATABASE_TEXT};

// PostgreSQL allows no NUL in text or jsonb.
static bool is_text(struct bytes bytes)
{
    return bytes.length == 0 || (!memchr(bytes.data, '\0', bytes.length) && utf8_is_valid(bytes));
}

static struct database_value text_value(struct bytes text)
{
    return (struct database_value){.kind = DATABASE_TEXT, .bytes = text};
}

static struct database_value blob_value(struct bytes bytes)
{
    return (struct database_value){.kind = DATABASE_BLOB, .bytes = bytes};
}

static struct database_value refuse_event(struct filling *filling, const char *why)
{
    filling->texts.err = reason_set(filling->reason, ERR_INVALID, "%s", why);
    return null_value;
}

static struct database_value id_value(struct filling *filling, struct weir_id id)
{
    char text[EVENT_ID_TEXT_LENGTH + 1];
    event_id_format(id_from(id), text);
    json_write(&filling->texts, text);
    return written_text;
}

static struct database_value time_value(struct filling *filling)
{
    char text[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(filling->event->timestamp_ms, text);
    json_write(&filling->texts, text);
    return written_text;
}

static struct database_value number_value(struct filling *filling, uint64_t number)
{
    filling->texts.err = json_append_number(filling->texts.out, number);
    return (struct database_value){.kind = DATABASE_NUMBER};
}

static struct database_value part_value(struct bytes name, long number)
{
    for (size_t start = name.data[0] == '/', end; start <= name.length; start = end + 1) {
        const uint8_t *slash = memchr(name.data + start, '/', name.length - start);
        end = slash ? (size_t)(slash - name.data) : name.length;
        if (--number == 0) {
            return text_value(bytes_of(name.data + start, end - start));
        }
    }
    return null_value;
}

static struct database_value attribute_value(const struct weir_event *event, struct bytes key)
{
    struct weir_attribute attribute;
    for (size_t position = 0; weir_event_attribute(event, &position, &attribute) == 0;) {
        if (bytes_equal(bytes_from(attribute.key), key)) {
            struct bytes value = bytes_from(attribute.value);
            return is_text(value) ? text_value(value) : blob_value(value);
        }
    }
    return null_value;
}

struct bytes parameter_type_of(const struct weir_event *event)
{
    struct database_value type = attribute_value(event, bytes_of_text("type"));
    return type.kind == DATABASE_TEXT ? type.bytes : (struct bytes){0};
}

static void write_attribute(struct json_writer *to, struct bytes value)
{
    if (is_text(value)) {
        json_write_string(to, value);
        return;
    }
    json_write(to, "{\"base64\":");
    to->err = to->err != 0 ? to->err : json_append_base64(to->out, value);
    json_write(to, "}");
}

// Writes the first key with all its values, and removes them from the list. Returns the new count.
static size_t write_first_key(struct json_writer *to, struct weir_attribute *list, size_t count)
{
    struct bytes key = bytes_from(list[0].key);
    struct bytes values[ATTRIBUTES_MAX];
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        if (bytes_equal(bytes_from(list[i].key), key)) {
            values[found++] = bytes_from(list[i].value);
        } else {
            list[i - found] = list[i];
        }
    }
    json_write_string(to, key);
    json_write(to, found > 1 ? ":[" : ":");
    for (size_t i = 0; i < found; i++) {
        json_write(to, i > 0 ? "," : "");
        write_attribute(to, values[i]);
    }
    json_write(to, found > 1 ? "]" : "");
    return count - found;
}

// As `weir consume` prints them, except that a value with NUL counts as binary.
static struct database_value attributes_value(struct filling *filling)
{
    struct weir_attribute list[ATTRIBUTES_MAX];
    size_t count = 0;
    size_t position = 0;
    while (count < ATTRIBUTES_MAX &&
           weir_event_attribute(filling->event, &position, &list[count]) == 0) {
        count += !bytes_equal(bytes_from(list[count].key), bytes_of_text(ATTRIBUTE_PARENT));
    }
    if (count == 0) {
        return null_value;
    }
    json_write(&filling->texts, "{");
    while (count > 0) {
        count = write_first_key(&filling->texts, list, count);
        json_write(&filling->texts, count > 0 ? "," : "}");
    }
    return written_text;
}

static bool has_name(struct filling *filling, struct bytes quoted, struct bytes name)
{
    // An escape is longer than its text, and a first byte that is not a backslash stands for
    // itself.
    if (quoted.length - 2 < name.length ||
        (name.length > 0 && quoted.data[1] != name.data[0] && quoted.data[1] != '\\')) {
        return false;
    }
    if (!memchr(quoted.data, '\\', quoted.length)) {
        return bytes_equal(bytes_of(quoted.data + 1, quoted.length - 2), name);
    }
    struct buffer text = {0};
    int err = json_append_unescaped(&text, quoted);
    bool is_equal = err == 0 && bytes_equal(buffer_bytes(&text), name);
    buffer_deinit(&text);
    if (err == ERR_MEMORY) {
        filling->texts.err = err;
    }
    return is_equal;
}

// Returns the first item of an array or object, which is scanned only once for all parameters.
// NULL if it is empty, or if there is no room for its items.
static const struct item *split(struct filling *filling, struct bytes json,
                                const struct item **end_out)
{
    struct buffer *room = filling->items;
    if (!room || buffer_reserve(room, ITEMS_MAX * sizeof(struct item)) != 0) {
        return NULL;
    }
    struct item *list = (void *)room->data;
    size_t first = 0;
    while (first < filling->items_count && list[first].parent != json.data) {
        first++;
    }
    size_t count = filling->items_count;
    struct json_items items = json_items_begin(json);
    struct item item = {.parent = json.data};
    while (first == filling->items_count && json_items_next(&items, &item.name, &item.value)) {
        if (count == ITEMS_MAX) {
            filling->items = NULL;
            return NULL;
        }
        list[count++] = item;
    }
    filling->items_count = count;
    *end_out = list + count;
    return first < count ? list + first : NULL;
}

// Returns a member or an element, or no data. The last of equal keys wins, as in most parsers.
static struct bytes find_item(struct filling *filling, struct bytes json, struct bytes step)
{
    struct bytes found = {0};
    if (!json.data || (json.data[0] != '{' && json.data[0] != '[')) {
        return found;
    }
    struct json_items items = json_items_begin(json);
    const struct item *end = NULL;
    const struct item *known = split(filling, json, &end);
    struct item item;
    for (long left = index_of(step);; left--) {
        if (known && known < end && known->parent == json.data) {
            item = *known++;
        } else if (known || !json_items_next(&items, &item.name, &item.value)) {
            return found;
        }
        if (items.has_names ? has_name(filling, item.name, step) : left == 0) {
            found = item.value;
        }
    }
}

// Copies the digits before the exponent, without zeros at either end. Returns their number.
static int copy_significant_digits(const char *number, char out[NUMBER_SIZE])
{
    int count = 0;
    for (const char *at = number; *at && *at != 'e' && *at != 'E'; at++) {
        if (isdigit((uint8_t)*at) && (count > 0 || *at != '0')) {
            out[count++] = *at;
        }
    }
    while (count > 0 && out[count - 1] == '0') {
        count--;
    }
    out[count] = '\0';
    return count;
}

// Whether a JSON number is an integer of 64 bits, or a fraction that a double gives back unchanged.
static bool fits_sqlite(struct bytes number)
{
    bool has_exponent =
        memchr(number.data, 'e', number.length) || memchr(number.data, 'E', number.length);
    if (number.length <= DBL_DIG && !has_exponent) {
        return true;
    }
    if (number.length >= NUMBER_SIZE) {
        return false;
    }
    char text[NUMBER_SIZE] = "";
    memcpy(text, number.data, number.length);
    if (!has_exponent && !strchr(text, '.')) {
        errno = 0;
        (void)strtoll(text, NULL, 10);
        return errno == 0;
    }
    char given[NUMBER_SIZE];
    char kept[NUMBER_SIZE];
    int count = copy_significant_digits(text, given);
    if (count == 0 || count > DBL_DECIMAL_DIG) {
        return count == 0;
    }
    snprintf(text, sizeof text, "%.*e", count - 1, strtod(text, NULL));
    copy_significant_digits(text, kept);
    return strcmp(given, kept) == 0;
}

static bool check_json(struct filling *filling)
{
    struct bytes rest = bytes_from(filling->event->data);
    return filling->json.data ||
           (utf8_is_valid(rest) && json_take_value(&rest, &filling->json) && rest.length == 0);
}

static struct database_value path_value(struct filling *filling, const struct parameter *parameter)
{
    if (filling->event->data.length == 0) {
        return null_value;
    }
    if (!check_json(filling)) {
        return refuse_event(filling, "the data is not JSON, which :data.KEY needs");
    }
    struct bytes json = filling->json;
    for (struct bytes path = parameter->path, step; take_step(&path, &step);) {
        json = find_item(filling, json, step);
    }
    if (filling->texts.err != 0 || !json.data) {
        return null_value;
    }
    switch (json.data[0]) {
    case 'n':
        return null_value;
    case 't':
    case 'f':
        return (struct database_value){.kind = DATABASE_BOOLEAN, .bytes = json};
    case '{':
    case '[':
        return text_value(json);
    case '"':
        filling->texts.err = json_append_unescaped(filling->texts.out, json);
        return filling->texts.err == ERR_INVALID
                   ? refuse_event(filling, "a string in the data has half of a surrogate pair")
                   : written_text;
    default:
        // Columns for numbers and arithmetic convert such a text, and other columns keep it.
        return parameter->keeps_digits && !fits_sqlite(json)
                   ? text_value(json)
                   : (struct database_value){.kind = DATABASE_NUMBER, .bytes = json};
    }
}

static struct database_value value_of(struct filling *filling, const struct parameter *parameter)
{
    const struct weir_event *event = filling->event;
    struct bytes data = bytes_from(event->data);
    switch (parameter->kind) {
    case PARAMETER_ID:
        return id_value(filling, event->id);
    case PARAMETER_PARENT:
        return id_is_none(event->parent) ? null_value : id_value(filling, event->parent);
    case PARAMETER_TIME:
        return time_value(filling);
    case PARAMETER_TIME_MS:
        return number_value(filling, event->timestamp_ms);
    case PARAMETER_NUMBER:
        return event->number == 0 ? null_value : number_value(filling, event->number);
    case PARAMETER_TYPE: {
        struct bytes type = parameter_type_of(event);
        return type.data ? text_value(type) : null_value;
    }
    case PARAMETER_NAMESPACE:
        return text_value(bytes_from(event->name));
    case PARAMETER_NAMESPACE_PART:
        return part_value(bytes_from(event->name), index_of(first_step(parameter->path)));
    case PARAMETER_DATA:
        if (parameter->is_json && data.length == 0) {
            return null_value;
        }
        return utf8_is_valid(data)
                   ? text_value(data)
                   : refuse_event(filling,
                                  "the data is not UTF-8, which :data needs; :bytes takes any");
    case PARAMETER_DATA_PATH:
        return path_value(filling, parameter);
    case PARAMETER_BYTES:
        return blob_value(data);
    case PARAMETER_ATTRIBUTES:
        return attributes_value(filling);
    case PARAMETER_ATTRIBUTE:
        return attribute_value(event, first_step(parameter->path));
    case PARAMETER_DATA_IF_TEXT:
        return is_text(data) ? text_value(data) : null_value;
    case PARAMETER_DATA_IF_BINARY:
        return is_text(data) ? null_value : blob_value(data);
    }
    assert(!"a kind of parameter is not handled");
    return null_value;
}

void parameter_values_deinit(struct parameter_values *values)
{
    buffer_deinit(&values->list);
    buffer_deinit(&values->texts);
    buffer_deinit(&values->items);
}

int parameter_values_fill(struct parameter_values *values, const struct parameter *parameters,
                          size_t count, const struct weir_event *event,
                          struct database_row *row_out, struct reason *reason)
{
    // Even an empty value gets an address, because the databases' libraries read NULL as null.
    buffer_clear(&values->texts);
    if (buffer_reserve(&values->list, count * sizeof(struct database_value)) != 0 ||
        buffer_reserve(&values->texts, 1) != 0) {
        return ERR_MEMORY;
    }
    struct database_value *list = (void *)values->list.data;
    struct filling filling = {
        .event = event, .items = &values->items, .texts.out = &values->texts, .reason = reason};
    for (size_t i = 0; i < count; i++) {
        size_t start = values->texts.length;
        list[i] = value_of(&filling, &parameters[i]);
        if (filling.texts.err != 0) {
            return filling.texts.err;
        }
        list[i].bytes.length += values->texts.length - start;
    }
    // The buffer can no longer move.
    const uint8_t *text = values->texts.data;
    for (size_t i = 0; i < count; i++) {
        if (!list[i].bytes.data) {
            list[i].bytes.data = text;
            text += list[i].bytes.length;
        }
    }
    *row_out = (struct database_row){.values = list, .count = count};
    return 0;
}

// --- Absent values ---

static bool copy_in_lower_case(struct bytes key, char out[PARAMETER_KEY_SIZE])
{
    if (key.length >= PARAMETER_KEY_SIZE) {
        return false;
    }
    for (size_t i = 0; i < key.length; i++) {
        out[i] = (char)tolower(key.data[i]);
    }
    out[key.length] = '\0';
    return true;
}

// Allows one wrong letter or a swap in a short key, and two wrong letters in a longer one.
static void keep_if_similar(struct bytes key, struct bytes wanted, char out[PARAMETER_KEY_SIZE])
{
    char a[PARAMETER_KEY_SIZE];
    char b[PARAMETER_KEY_SIZE];
    if (!copy_in_lower_case(key, a) || !copy_in_lower_case(wanted, b)) {
        return;
    }
    bool has_same_letters = strspn(a, b) == key.length && strspn(b, a) == wanted.length;
    unsigned distance_max = wanted.length < 2 ? 0 : wanted.length < 5 && !has_same_letters ? 1 : 2;
    if (edit_distance(a, b) <= distance_max) {
        snprintf(out, PARAMETER_KEY_SIZE, "%.*s", (int)key.length, (const char *)key.data);
    }
}

static bool has_path(struct filling *filling, struct bytes path, char similar[PARAMETER_KEY_SIZE])
{
    if (filling->event->data.length == 0 || !check_json(filling)) {
        return false;
    }
    struct bytes json = filling->json;
    for (struct bytes step; json.data && take_step(&path, &step);) {
        struct bytes parent = json;
        json = find_item(filling, parent, step);
        if (similar && !json.data && parent.data[0] == '{') {
            struct json_items items = json_items_begin(parent);
            for (struct bytes name, value; json_items_next(&items, &name, &value);) {
                keep_if_similar(bytes_of(name.data + 1, name.length - 2), step, similar);
            }
        }
    }
    return json.data != NULL;
}

bool parameter_is_present(const struct parameter *parameter, const struct weir_event *event,
                          char similar_out[PARAMETER_KEY_SIZE])
{
    assert(parameter->path.length > 0);
    if (parameter->kind == PARAMETER_DATA_PATH) {
        return has_path(&(struct filling){.event = event}, parameter->path, similar_out);
    }
    struct bytes key = first_step(parameter->path);
    if (parameter->kind == PARAMETER_NAMESPACE_PART) {
        return part_value(bytes_from(event->name), index_of(key)).kind != DATABASE_NULL;
    }
    if (attribute_value(event, key).kind != DATABASE_NULL) {
        return true;
    }
    struct weir_attribute attribute;
    for (size_t position = 0;
         similar_out && weir_event_attribute(event, &position, &attribute) == 0;) {
        keep_if_similar(bytes_from(attribute.key), key, similar_out);
    }
    return false;
}
