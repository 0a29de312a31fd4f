#include "server/frontend/mqtt/window.h"

#include <assert.h>

enum { PACKET_IDS = 65535 };

struct window_place {
    uint64_t counter;
    uint16_t actor;
    bool is_open;
    bool is_inherited;
};

static struct window_place *places_of(const struct mqtt_window *window)
{
    return (struct window_place *)(void *)window->places.data + window->first;
}

static uint32_t places_count(const struct mqtt_window *window)
{
    return (uint32_t)(window->places.length / sizeof(struct window_place)) - window->first;
}

void window_deinit(struct mqtt_window *window)
{
    buffer_deinit(&window->places);
    *window = (struct mqtt_window){.first_packet_id = window->first_packet_id};
}

static uint16_t packet_id_at(const struct mqtt_window *window, uint32_t at)
{
    return (uint16_t)((window->first_packet_id + at) % PACKET_IDS + 1);
}

static uint32_t place_of(const struct mqtt_window *window, uint16_t packet_id)
{
    return (packet_id - 1u + PACKET_IDS - window->first_packet_id % PACKET_IDS) % PACKET_IDS;
}

static void close_place(struct mqtt_window *window, struct window_place *place)
{
    window->open_count--;
    window->inherited_count -= place->is_inherited;
    window->retained_count -= place->actor == 0;
    *place = (struct window_place){0};
}

static void slide_on(struct mqtt_window *window)
{
    while (places_count(window) > 0 && !places_of(window)->is_open) {
        window->first++;
        window->first_packet_id = (uint16_t)((window->first_packet_id + 1) % PACKET_IDS);
    }
    if (window->open_count == 0) {
        window_deinit(window);
    }
}

int window_inherit(struct mqtt_window *window, const struct session_record *record)
{
    assert(places_count(window) == 0);
    const struct bytes ids = record->deliveries;
    int err = 0;
    window->first_packet_id = record->first_packet_id;
    for (size_t at = 0; at < ids.length && places_count(window) < WINDOW_DELIVERIES_MAX && err == 0;
         at += EVENT_ID_KEY_LENGTH) {
        const struct event_id id = event_id_decode_key(ids.data + at);
        const bool is_open = id.actor != 0 && id.counter != 0;
        const struct window_place place = {id.counter, id.actor, is_open, .is_inherited = is_open};
        err = buffer_append(&window->places, bytes_of(&place, sizeof place));
        window->open_count += is_open && err == 0;
    }
    window->inherited_count = window->open_count;
    slide_on(window);
    return err;
}

int window_encode(const struct mqtt_window *window, struct buffer *out)
{
    int err = 0;
    for (uint32_t i = 0; i < places_count(window) && err == 0; i++) {
        const struct window_place *place = &places_of(window)[i];
        uint8_t key[EVENT_ID_KEY_LENGTH];
        event_id_encode_key((struct event_id){place->counter, place->actor}, key);
        err = buffer_append(out, bytes_of(key, sizeof key));
    }
    return err;
}

void window_drop_inherited(struct mqtt_window *window)
{
    for (uint32_t i = 0; window->inherited_count > 0; i++) {
        if (places_of(window)[i].is_inherited) {
            close_place(window, &places_of(window)[i]);
        }
    }
    slide_on(window);
}

uint16_t window_find_id(struct mqtt_window *window, struct event_id id, uint16_t receive_max,
                        bool *is_repeat_out)
{
    *is_repeat_out = false;
    if (window->open_count - window->inherited_count >= receive_max) {
        return 0;
    }
    for (uint32_t i = 0; window->inherited_count > 0 && i < places_count(window); i++) {
        const struct window_place *place = &places_of(window)[i];
        if (place->is_inherited && place->counter == id.counter && place->actor == id.actor) {
            *is_repeat_out = true;
            return packet_id_at(window, i);
        }
    }
    if (places_count(window) == WINDOW_DELIVERIES_MAX && places_of(window)->is_inherited) {
        window_drop_inherited(window); // they come after this one, so they would wait for ever
    }
    uint32_t count = places_count(window);
    return count < WINDOW_DELIVERIES_MAX ? packet_id_at(window, count) : 0;
}

int window_add(struct mqtt_window *window, struct event_id id, uint16_t packet_id)
{
    uint32_t at = place_of(window, packet_id);
    if (at < places_count(window)) {
        assert(places_of(window)[at].is_inherited);
        places_of(window)[at].is_inherited = false;
        window->inherited_count--;
        return 0;
    }
    assert(at == places_count(window) && at < WINDOW_DELIVERIES_MAX);
    if (window->first >= WINDOW_DELIVERIES_MAX) {
        buffer_consume(&window->places, window->first * sizeof(struct window_place));
        window->first = 0;
    }
    const struct window_place place = {id.counter, id.actor, .is_open = true};
    int err = buffer_append(&window->places, bytes_of(&place, sizeof place));
    if (err == 0) {
        window->open_count++;
        window->retained_count += event_id_is_none(id);
    }
    return err;
}

bool window_finish(struct mqtt_window *window, uint16_t packet_id)
{
    uint32_t at = place_of(window, packet_id);
    if (at >= places_count(window) || !places_of(window)[at].is_open) {
        return false;
    }
    close_place(window, &places_of(window)[at]);
    slide_on(window);
    return true;
}

void window_lower(const struct mqtt_window *window, struct version_vector *cursor)
{
    for (uint32_t i = 0; i < places_count(window); i++) {
        const struct window_place *place = &places_of(window)[i];
        if (place->is_open && !place->is_inherited && place->actor != 0 &&
            version_vector_get(cursor, place->actor) >= place->counter) {
            int err = version_vector_set(cursor, place->actor, place->counter - 1);
            assert(err == 0); // the entry exists
        }
    }
}
