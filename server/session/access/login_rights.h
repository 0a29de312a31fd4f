// The rights that rules give one login. Unlike other rights, they own their texts.
#pragma once

#include "proto/model/access/rights.h"

enum { LOGIN_RIGHTS_UNFIT = 1 }; // the rule has a placeholder, which this subject cannot fill

// Adds a rule's rights to *rights, which begins as NULL, with the subject in place of each
// placeholder. LOGIN_RIGHTS_UNFIT changes nothing. ERR_LIMIT (too many entries) and ERR_MEMORY
// leave rights that can only be freed.
int login_rights_add(struct rights **rights, const struct rights *rule,
                     struct bytes subject) MUST_CHECK;
void login_rights_free(struct rights *rights);
