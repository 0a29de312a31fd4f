// Terms that could never match are refused here, because a login that fails later is much harder to
// explain.

#include "server/cluster/login_checks.h"

#include "proto/login/authority.h"
#include "proto/login/discovery.h"
#include "proto/login/key_set.h"
#include "proto/model/events/namespace.h"

enum { SHOWN_BYTES_MAX = 100 };

static int shown_length(struct bytes text)
{
    return text.length < SHOWN_BYTES_MAX ? (int)text.length : SHOWN_BYTES_MAX;
}

static bool is_plain_text(struct bytes text, size_t bytes_max)
{
    for (size_t i = 0; i < text.length; i++) {
        if (text.data[i] < ' ' || text.data[i] == 0x7f) {
            return false;
        }
    }
    return text.length <= bytes_max && utf8_is_valid(text);
}

static int refuse_text(struct reason *reason, const char *noun, int bytes_max)
{
    return reason_set(reason, ERR_INVALID,
                      "%s must be UTF-8 of at most %d bytes, without control characters", noun,
                      bytes_max);
}

bool login_terms_have_source_part(const struct login_terms *terms)
{
    return terms->issuer.length > 0 || terms->audience.length > 0 || terms->issuer_ca.length > 0 ||
           terms->keys.length > 0 || terms->authority.length > 0;
}

bool login_terms_have_rule_part(const struct login_terms *terms)
{
    return terms->source.length > 0 || !uuid_is_zero(&terms->source_id) ||
           terms->claims_count > 0 || terms->is_for_anyone;
}

// --- Sources -----------------------------------------------------------------------------------

// OpenID Connect Discovery 1.0, section 3. A password in the URL would reach lists and logs.
static bool is_issuer_url(struct bytes url)
{
    const size_t host_at = sizeof DISCOVERY_SCHEME - 1;
    if (!discovery_allows_url(url) || url.data[host_at] == '/' || url.data[host_at] == ':') {
        return false;
    }
    bool is_in_path = false;
    for (size_t i = host_at; i < url.length; i++) {
        const uint8_t letter = url.data[i];
        is_in_path |= letter == '/';
        if (strchr("?#\\", letter) || (letter == '@' && !is_in_path)) {
            return false;
        }
    }
    return true;
}

static int parse_authority(struct bytes pem, const char *option, struct authority **authority_out,
                           struct reason *reason)
{
    struct reason why = {0};
    int err = authority_new(pem, authority_out, &why);
    return err ? reason_set(reason, err, "cannot use the file of %s: %s", option, why.text) : 0;
}

static int check_keys(struct bytes json, struct reason *reason)
{
    struct key_set *keys = NULL;
    struct reason why = {0};
    int err = key_set_new(json, &keys, &why);
    if (err) {
        return reason_set(reason, err, "cannot use the file of --keys: %s", why.text);
    }
    key_set_free(keys);
    return 0;
}

int login_check_issuer(const struct login_terms *terms, struct reason *reason)
{
    if (terms->issuer.length == 0) {
        return reason_set(reason, ERR_INVALID,
                          "a source needs --issuer URL with --audience, or --authority FILE");
    }
    if (terms->issuer.length > LOGIN_ISSUER_BYTES_MAX || !is_issuer_url(terms->issuer)) {
        return reason_set(reason, ERR_INVALID,
                          "an issuer is an https URL of at most %d characters, without a user, a "
                          "query or a fragment: copy it from the claim iss of one of its JWTs",
                          LOGIN_ISSUER_BYTES_MAX);
    }
    if (terms->audience.length == 0) {
        return reason_set(reason, ERR_INVALID,
                          "an issuer needs --audience, so that JWTs for other services are "
                          "refused: give the value that your provider puts into the claim aud");
    }
    if (!is_plain_text(terms->audience, LOGIN_AUDIENCE_BYTES_MAX)) {
        return refuse_text(reason, "an audience", LOGIN_AUDIENCE_BYTES_MAX);
    }
    if (terms->keys.length > 0 && terms->issuer_ca.length > 0) {
        return reason_set(reason, ERR_INVALID,
                          "with --keys no node fetches keys, so --issuer-ca has no use: give only "
                          "one of them");
    }
    if (terms->issuer_ca.length == 0) {
        return terms->keys.length > 0 ? check_keys(terms->keys, reason) : 0;
    }
    struct authority *authority = NULL;
    int err = parse_authority(terms->issuer_ca, "--issuer-ca", &authority, reason);
    if (err == 0) {
        authority_free(authority);
    }
    return err;
}

