// A row that weir refuses holds back all later rows. So a new table has checks that refuse such a
// row in the application's transaction. An existing table is left as it is: its application may
// depend on inserting any row.
#include "client-cli/connect/database/outbox_table.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "proto/base/limits.h"

enum { SQL_SIZE = 8192 };

static_assert(ATTRIBUTES_MAX == 64 && ATTRIBUTES_BYTES_MAX == 65536,
              "the checks below follow these");

// The connector adds the attribute outbox-id. Each item of a list is an attribute, and repeats the
// name. A name has at most 255 bytes, and a character that is not ASCII may have four.
#define ATTRIBUTE_CHECKS                                                                           \
    " CONSTRAINT attributes_are_an_object CHECK (jsonb_typeof(attributes) IN ('object', 'null'))," \
    " CONSTRAINT attribute_names_are_not_empty_or_reserved CHECK (NOT attributes @@?"              \
    "  '$.keyvalue().key ? (@@ == \"\" || @@ == \"p\" || @@ starts with \"$\")'),"                 \
    " CONSTRAINT attribute_names_are_not_too_long CHECK (NOT attributes @@?"                       \
    "  '$.keyvalue().key ? (@@ like_regex \"^.{64}\" flag \"s\""                                   \
    "   && (@@ like_regex \"[^ -~]\" flag \"s\" || @@ like_regex \"^.{255}.\"))'),"                \
    " CONSTRAINT attributes_and_type_are_at_most_63 CHECK (jsonb_array_length("                    \
    "  jsonb_path_query_array(attributes, '$.*[*].type() ? (@@ != \"null\")'))"                    \
    "  <= CASE WHEN type <> '' THEN 62 ELSE 63 END),"                                              \
    " CONSTRAINT attributes_and_type_are_not_too_large CHECK ("                                    \
    "  octet_length(concat(type, attributes)) <= CASE"                                             \
    "  WHEN attributes @@? '$.*.type() ? (@@ == \"array\")' THEN 48000 ELSE 65000 END)"

// After the prefix of --into, these namespaces are valid.
#define WHOLE_NAMESPACE_CHECK                                                                      \
    " CONSTRAINT namespace_is_not_empty_or_reserved CHECK (namespace !~ '^($|/[$]|/[.]links/)'),"

// IF NOT EXISTS would need the right to create tables at every start.
#define CREATE_FORMAT                                                                              \
    "DO $do$ BEGIN"                                                                                \
    " PERFORM pg_advisory_xact_lock(hashtext('weir_outboxes'));"                                   \
    " IF to_regclass('weir_outboxes') IS NULL THEN"                                                \
    "  CREATE TABLE weir_outboxes (outbox text PRIMARY KEY, name text NOT NULL,"                   \
    "   cluster text NOT NULL, batch bigint NOT NULL, token bigint NOT NULL,"                      \
    "   pruned_batch bigint NOT NULL);"                                                            \
    " END IF;"                                                                                     \
    " IF to_regclass('#') IS NULL THEN"                                                            \
    "  CREATE TABLE # (id uuid PRIMARY KEY DEFAULT gen_random_uuid(),"                             \
    "   sequence bigint GENERATED ALWAYS AS IDENTITY, namespace text NOT NULL, type text,"         \
    "   data text NOT NULL, attributes jsonb, sent_batch bigint, sent_at timestamptz,%s"           \
    "   CONSTRAINT namespace_is_not_too_long CHECK (octet_length(namespace) <= %zu),"              \
    "   CONSTRAINT namespace_has_no_control_character CHECK (namespace !~ CASE"                    \
    "    WHEN getdatabaseencoding() = 'UTF8' THEN '[\\x01-\\x1f\\x7f-\\x9f]'"                      \
    "    ELSE '[\\x01-\\x1f\\x7f]' END),"                                                          \
    "   CONSTRAINT data_is_not_too_large CHECK (octet_length(data) <= %" PRIu64 "),%s);"           \
    "  CREATE INDEX ON # (sequence) WHERE sent_batch IS NULL;"                                     \
    "  CREATE INDEX ON # (sent_at) WHERE sent_at IS NOT NULL;"                                     \
    " END IF;"                                                                                     \
    " IF row_security_active('#') THEN"                                                            \
    "  RAISE 'row-level security may hide rows of @: give the role %% BYPASSRLS', current_user;"   \
    " END IF;"                                                                                     \
    " PERFORM id::uuid, sequence, namespace, type, data, attributes, sent_batch, sent_at"          \
    "  FROM # LIMIT 0;"                                                                            \
    " EXCEPTION WHEN undefined_column OR cannot_coerce THEN"                                       \
    "  RAISE 'the table @ is not an outbox of weir: %%. Name a new table with --table', SQLERRM;"  \
    " END $do$"

