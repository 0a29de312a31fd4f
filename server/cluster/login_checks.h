// Checks the terms of a source, a rule or a block before they are stored. Each check returns 0,
// ERR_INVALID with a reason for the administrator, or ERR_MEMORY.
#pragma once

#include "proto/model/access/login_terms.h"
#include "proto/model/access/rights.h"

enum {
    LOGIN_ISSUER_BYTES_MAX = 512,
    LOGIN_AUDIENCE_BYTES_MAX = 512,
    LOGIN_CLAIM_BYTES_MAX = 1024, // NAME=VALUE
};

// Whether the terms have a part that only a source can have, or only a rule.
bool login_terms_have_source_part(const struct login_terms *terms);
bool login_terms_have_rule_part(const struct login_terms *terms);

int login_check_issuer(const struct login_terms *terms, struct reason *reason) MUST_CHECK;
int login_check_authority(const struct login_terms *terms, uint64_t now_ms,
                          struct reason *reason) MUST_CHECK;
int login_check_rule(const struct login_terms *terms, const struct rights *rights,
                     const struct login_terms *source, struct reason *reason) MUST_CHECK;
int login_check_subject(struct bytes subject, struct reason *reason) MUST_CHECK;
