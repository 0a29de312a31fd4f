#include "storage/causal/view.h"

void causal_view_deinit(struct causal_view *view)
{
    version_vector_deinit(&view->shown);
    version_vector_deinit(&view->known);
    version_vector_deinit(&view->missing);
    version_vector_deinit(&view->skipped);
}

int causal_view_copy(struct causal_view *to, const struct causal_view *from)
{
    if (version_vector_copy(&to->known, &from->known) ||
        version_vector_copy(&to->missing, &from->missing) ||
        version_vector_copy(&to->skipped, &from->skipped) ||
        version_vector_copy(&to->shown, &from->shown)) {
        return ERR_MEMORY;
    }
    to->version = from->version;
    to->ordinal = from->ordinal;
    to->held_first = from->held_first;
    return 0;
}
