// A trial restore claims the file as well as a real one. So the message has the former cluster and
// cursor, with which the user can set the file back.

#include "client-cli/consume/restored_cursor.h"

#include "client-cli/common/ancestry.h"
#include "proto/model/reading/resume_cursor.h"

static int move_file(const struct cli *cli, const struct ancestry *ancestry,
                     struct cursor_file *file, const char *cursor, bool accepts_loss,
                     struct buffer *cut)
{
    bool was_covered;
    int err =
        resume_cursor_cut(bytes_of_text(cursor), bytes_of_text(ancestry->seals), cut, &was_covered);
    if (err != 0) {
        cli_say("%s", err_text(err));
        return STATUS_FAILURE;
    }
    if (was_covered) {
        cli_remark(cli, "%s: this cluster was restored from a backup of %s; going on after %s",
                   file->path, file->cluster, cursor);
    } else {
        cli_say("%s (%s in %s): " RESUME_CURSOR_UNCOVERED "; %s after %s", file->path, cursor,
                file->cluster, accepts_loss ? "going on" : "--on-restore continue goes on",
                (const char *)cut->data);
    }
    if (!was_covered && !accepts_loss) {
        return STATUS_FAILURE;
    }
    struct reason reason;
    if (cursor_file_move(file, ancestry->cluster, buffer_bytes(cut), &reason) != 0) {
        cli_say("%s", reason.text);
        return STATUS_FAILURE;
    }
    return 0;
}

static int carry(const struct cli *cli, const struct ancestry *ancestry, struct cursor_file *file,
                 struct buffer *cursor, bool accepts_loss)
{
    switch (ancestry->kind) {
    case ANCESTRY_SAME:
    case ANCESTRY_FOREIGN:
        return 0;
    case ANCESTRY_NOT_YET:
        cli_say("the node has not joined its cluster or caught up yet, so it cannot check the "
                "cursor in %s: try again, or use another node",
                file->path);
        return STATUS_CANNOT_CONNECT;
    case ANCESTRY_UNTOLD:
        cli_say("%s: " RESUME_CURSOR_NO_SEALS, file->path);
        return STATUS_FAILURE;
    case ANCESTRY_ANCESTOR:
        break;
    }
    struct buffer cut = {0};
    int status = move_file(cli, ancestry, file, (const char *)cursor->data, accepts_loss, &cut);
    if (status != 0) {
        buffer_deinit(&cut);
        return status;
    }
    buffer_deinit(cursor);
    *cursor = cut;
    return 0;
}

int restored_cursor_carry(const struct cli *cli, struct cursor_file *file, struct buffer *cursor,
                          bool accepts_loss)
{
    struct ancestry ancestry;
    int status = ancestry_ask(cli, file->cluster, &ancestry);
    if (status == 0) {
        status = carry(cli, &ancestry, file, cursor, accepts_loss);
    }
    ancestry_deinit(&ancestry);
    return status;
}
