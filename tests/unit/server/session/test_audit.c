// No kind of request is left out of the audit log by mistake, and no value can break a line.

#include "proto/model/access/access_event.h"
#include "proto/model/requests/request_type.h"
#include "server/session/access/audit.h"
#include "server/session/access/audit_acts.h"
#include "tests/unit/check_main.h"

// A new kind, or a new sub-kind, fails the test until it is an act or is listed here.
#define BIT(which) (1u << (which))
static const struct {
    size_t which_offset; // 0: the kind has no sub-kinds that are acts
    unsigned which_count;
    unsigned not_acts; // a bit for each sub-kind; bit 0 without sub-kinds
} KINDS[REQUEST_KIND_MAX + 1] = {
#define NOT_AN_ACT                                                                                 \
    {                                                                                              \
        .not_acts = BIT(0)                                                                         \
    }
#define SUB_KINDS(member, last, bits)                                                              \
    {                                                                                              \
        offsetof(struct request, member.which), (last) + 1, bits                                   \
    }
    [REQUEST_HELLO] = NOT_AN_ACT,
    [REQUEST_PING] = NOT_AN_ACT,
    [REQUEST_PRODUCE] = NOT_AN_ACT,
    [REQUEST_SUBSCRIBE] = NOT_AN_ACT,
    [REQUEST_CREDIT] = NOT_AN_ACT,
    [REQUEST_STOP] = NOT_AN_ACT,
    [REQUEST_GET] = NOT_AN_ACT,
    [REQUEST_LAST] = NOT_AN_ACT,
    [REQUEST_NEIGHBOR] = NOT_AN_ACT,
    [REQUEST_NAMESPACES] = NOT_AN_ACT,
    [REQUEST_STATUS] = NOT_AN_ACT,
    [REQUEST_ATTACH] = NOT_AN_ACT,
    [REQUEST_ACK] = NOT_AN_ACT,
    [REQUEST_NACK] = NOT_AN_ACT,
    [REQUEST_EXTEND] = NOT_AN_ACT,
    [REQUEST_NUMBERED] = NOT_AN_ACT,
    [REQUEST_BARRIER] = NOT_AN_ACT,
    [REQUEST_VERSION] = NOT_AN_ACT,
    [REQUEST_PAGE] = NOT_AN_ACT,
    [REQUEST_TAKE] = NOT_AN_ACT,
    [REQUEST_SETTLE] = NOT_AN_ACT,
    [REQUEST_TIMERS] = NOT_AN_ACT,
    [REQUEST_CLUSTER] =
        SUB_KINDS(cluster, CLUSTER_UPGRADE, BIT(CLUSTER_STATUS) | BIT(CLUSTER_VERIFY)),
    [REQUEST_ACCESS] = SUB_KINDS(access, ACCESS_LOGINS,
                                 BIT(ACCESS_LIST) | BIT(ACCESS_SOCKET) | BIT(ACCESS_CLIENTS) |
                                     BIT(ACCESS_SESSIONS) | BIT(ACCESS_LOGINS)),
    [REQUEST_RETENTION] = SUB_KINDS(retention, RETENTION_DELETE, BIT(RETENTION_LIST)),
    [REQUEST_PARKED] = SUB_KINDS(parked, PARKED_DISCARD, 0),
    [REQUEST_PENDING] = SUB_KINDS(pending, PENDING_DELETE_HOLDER, BIT(PENDING_DELETE_HOLDER) - 1),
    [REQUEST_SUBSCRIPTIONS] =
        SUB_KINDS(subscriptions, SUBSCRIPTIONS_TUNE,
                  BIT(SUBSCRIPTIONS_LIST) | BIT(SUBSCRIPTIONS_SHOW) | BIT(SUBSCRIPTIONS_FOLLOWER) |
                      BIT(SUBSCRIPTIONS_REPORT)),
};

static const char *format(const struct audit_line *line)
{
    static char text[AUDIT_LINE_BYTES_MAX + 1];
    audit_line_format(line, text);
    return text;
}

