// A notice does not carry its cause, so the cause is inferred from its names and flags.
// docs/internals/architecture.md lists all causes under "Notices". The packages take the text up to
// the next full stop, so it is one sentence.

#include "proto/model/removal/gone_doubt.h"

#include <assert.h>
#include <string.h>

#include "proto/model/removal/gone_notice.h"

#define CAUSE ". Likely cause: "

const char *gone_doubt_text(struct bytes names, uint32_t flags)
{
    if (!(flags & GONE_MAYBE) || (flags & GONE_LOST)) {
        return "";
    }
    if ((flags & GONE_PARTLY) && bytes_equal(names, bytes_of_text("**"))) {
        return CAUSE "a policy on **, or a removal that this node lacks; see `weir cluster status`";
    }
    if (names.length > 0 && memchr(names.data, '*', names.length)) {
        return CAUSE "a policy or expiry, which records only a pattern; read sooner, or narrow it";
    }
    return CAUSE "a removal that records only a range, which may have had no unread event";
}

void gone_doubt_append(struct reason *error, struct bytes names, uint32_t flags)
{
    assert(error);
    const char *doubt = gone_doubt_text(names, flags);
    size_t used = strlen(error->text);
    size_t size = strlen(doubt) + 1;
    if (size <= sizeof error->text - used) {
        memcpy(error->text + used, doubt, size);
    }
}
