// The same file serves the command line as --token-file, so both ignore space around the token.
#include "server/admin_token.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "proto/model/access/token.h"
#include "server/config/config.h"

int admin_token_read(const struct config *config, uint8_t hash_out[HMAC_LENGTH],
                     struct reason *reason)
{
    static const char SPACE[] = " \t\r\n";
    const char *path = config->admin_token_file;
    assert(config_has_admin_token(config));
    char text[2 * TOKEN_TEXT_LENGTH] = "";
    uint8_t token[TOKEN_LENGTH];
    size_t length;
    int err = 0;
    if (config->admin_token != NULL) {
        snprintf(text, sizeof text, "%s", config->admin_token);
    } else {
        err = config_read_private_file(CONFIG_ADMIN_TOKEN_FILE, path, text, sizeof text - 1,
                                       &length, reason);
    }
    char *word = text + strspn(text, SPACE);
    word[strcspn(word, SPACE)] = '\0';
    if (err == 0 && token_parse(word, token, NULL) != 0) {
        err = reason_set(
            reason, ERR_INVALID,
            "%s%s does not contain a token: make one with "
            "echo weir_$(head -c 32 /dev/urandom | basenc --base64url | tr -d =)",
            config->admin_token != NULL ? "WEIR_ADMIN_TOKEN" : "admin_token_file: ", path);
    }
    if (err == 0 && sha256(bytes_of(token, sizeof token), hash_out) != 0) {
        err =
            reason_set(reason, ERR_MEMORY, "out of memory: cannot read the administrator's token");
    }
    explicit_bzero(text, sizeof text);
    explicit_bzero(token, sizeof token);
    return err;
}
