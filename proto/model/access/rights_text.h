// Rights as people write them. A text is a subtree if it ends in `**`, and otherwise a name, in
// which a backslash must precede each of `*`, `?`, `[` and itself.
#pragma once

#include "proto/model/access/rights.h"

// Zero-initialised, it has no rights.
struct rights_draft {
    struct rights rights;
    bool is_literal;     // each text is a name as it stands
    struct buffer names; // those that had escapes; it never moves
};

void rights_draft_deinit(struct rights_draft *draft);

// Adds an entry to one of the draft's lists. The text must outlive the draft, and rights_check
// still has to judge it. ERR_LIMIT or ERR_MEMORY, with a reason.
int rights_draft_add(struct rights_draft *draft, struct rights_list *list, struct bytes text,
                     struct reason *reason) MUST_CHECK;

enum { RIGHTS_TEXT_BYTES_MAX = 2 * NAMESPACE_BYTES_MAX };

// Writes the text that rights_draft_add turns into this checked entry, and returns it. `out` needs
// room for twice the entry's length.
struct bytes rights_entry_text(const struct filter_entry *entry, uint8_t *out);

enum { RIGHTS_SUMMARY_SIZE = 1024 };

// Lists the rights that `except` does not cover, as in "monitor, consume /orders/**". `except` may
// be NULL. A list that does not fit ends as in "and 3 more". Both rights must be checked.
void rights_summarize(const struct rights *rights, const struct rights *except,
                      char out[RIGHTS_SUMMARY_SIZE]);