#define OLD_TRIGGER                                                                                \
    " FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid"                                        \
    " WHERE tgrelid = to_regclass('#') AND tgname = 'weir_notify' AND proname = 'weir_notify_@'"
#define NOTIFYING_BODY "'BEGIN NOTIFY #; RETURN NULL; END'"
#define EMPTY_BODY "'BEGIN RETURN NULL; END'"

// Emptying the function needs no lock on the table. Dropping the trigger does, and the application
// waits while that lock is awaited. If it is not free soon, the next start tries again. A connector
// of version 1.1.0 also polls, so it needs no trigger either.
static const char DROP_TRIGGER[] =
    "DO $do$ DECLARE notifier regprocedure; body text; BEGIN"
    " PERFORM pg_advisory_xact_lock(hashtext('weir_outboxes'));"
    " SELECT tgfoid, prosrc INTO notifier, body" OLD_TRIGGER "  AND prosrc IN (" NOTIFYING_BODY
    ", " EMPTY_BODY ");"
    " IF NOT FOUND THEN RETURN; END IF;"
    " SET LOCAL lock_timeout = 50;"
    " IF body <> " EMPTY_BODY " THEN BEGIN"
    "  EXECUTE format('CREATE OR REPLACE FUNCTION %s RETURNS trigger LANGUAGE plpgsql AS %L',"
    "   notifier, " EMPTY_BODY ");"
    " EXCEPTION WHEN OTHERS THEN END; END IF;"
    " IF (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = to_regclass('#'))"
    " THEN BEGIN"
    "  DROP TRIGGER weir_notify ON #;"
    "  BEGIN EXECUTE format('DROP FUNCTION %s', notifier); EXCEPTION WHEN OTHERS THEN END;"
    " EXCEPTION WHEN OTHERS THEN END; END IF;"
    " END $do$";

static const char FIND_TRIGGER[] =
    "SELECT 1" OLD_TRIGGER " AND prosrc = " NOTIFYING_BODY " AND tgenabled <> 'D'";

enum run_outcome outbox_table_query(struct connect_run *run, struct database *database,
                                    const char *statement, struct database_row parameters,
                                    database_row_found *found, void *context)
{
    const char *table = run->options->table;
    char sql[SQL_SIZE];
    size_t used = 0;
    for (const char *at = statement; *at; at++) {
        assert(used + strlen(table) + sizeof "\"\"" <= sizeof sql);
        if (at[0] == '@' && at[1] == '@') {
            sql[used++] = *at++;
        } else if (*at == '#' || *at == '@') {
            used += (size_t)snprintf(sql + used, sizeof sql - used, *at == '#' ? "\"%s\"" : "%s",
                                     table);
        } else {
            sql[used++] = *at;
        }
    }
    sql[used] = '\0';
    enum run_outcome outcome = database->query(database, sql, parameters, found, context);
    return outcome == RUN_MISFIT ? RUN_STOP : outcome;
}

enum run_outcome outbox_table_create(struct connect_run *run, struct database *database)
{
    size_t prefix = run->options->into[0] ? strlen(run->options->into) + strlen("/") : 0;
    uint64_t data_bytes_max = OUTBOX_ROW_BYTES_MAX - ATTRIBUTES_BYTES_MAX - NAMESPACE_BYTES_MAX;
    char sql[SQL_SIZE];
    int length =
        snprintf(sql, sizeof sql, CREATE_FORMAT, prefix > 0 ? "" : WHOLE_NAMESPACE_CHECK,
                 NAMESPACE_BYTES_MAX - MIN(prefix, (size_t)NAMESPACE_BYTES_MAX),
                 MIN(data_bytes_max, weir_data_bytes_max(run->node.weir)), ATTRIBUTE_CHECKS);
    assert((size_t)length < sizeof sql);
    return outbox_table_query(run, database, sql, (struct database_row){0}, NULL, NULL);
}

static enum run_outcome advise_dropping(void *context, struct database_row row)
{
    struct connect_run *run = context;
    (void)row;
    run_say(run,
            "the trigger weir_notify is no longer needed, and makes the application commit one "
            "transaction at a time. The connector could not remove it. As the table's owner, run: "
            "DROP FUNCTION weir_notify_%s() CASCADE",
            run->options->table);
    return RUN_OK;
}

enum run_outcome outbox_table_drop_trigger(struct connect_run *run, struct database *database)
{
    const struct database_row none = {0};
    enum run_outcome outcome = outbox_table_query(run, database, DROP_TRIGGER, none, NULL, NULL);
    return outcome != RUN_OK
               ? outcome
               : outbox_table_query(run, database, FIND_TRIGGER, none, advise_dropping, run);
}
