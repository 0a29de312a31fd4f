// A valid signature or manifest never contains NUL, so that byte separates the parts of a record.

#include "client-cli/run/signed_program.h"
#include "client-cli/common/views.h"

#include <assert.h>

static bool append_text(struct buffer *record, struct bytes text)
{
    return buffer_append(record, text) == 0 && buffer_append(record, bytes_of("", 1)) == 0;
}

int signed_program_init(struct signed_program *program, struct signed_parts parts,
                        const struct manifest_policy *policy, struct reason *reason)
{
    *program = (struct signed_program){0};
    int err = manifest_verify(parts, policy, &program->manifest, &program->version, reason);
    if (err != 0) {
        signed_program_deinit(program);
        return err;
    }
    struct buffer *record = &program->record;
    if (!append_text(record, parts.signature) || !append_text(record, parts.manifest) ||
        buffer_append(record, parts.file) != 0) {
        signed_program_deinit(program);
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    program->file_offset = record->length - parts.file.length;
    return 0;
}

void signed_program_deinit(struct signed_program *program)
{
    buffer_deinit(&program->record);
    *program = (struct signed_program){0};
}

struct bytes signed_program_file(const struct signed_program *program)
{
    assert(program->version.number > 0);
    return bytes_of(program->record.data + program->file_offset,
                    program->record.length - program->file_offset);
}

struct signed_parts signed_parts_of_record(struct bytes record)
{
    struct signed_parts parts = {
        .signature = bytes_of_text(""), .manifest = bytes_of_text(""), .file = record};
    (void)bytes_take_until(&parts.file, '\0', &parts.signature);
    (void)bytes_take_until(&parts.file, '\0', &parts.manifest);
    return parts;
}
