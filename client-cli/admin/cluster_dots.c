// No pattern of the earlier format finds every name with a leading dot, so this reads all names.

#include "client-cli/admin/cluster_dots.h"

#include <inttypes.h>

#include "client-cli/common/administrator.h"
#include "client-cli/common/views.h"
#include "proto/base/limits.h"
#include "proto/base/link_folder.h"
#include "proto/model/reading/glob.h"

enum { NAMES_SHOWN_MAX = 100 };

static bool has_leading_dot(struct weir_bytes name)
{
    return !link_folder_has(name.data, name.length) &&
           (bytes_from(name).data[0] == '.' || memmem(name.data, name.length, "/.", 2));
}

// Names have no control characters, so they are printed as they are.
static void tell_name(struct weir_bytes name, uint64_t index)
{
    if (index == 0) {
        cli_say("from format 5 on, wildcards match leading dots. Existing policies, subscriptions "
                "and positions keep their rule, but new ones will also match these namespaces:");
    }
    if (index < NAMES_SHOWN_MAX) {
        cli_say("  %.*s", (int)name.length, (const char *)name.data);
    }
}

static int tell_names(const struct cli *cli, struct weir *weir)
{
    uint8_t last[NAMESPACE_BYTES_MAX];
    struct weir_bytes after = weir_text("");
    uint64_t count = 0;
    for (bool has_more = true; has_more;) {
        const struct weir_result *result;
        const struct weir_namespace *row;
        uint64_t ticket = 0;
        int err = weir_namespaces(weir, NULL, after, 0, NULL, &ticket);
        int status = cli_result(cli, weir, err, ticket, &result);
        if (status != 0) {
            return status;
        }
        has_more = false;
        while (weir_result_namespace(result, &row) == 0 && row->name.length <= sizeof last) {
            after = bytes_to(
                bytes_of(memcpy(last, row->name.data, row->name.length), row->name.length));
            has_more = result->has_more;
            if (has_leading_dot(row->name)) {
                tell_name(row->name, count++);
            }
        }
    }
    if (count > NAMES_SHOWN_MAX) {
        cli_say("  and %" PRIu64 " more: see `weir namespaces'", count - NAMES_SHOWN_MAX);
    }
    return 0;
}

static bool is_everything(struct weir_bytes pattern)
{
    struct glob *glob = NULL;
    bool is_all = glob_compile(bytes_from(pattern), &glob, NULL) == 0 && glob_is_everything(glob);
    glob_free(glob);
    return is_all;
}

static int tell_policies(const struct cli *cli, struct weir *weir)
{
    const struct weir_retention_action action = {.size = sizeof action,
                                                 .kind = WEIR_RETENTION_LIST};
    const struct weir_result *result;
    const struct weir_policy *policy;
    uint64_t ticket = 0;
    int err = weir_retention(weir, &action, NULL, &ticket);
    int status = cli_result(cli, weir, err, ticket, &result);
    while (status == 0 && weir_result_policy(result, &policy) == 0) {
        if (is_everything(policy->pattern)) {
            cli_say("the policy of %.*s also removes the positions of links and connectors "
                    "in " LINK_FOLDER ". Set it again after the upgrade to spare them",
                    (int)policy->pattern.length, (const char *)policy->pattern.data);
        }
    }
    return status;
}

int cluster_dots_tell(const struct cli *cli)
{
    struct weir *weir;
    int status = administrator_open_at(cli, NULL, false, &weir);
    if (status != 0) {
        return status;
    }
    if (weir_get_dots(weir) != WEIR_DOTS_MATCH) {
        status = tell_names(cli, weir);
        status = status != 0 ? status : tell_policies(cli, weir);
    }
    weir_free(weir); // the answer of a person may take longer than a connection lasts
    return status;
}
