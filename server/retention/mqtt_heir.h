// Chooses the member that ends the MQTT connections of retired actors, and publishes their wills.
#pragma once

struct retention;

// Tells the loop's resident which events it has inherited.
void mqtt_heir_turn(struct retention *retention);
