#include "storage/removal/gone_view.h"

#include <assert.h>

#include "storage/removal/gone.h"
#include "storage/store.h"

int gone_view_begin(struct gone_view *view, struct store_port *port, bool is_fresh)
{
    view->skips_transient = true;
    view->began_serial = store_port_gone_serial(port);
    if (view->began_serial == 0) {
        return 0;
    }
    if (is_fresh) {
        return store_port_account_all(port, &view->accounted, &view->told_serial);
    }
    view->told_serial = store_port_accounted_serial(port, &view->accounted);
    return 0;
}

void gone_view_deinit(struct gone_view *view)
{
    accounted_deinit(&view->accounted);
    position_deinit(&view->finished);
}

int gone_view_resume(struct gone_view *view, const struct gone_view *reader)
{
    view->told_serial = reader->told_serial;
    view->began_serial = reader->began_serial;
    view->generation = reader->generation;
    view->skips_transient = reader->skips_transient;
    position_clear(&view->finished);
    if (position_merge(&view->finished, &reader->finished)) {
        return ERR_MEMORY;
    }
    return accounted_copy(&view->accounted, &reader->accounted);
}

void gone_view_pin(struct gone_view *view, uint64_t serial)
{
    assert(!gone_view_reports(view));
    if (serial != 0) {
        view->mode = VIEW_PINNED;
        view->hides_by = serial;
    }
}
