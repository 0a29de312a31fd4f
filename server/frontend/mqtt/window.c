#include "server/frontend/mqtt/window.h"

#include <assert.h>

enum { PACKET_IDS = 65535 };

struct place {
    uint64_t counter;
    uint16_t actor;
    bool is_open;
};

static struct place *places_of(const struct window *window)
{
    return (struct place *)(void *)window->places.data + window->first;
}

static uint32_t places_count(const struct window *window)
{
    return (uint32_t)(window->places.length / sizeof(struct place)) - window->first;
}

void window_deinit(struct window *window)
{
    buffer_deinit(&window->places);
    *window = (struct window){.first_packet_id = window->first_packet_id};
}

bool window_is_full(const struct window *window, uint16_t receive_max)
{
    return window->open_count >= receive_max || places_count(window) >= WINDOW_DELIVERIES_MAX;
}

uint16_t window_next_id(const struct window *window)
{
    return (uint16_t)((window->first_packet_id + places_count(window)) % PACKET_IDS + 1);
}

int window_add(struct window *window, struct event_id id)
{
    assert(places_count(window) < WINDOW_DELIVERIES_MAX);
    if (window->first >= WINDOW_DELIVERIES_MAX) {
        buffer_consume(&window->places, window->first * sizeof(struct place));
        window->first = 0;
    }
    const struct place place = {id.counter, id.actor, .is_open = true};
    int err = buffer_append(&window->places, bytes_of(&place, sizeof place));
    if (err == 0) {
        window->open_count++;
        window->retained_count += event_id_is_none(id);
    }
    return err;
}

bool window_finish(struct window *window, uint16_t packet_id)
{
    uint32_t at = (packet_id - 1u + PACKET_IDS - window->first_packet_id) % PACKET_IDS;
    if (at >= places_count(window) || !places_of(window)[at].is_open) {
        return false;
    }
    places_of(window)[at].is_open = false;
    window->open_count--;
    window->retained_count -= places_of(window)[at].actor == 0;
    while (places_count(window) > 0 && !places_of(window)->is_open) {
        window->first++;
        window->first_packet_id = (uint16_t)((window->first_packet_id + 1) % PACKET_IDS);
    }
    if (window->open_count == 0) {
        window_deinit(window);
    }
    return true;
}

void window_lower(const struct window *window, struct version_vector *cursor)
{
    for (uint32_t i = 0; i < places_count(window); i++) {
        const struct place *place = &places_of(window)[i];
        if (place->is_open && place->actor != 0 &&
            version_vector_get(cursor, place->actor) >= place->counter) {
            int err = version_vector_set(cursor, place->actor, place->counter - 1);
            assert(err == 0); // the entry exists
        }
    }
}
