// A verified version of a program, in a form that can be saved and verified again.
#pragma once

#include "client-cli/run/manifest.h"

// Zero-initialised is empty, and below every version.
struct signed_program {
    struct program_version version;
    struct manifest manifest;
    struct buffer record; // signature, NUL, manifest, NUL, file
    size_t file_offset;
};

// Verifies and copies the parts. ERR_DENIED or ERR_MEMORY with a reason; the program is then empty.
int signed_program_init(struct signed_program *program, struct signed_parts parts,
                        const struct manifest_policy *policy, struct reason *reason) MUST_CHECK;

// Leaves the program empty.
void signed_program_deinit(struct signed_program *program);

// Returns a view of the executable file.
struct bytes signed_program_file(const struct signed_program *program);

// Returns views of a record's parts. Those of a damaged record fail the verification.
struct signed_parts signed_parts_of_record(struct bytes record);
