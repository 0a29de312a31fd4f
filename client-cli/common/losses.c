#include "client-cli/common/losses.h"

#include "proto/base/hash.h"

bool losses_is_news(struct losses *losses, const struct weir_connection *failed)
{
    uint64_t address = hash64(bytes_of_text(failed->address));
    uint64_t text = hash64(bytes_of_text(failed->text));
    size_t at = 0;
    while (at < losses->count && losses->said[at].address != address) {
        at++;
    }
    if (at == CONNECTION_ADDRESSES_MAX || (at < losses->count && losses->said[at].text == text)) {
        return false;
    }
    losses->count += at == losses->count;
    losses->said[at].address = address;
    losses->said[at].text = text;
    return true;
}

void losses_say(struct losses *losses, const struct cli *cli, const struct weir_connection *failed)
{
    if (!losses->is_lost) {
        cli_remark(cli, "%s; connecting again", failed->text);
        *losses = (struct losses){.is_lost = true};
    } else if (losses_is_news(losses, failed)) {
        cli_remark(cli, "%s", failed->text);
    }
}
