// Hands the results of produces to the program: from the front of the ring, in the order of the
// calls, or by ticket. A batch is freed once all its results are taken.

#include <stdlib.h>

#include "client/conditions.h"
#include "client/produces_state.h"

static void fill(const struct outgoing *outgoing, const struct ticket *entry, uint64_t ticket,
                 struct weir_produced *produced)
{
    *produced = (struct weir_produced){
        .ticket = ticket,
        .err = outgoing->err,
        .count = entry->count,
        .context = entry->context,
    };
    if (outgoing->conditional) {
        conditions_fill(&outgoing->conditional->conditions, &outgoing->conditional->verdict,
                        produced);
        parts_fill(&outgoing->conditional->parts, produced);
    }
    if (outgoing->err != 0) {
        produced->text = outgoing->reason.text[0] ? outgoing->reason.text : err_text(outgoing->err);
        produced->detail = outgoing->err == ERR_DENIED ? outgoing->denial : WEIR_DETAIL_NONE;
        return;
    }
    produced->first.counter = outgoing->first.counter + entry->offset;
    produced->first.actor = outgoing->first.actor;
    produced->nodes_durable = outgoing->nodes_durable;
    produced->is_not_after_parent = outgoing->remarks & REMARK_NOT_AFTER_PARENT;
    produced->is_replicas_late = outgoing->remarks & REMARK_REPLICAS_LATE;
    produced->has_one_copy = outgoing->remarks & REMARK_ONE_COPY;
    produced->may_be_doubled = outgoing->may_be_doubled;
    produced->is_repeat |= (outgoing->remarks & REMARK_REPEATED) != 0;
    if (outgoing->settings.local_key.length > 0) {
        produced->stored_count = outgoing->stored_count;
    }
    produced->is_mixed = outgoing->remarks & REMARK_MIXED;
}

bool produces_take(struct produces *produces, struct weir_produced *produced_out,
                   weir_on_produced **on_produced_out)
{
    for (;;) {
        struct outgoing *outgoing = outgoing_of(list_first(&produces->batches));
        if (!outgoing || outgoing->state != OUTGOING_ANSWERED) {
            return false;
        }
        if (produces->ticket_front == outgoing->ticket_end) {
            outgoing_free(produces, outgoing);
            continue;
        }
        uint64_t ticket = produces->ticket_front++;
        const struct ticket *entry = ticket_at(produces, ticket);
        if (entry->is_taken) {
            continue;
        }
        produces->pending_events -= pending_of(entry);
        fill(outgoing, entry, ticket, produced_out);
        if (produced_out->parts || produced_out->repeated_parts) { // as with the text
            free(produces->told_parts);
            produces->told_parts = parts_steal_results(&outgoing->conditional->parts);
        }
        if (produced_out->text) { // produces_take_ticket may free the batch
            reason_set(&produces->told, 0, "%s", produced_out->text);
            produced_out->text = produces->told.text;
        }
        *on_produced_out = entry->on_produced;
        return true;
    }
}

// A program that waits for each result never calls produces_take.
static void free_taken(struct produces *produces)
{
    struct outgoing *outgoing = outgoing_of(list_first(&produces->batches));
    while (outgoing && outgoing->state == OUTGOING_ANSWERED) {
        if (produces->ticket_front == outgoing->ticket_end) {
            outgoing_free(produces, outgoing);
            outgoing = outgoing_of(list_first(&produces->batches));
        } else if (ticket_at(produces, produces->ticket_front)->is_taken) {
            produces->ticket_front++;
        } else {
            return;
        }
    }
}

int produces_take_ticket(struct produces *produces, uint64_t ticket,
                         struct weir_produced *produced_out)
{
    free_taken(produces);
    if (ticket < produces->ticket_front || ticket >= produces->ticket_end) {
        return WEIR_NOTHING;
    }
    struct ticket *entry = ticket_at(produces, ticket);
    if (entry->is_taken) {
        return WEIR_NOTHING;
    }
    LIST_FOR_EACH(&produces->batches, node)
    {
        struct outgoing *outgoing = outgoing_of(node);
        if (ticket < outgoing->ticket_end) {
            if (outgoing->state != OUTGOING_ANSWERED) {
                return WEIR_LATE;
            }
            entry->is_taken = true;
            produces->pending_events -= pending_of(entry);
            fill(outgoing, entry, ticket, produced_out);
            return 0;
        }
    }
    return WEIR_NOTHING;
}
