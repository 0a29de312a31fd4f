// The command line of `weir access`.
#pragma once

#include "client-cli/admin/access_derive.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/option_values.h"

enum { RIGHTS_MAX = 32, CLAIMS_MAX = 8 }; // the limits of libweir

struct access_options {
    struct weir_access_action action; // without its lists, and the texts of files
    const char *produce[RIGHTS_MAX];
    const char *read[RIGHTS_MAX];
    const char *consume[RIGHTS_MAX];
    const char *trim[RIGHTS_MAX];
    const char *claims[CLAIMS_MAX];
    const char *issuer_ca_file;
    const char *keys_file;
    const char *authority_file;
    struct derive_subtrees subtrees;
    char positions[RIGHTS_MAX][sizeof POSITION_FOLDER "/" + LINK_NAME_BYTES_MAX];
    size_t positions_count;
    enum format format;
    bool is_derive; // then action.kind means nothing
    bool shows_expired;
};

// It fills a struct access_options.
extern const struct syntax access_syntax;
