#include "storage/removal/gone_report.h"

#include "proto/base/link_folder.h"
#include "proto/model/removal/gone_notice.h"
#include "proto/model/removal/removal.h"

void report_clear(struct gone_report *report)
{
    buffer_clear(&report->names);
    version_vector_clear(&report->up_to);
    version_vector_clear(&report->certain);
    version_vector_clear(&report->sources);
    version_vector_clear(&report->awaited);
    report->flags = 0;
    report->has_doubts = false;
    report->covers_filter = false;
}

// The report is certain if any of its losses is, and then has the names of such a loss.
//
// Links trim their positions all the time, and some readers ignore that. So losses within
// LINK_FOLDER count as those of one pattern, and other names are preferred to it. Likewise
// some readers pass erasures, so the name of another loss is preferred to an erased one.
static int report_add_names(struct gone_report *report, const struct loss *loss)
{
    bool is_first = report->names.length == 0;
    bool was_maybe = is_first || (report->flags & GONE_MAYBE);
    bool is_maybe = loss->flags & GONE_MAYBE;
    bool are_other = !is_first && !bytes_equal(buffer_bytes(&report->names), loss->names);
    bool had_positions = link_folder_has(report->names.data, report->names.length);
    bool has_positions = link_folder_has(loss->names.data, loss->names.length);
    bool widens = are_other && had_positions && has_positions;
    bool had_others = !is_first && (!had_positions || (report->flags & GONE_SEVERAL));
    bool was_erased = report->flags & GONE_ERASED;
    bool is_erased =
        has_positions ? was_erased : (loss->flags & GONE_ERASED) && (was_erased || !had_others);
    report->flags |=
        loss->flags | (are_other ? GONE_PARTLY : 0) | (are_other && !widens ? GONE_SEVERAL : 0);
    if (!is_erased) {
        report->flags &= ~(uint32_t)GONE_ERASED;
    }
    if (!was_maybe || !is_maybe) {
        report->flags &= ~(uint32_t)GONE_MAYBE;
    }
    bool is_graver = !has_positions && (had_positions || (was_erased && !is_erased));
    bool is_better = was_maybe == is_maybe ? is_graver : was_maybe;
    if (!is_first && !widens && !is_better) {
        return 0;
    }
    buffer_clear(&report->names);
    return buffer_append(&report->names, widens ? bytes_of_text(LINK_FOLDER "/**") : loss->names);
}

int report_add(struct gone_report *report, const struct loss *loss)
{
    const struct removal view = {.position = *loss->position};
    struct event_id removal = loss->removal;
    if (report_add_names(report, loss) || removal_raise_bound(&view, &report->up_to)) {
        return ERR_MEMORY;
    }
    if (event_id_is_none(removal)) {
        return 0;
    }
    if (!(loss->flags & GONE_MAYBE) && removal_raise_bound(&view, &report->certain)) {
        return ERR_MEMORY;
    }
    return version_vector_raise(&report->sources, removal.actor, removal.counter);
}