int login_check_authority(const struct login_terms *terms, uint64_t now_ms, struct reason *reason)
{
    struct login_terms others = *terms;
    others.authority = (struct bytes){0};
    if (login_terms_have_source_part(&others)) {
        return reason_set(reason, ERR_INVALID,
                          "a source is either an issuer or an authority, so --authority does not "
                          "go with --issuer, --audience, --issuer-ca or --keys: trust each under "
                          "its own name");
    }
    struct authority *authority = NULL;
    uint64_t begins_ms;
    uint64_t expires_ms;
    int err = parse_authority(terms->authority, "--authority", &authority, reason);
    if (err) {
        return err;
    }
    authority_last_validity(authority, &begins_ms, &expires_ms);
    authority_free(authority);
    if (expires_ms <= now_ms) {
        return reason_set(reason, ERR_INVALID,
                          "all certificates of this authority have expired, so no client could "
                          "log in: give its current certificate");
    }
    return 0;
}

// --- Rules and blocks --------------------------------------------------------------------------

static int check_placeholders(const struct rights_list *list, struct reason *reason)
{
    const struct bytes known = bytes_of_text(LOGIN_PLACEHOLDER);
    for (uint32_t i = 0; i < list->count; i++) {
        const struct bytes text = list->entries[i].text;
        for (size_t at = 0; at < text.length; at++) {
            if (text.data[at] == '{' && (text.length - at < known.length ||
                                         memcmp(text.data + at, known.data, known.length) != 0)) {
                return reason_set(reason, ERR_INVALID,
                                  "\"%.*s\" has an unknown placeholder: use " LOGIN_PLACEHOLDER
                                  ", which stands for a JWT's sub or a certificate's common name",
                                  shown_length(text), (const char *)text.data);
            }
        }
    }
    return 0;
}

static int check_conditions(const struct login_terms *terms, bool is_admin, bool is_for_authority,
                            struct reason *reason)
{
    if (is_for_authority && terms->claims_count > 0) {
        return reason_set(reason, ERR_INVALID,
                          "%.*s is an authority, and certificates have no claims: omit --claim, "
                          "and use " LOGIN_PLACEHOLDER " in the rights",
                          shown_length(terms->source), (const char *)terms->source.data);
    }
    if (terms->claims_count > 0 && terms->is_for_anyone) {
        return reason_set(reason, ERR_INVALID, "give either --claim or --anyone, not both");
    }
    if (!is_for_authority && terms->claims_count == 0 && !terms->is_for_anyone) {
        return reason_set(reason, ERR_INVALID,
                          "a provider may sign for strangers too, so a rule for an issuer needs "
                          "--claim NAME=VALUE, or else --anyone");
    }
    if (is_admin && terms->is_for_anyone) {
        return reason_set(reason, ERR_INVALID,
                          "--admin with --anyone would make every login an administrator: name "
                          "the administrators with --claim");
    }
    for (uint32_t i = 0; i < terms->claims_count; i++) {
        if (!is_plain_text(terms->claims[i], LOGIN_CLAIM_BYTES_MAX)) {
            return refuse_text(reason, "a claim", LOGIN_CLAIM_BYTES_MAX);
        }
    }
    return 0;
}

int login_check_rule(const struct login_terms *terms, const struct rights *rights,
                     const struct login_terms *source, struct reason *reason)
{
    const struct rights_list *lists[] = {&rights->produce, &rights->consume, &rights->read,
                                         &rights->trim};
    int err = check_conditions(terms, rights->is_admin, source->authority.length > 0, reason);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0] && err == 0; i++) {
        err = check_placeholders(lists[i], reason);
    }
    return err;
}

int login_check_subject(struct bytes subject, struct reason *reason)
{
    return is_plain_text(subject, LOGIN_SUBJECT_BYTES_MAX)
               ? 0
               : refuse_text(reason, "a login's name", LOGIN_SUBJECT_BYTES_MAX);
}