START_TEST(each_request_is_an_act_or_is_listed)
{
    for (unsigned kind = 1; kind <= REQUEST_KIND_MAX; kind++) {
        if (!REQUEST_TYPES[kind].name) {
            continue;
        }
        unsigned count = KINDS[kind].which_offset != 0 ? KINDS[kind].which_count : 1;
        for (unsigned which = 0; which < count; which++) {
            struct request request;
            memset(&request, 0, sizeof request);
            request.kind = kind;
            if (KINDS[kind].which_offset != 0) {
                memcpy((char *)&request + KINDS[kind].which_offset, &which, sizeof which);
            }
            const char *act = audit_act_of(&request);
            ck_assert_msg((act == NULL) == ((KINDS[kind].not_acts & BIT(which)) != 0), "%s, %u",
                          REQUEST_TYPES[kind].name, which);
            if (act) {
                struct audit_line line;
                audit_act_describe(&request, &line);
                ck_assert_ptr_nonnull(strstr(format(&line), act));
            }
        }
    }
}
END_TEST

START_TEST(dry_runs_are_not_acts)
{
    const struct request requests[] = {
        {.kind = REQUEST_REMOVE, .remove.is_dry_run = true},
        {.kind = REQUEST_RETENTION, .retention = {.which = RETENTION_SET, .is_dry_run = true}},
        {.kind = REQUEST_SUBSCRIPTIONS,
         .subscriptions = {.which = SUBSCRIPTIONS_RESET, .mode = CHANGE_DRY_RUN}},
    };
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        ck_assert_ptr_null(audit_act_of(&requests[i]));
    }
}
END_TEST

static void expect_login_act(enum access_request_kind which, struct login_terms terms,
                             const char *wanted)
{
    struct buffer grant = {0};
    struct audit_line line;
    ck_assert_int_eq(access_grant_encode(&(struct access_grant){.has_terms = true}, &grant), 0);
    ck_assert_int_eq(login_terms_encode(&terms, &grant), 0);
    const struct request request = {.kind = REQUEST_ACCESS,
                                    .access = {which, bytes_of_text("n"), buffer_bytes(&grant), 0}};
    audit_act_describe(&request, &line);
    ck_assert_str_eq(format(&line), wanted);
    buffer_deinit(&grant);
}

START_TEST(acts_of_logins_name_their_terms_but_no_file)
{
    const struct bytes file = bytes_of_text("file");
    const struct login_terms all = {.issuer = bytes_of_text("i"),
                                    .audience = bytes_of_text("a"),
                                    .issuer_ca = file,
                                    .keys = file,
                                    .authority = file};
    const struct login_terms rule = {.source = bytes_of_text("s"),
                                     .claims = {bytes_of_text("a=1"), bytes_of_text("b=2")},
                                     .claims_count = 2};
    const struct login_terms block = {.subject = bytes_of_text("s7")};
    expect_login_act(ACCESS_TRUST, all,
                     "access-trust name=\"n\" issuer=\"i\" audience=\"a\" issuer_ca=given "
                     "keys=given authority=given");
    expect_login_act(ACCESS_ADD, rule,
                     "access-add name=\"n\" from=\"s\" claims=\"a=1, b=2\" expires=\"never\"");
    expect_login_act(ACCESS_BLOCK, block,
                     "access-block from=\"n\" subject=\"s7\" expires=\"never\"");
    expect_login_act(ACCESS_UNBLOCK, block, "access-unblock from=\"n\" subject=\"s7\"");
}
END_TEST

static void expect_shown(const char *value, const char *wanted)
{
    struct audit_line line;
    audit_line_init(&line, "act");
    audit_line_add(&line, "key", bytes_of_text(value));
    ck_assert_str_eq(format(&line) + strlen("act key="), wanted);
}

#define SECRET "0123456789abcdefghijABCDEFGHIJ-_-_-_-_-_xyz"

