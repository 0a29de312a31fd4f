#include "server/frontend/mqtt/gate.h"

#include "proto/model/access/token.h"
#include "proto/model/cluster/format.h"
#include "server/frontend/mqtt/device.h"
#include "server/frontend/mqtt/settings.h"
#include "server/session/access/token_log.h"
#include "server/session/node_facts.h"
#include "server/session/readiness.h"

const char *mqtt_gate_denial(const struct frontend_config *config)
{
    const struct mqtt_settings *settings = config->settings;
    enum mqtt_openness openness = settings ? settings->openness : MQTT_LOCAL;
    if (openness == MQTT_OFF) {
        return "MQTT is turned off on this node: its configuration says mqtt: off";
    }
    if (config->refusal) {
        return config->refusal;
    }
    if (!config->is_local && openness != MQTT_OPEN && service_is_open(config->service)) {
        return "MQTT clients on other machines are refused as long as clients need no token: give "
               "yours tokens (weir access add) and run weir access on, or write mqtt: open into "
               "this node's configuration";
    }
    return NULL;
}

static int check_node(const struct frontend_config *config, struct mqtt_refusal *refusal)
{
    const char *denial = mqtt_gate_denial(config);
    struct reason why;
    if (denial) {
        return mqtt_refuse(refusal, CODE_NOT_AUTHORIZED, "%s", denial);
    }
    if (config->no_place) {
        return mqtt_refuse(refusal, CODE_BUSY, "%s", config->no_place);
    }
    if (!readiness_to_read(config->service, &why)) {
        return mqtt_refuse(refusal, CODE_UNAVAILABLE, "this node is not ready: %s", why.text);
    }
    if (service_format(config->service) < FORMAT_MQTT) {
        return mqtt_refuse(refusal, CODE_UNAVAILABLE,
                           "MQTT needs format %d. Once all members run this version: weir cluster "
                           "upgrade",
                           FORMAT_MQTT);
    }
    return 0;
}

static int parse_password(const struct frontend_config *config, struct bytes password,
                          uint8_t room[TOKEN_LENGTH], struct bytes *token_out,
                          struct mqtt_refusal *refusal)
{
    struct reason why;
    if (password.length == 0 || token_of_text(password, room, token_out, &why) == 0) {
        return 0;
    }
    token_log_refusal(config->service, config->peer_name ? config->peer_name : "",
                      "it does not have the form of a token");
    return mqtt_refuse(refusal, CODE_BAD_PASSWORD, "the password must be a weir token or a JWT: %s",
                       why.text);
}

static int check_session(struct session *session, struct token_place *place,
                         struct mqtt_refusal *refusal)
{
    const struct denial *denial = session_denial(session);
    struct reason why;
    if (denial && denial->detail == DETAIL_NEEDS_TOKEN) {
        return mqtt_refuse(refusal, CODE_NOT_AUTHORIZED,
                           "this node needs a token as the password: ask an administrator for one "
                           "(weir access add)");
    }
    if (denial) {
        return mqtt_refuse(refusal,
                           denial->code == WIRE_DENIED ? CODE_BAD_PASSWORD : CODE_UNAVAILABLE, "%s",
                           denial->text);
    }
    if (!session_take_place(session, place, &why)) {
        return mqtt_refuse(refusal, CODE_QUOTA_EXCEEDED, "%s", why.text);
    }
    return 0;
}

int mqtt_gate_open(const struct frontend_config *config, const struct packet_connect *connect,
                   struct token_place *place, struct session **session_out,
                   struct mqtt_refusal *refusal)
{
    uint8_t room[TOKEN_LENGTH];
    struct bytes token = {0};
    if (check_node(config, refusal) ||
        parse_password(config, connect->password, room, &token, refusal)) {
        return ERR_INVALID;
    }
    if (connect->client_id.length > CLIENT_ID_BYTES_MAX) {
        return mqtt_refuse(refusal, CODE_INVALID_CLIENT_ID,
                           "a client id has at most %d bytes: use a shorter one",
                           CLIENT_ID_BYTES_MAX);
    }
    struct session *session;
    if (frontend_open_session(config, PROTOCOL_MQTT, token, &session)) {
        return mqtt_refuse(refusal, CODE_BUSY, TEXT_NO_MEMORY);
    }
    if (check_session(session, place, refusal)) {
        session_close(session);
        return ERR_INVALID;
    }
    session_set_features(session, MQTT_FEATURES);
    session_ignore_gaps(session);
    *session_out = session;
    return 0;
}
