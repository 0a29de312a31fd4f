// A node that is ahead of the backup proves by its hashes that it continues the backup. A node that
// is behind has nothing to fetch, so only this check notices that it is not the backup's source.

#include "client-cli/backup/backup_position.h"

bool backup_position_exceeds(const struct backup_list *list, const struct backup_source *source)
{
    for (uint32_t i = 0; i < list->held_count; i++) {
        if (version_vector_get(&source->cursor, list->held[i].actor) < list->held[i].last) {
            return true;
        }
    }
    return false;
}

int backup_position_format(const struct backup_list *list, struct buffer *out)
{
    struct version_vector position = {0};
    int err = 0;
    for (uint32_t i = 0; !err && i < list->held_count; i++) {
        err = version_vector_set(&position, list->held[i].actor, list->held[i].last);
    }
    bool is_done = !err && version_vector_format(&position, out) == 0 &&
                   buffer_append(out, bytes_of("", 1)) == 0;
    version_vector_deinit(&position);
    return is_done ? 0 : ERR_MEMORY;
}

int backup_position_check(const struct backup_list *list, const struct backup_source *source,
                          const struct cli *cli, struct weir *weir,
                          struct position_finding *finding_out)
{
    if (!backup_position_exceeds(list, source)) {
        *finding_out = (struct position_finding){.verdict = POSITION_REACHED};
        return 0;
    }
    struct buffer cursor = {0};
    struct reason reason = {0};
    int outcome = backup_position_format(list, &cursor);
    if (outcome == 0) {
        outcome = position_check(weir, (const char *)cursor.data, finding_out, &reason);
    }
    buffer_deinit(&cursor);
    return cli_end_wait(cli, outcome, reason.text);
}

int backup_position_status(const struct position_finding *finding)
{
    if (finding->verdict == POSITION_REACHED) {
        return STATUS_OK;
    }
    cli_say("the backup may lack newer events of actor %u: %s. Use the node of that actor, or "
            "retire the actor if its node is lost",
            finding->actor, finding->cause.text);
    return STATUS_NOT_CURRENT;
}

int backup_stop_mark(struct bucket *bucket, struct reason *reason)
{
    const struct bytes text = bytes_of_text("This backup was ahead of a node of its cluster.\n");
    int outcome = bucket_put(bucket, BACKUP_STOP_KEY, text, reason);
    return outcome == BUCKET_EXISTS ? 0 : outcome;
}

int backup_stop_find(struct bucket *bucket, struct reason *reason)
{
    struct buffer start = {0};
    int outcome = bucket_get_start(bucket, BACKUP_STOP_KEY, 1, &start, reason);
    buffer_deinit(&start);
    return outcome;
}

void backup_stop_clear(struct bucket *bucket)
{
    struct reason reason = {0};
    int outcome = backup_stop_find(bucket, &reason);
    if (outcome < 0 || (outcome == 0 && bucket_delete(bucket, BACKUP_STOP_KEY, &reason) != 0)) {
        cli_say("the record of the stop stays, so a restored node will need --reset too: %s",
                reason.text);
    }
}