START_TEST(values_are_escaped_and_tokens_hidden)
{
    expect_shown("", "\"\"");
    expect_shown("a\" token=\"b\\", "\"a\\\" token=\\\"b\\\\\"");
    expect_shown("\n\xff\xc3\xa4\xe2\x80\xa8", "\"\\x0a\\xff\xc3\xa4\\xe2\\x80\\xa8\"");
    expect_shown("no weir_" SECRET ".", "\"no weir_[hidden].\"");
    expect_shown("/weir_d." SECRET SECRET "/", "\"/weir_[hidden]/\"");
    expect_shown("weir_orders", "\"weir_orders\"");
}
END_TEST

START_TEST(a_token_at_the_end_of_a_shortened_value_is_hidden)
{
    const char *token = "weir_" SECRET;
    char filler[AUDIT_VALUE_BYTES_MAX];
    memset(filler, '/', sizeof filler);
    for (size_t kept = 1; kept <= strlen(token); kept++) {
        struct audit_line line;
        audit_line_init(&line, "act");
        audit_line_add(&line, "path", bytes_of(filler, sizeof filler - kept));
        audit_line_extend(&line, bytes_of_text(token));
        ck_assert_ptr_null(strstr(format(&line), "weir_0"));
    }
}
END_TEST

START_TEST(the_longest_values_leave_room_for_all_fields)
{
    uint8_t value[4 * AUDIT_VALUE_BYTES_MAX];
    struct audit_line line;
    memset(value, '\n', sizeof value);
    audit_line_init(&line, "act");
    for (unsigned i = 1; i < AUDIT_FIELDS_MAX; i++) {
        audit_line_add(&line, "keep_after_done_ms", bytes_of(value, sizeof value));
    }
    audit_line_add(&line, "token", bytes_of_text("shop"));
    const char *text = format(&line);
    const char *end = "\\x0a\\...\" token=\"shop\"";
    ck_assert_str_eq(text + strlen(text) - strlen(end), end);

    memset(value, 'n', sizeof value);
    audit_line_init(&line, "act");
    audit_line_add(&line, "key", bytes_of(value, NAMESPACE_BYTES_MAX));
    ck_assert_uint_eq(strlen(format(&line)), strlen("act key=\"\"") + NAMESPACE_BYTES_MAX);
}
END_TEST

static bool is_logged(struct audit_backups *backups, const char *run, int64_t minute)
{
    struct instant now = instant_add((struct instant){0}, duration_ms(minute * 60000));
    return audit_backups_take_line(backups, hash128(bytes_of_text(run)), now);
}

START_TEST(a_run_is_forgotten_after_an_hour_without_a_connection)
{
    struct audit_backups backups = {0};
    ck_assert(is_logged(&backups, "fixed", 0));
    ck_assert(!is_logged(&backups, "fixed", 59));
    ck_assert(!is_logged(&backups, "fixed", 118));
    ck_assert(is_logged(&backups, "other", 170));
    ck_assert(is_logged(&backups, "fixed", 178));
    ck_assert(!is_logged(&backups, "fixed", 179));
    ck_assert(!is_logged(&backups, "other", 179));
}
END_TEST

START_TEST(a_run_that_goes_on_has_a_line_each_day)
{
    struct audit_backups backups = {0};
    for (int64_t minute = 0; minute <= 3 * 24 * 60; minute += 30) {
        ck_assert_int_eq(is_logged(&backups, "fixed", minute), minute % (24 * 60) == 0);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("audit");
    suite_add(suite, each_request_is_an_act_or_is_listed);
    suite_add(suite, dry_runs_are_not_acts);
    suite_add(suite, acts_of_logins_name_their_terms_but_no_file);
    suite_add(suite, values_are_escaped_and_tokens_hidden);
    suite_add(suite, a_token_at_the_end_of_a_shortened_value_is_hidden);
    suite_add(suite, the_longest_values_leave_room_for_all_fields);
    suite_add(suite, a_run_is_forgotten_after_an_hour_without_a_connection);
    suite_add(suite, a_run_that_goes_on_has_a_line_each_day);
    return check_main(suite);
}
