// The form of a JWT, and the matching of its claims. test_key_set.c has the signatures.

#include "proto/login/jwt.h"

#include "proto/base/base64.h"
#include "proto/model/requests/request.h"
#include "tests/unit/check_main.h"
#include "tests/unit/sample_bytes.h"

// JSON is written with ' for ".
#define HEADER "{'alg':'RS256'}"
#define CLAIMS_WITH(more) "{'iss':'i','sub':'s','exp':1" more "}"

enum { TEXT_ROOM = 2 * JWT_TEXT_LENGTH_MAX };

static char *put_part(char *to, const char *json)
{
    static uint8_t plain[TEXT_ROOM / 2];
    size_t length = strlen(json);
    ck_assert_uint_le(length, sizeof plain);
    for (size_t i = 0; i < length; i++) {
        plain[i] = json[i] == '\'' ? '"' : (uint8_t)json[i];
    }
    to = (char *)base64_put(BASE64_URL, bytes_of(plain, length), (uint8_t *)to);
    *to = '.';
    return to + 1;
}

// The text is valid until the next call.
static char *text_of(const char *header, const char *claims, const char *signature)
{
    static char text[TEXT_ROOM];
    char *end = put_part(text, header ? header : HEADER);
    end = put_part(end, claims ? claims : CLAIMS_WITH(""));
    snprintf(end, (size_t)(text + sizeof text - end), "%s", signature);
    return text;
}

static struct jwt parse(const char *header, const char *claims)
{
    struct jwt jwt;
    struct reason reason = {0};
    ck_assert_msg(jwt_init(&jwt, bytes_of_text(text_of(header, claims, "c2ln")), &reason) == 0,
                  "%s", reason.text);
    return jwt;
}

static void assert_refused(const char *text, const char *words)
{
    struct jwt jwt;
    struct reason reason = {0};
    struct bytes copy = exact_copy(bytes_of_text(text));
    ck_assert_int_eq(jwt_init(&jwt, copy, &reason), ERR_INVALID);
    ck_assert_msg(strstr(reason.text, words), "\"%s\" instead of \"%s\"", reason.text, words);
    ck_assert(!jwt.header && !jwt.claims && !jwt.signature.data);
    exact_free(copy);
}

static bool is_text(struct bytes bytes, const char *text)
{
    return bytes_equal(bytes, bytes_of_text(text));
}

START_TEST(the_parts_are_read)
{
    struct jwt jwt = parse(" {'kid':'k1','alg':'ES256','jku':'https://x','jwk':{}}\n",
                           "{'iss':'https:\\/\\/i','sub':'\\u00fc','nbf':1.5,'exp':2e9}");
    ck_assert_int_eq(jwt.algorithm, JWT_ES256);
    ck_assert(is_text(jwt.key_id, "k1") && is_text(jwt.issuer, "https://i"));
    ck_assert(is_text(jwt.subject, "\xc3\xbc") && is_text(buffer_bytes(&jwt.signature), "sig"));
    ck_assert(jwt.not_before_ms == 1500 && jwt.expires_ms == 2000000000000);
    ck_assert_str_eq((const char *)jwt.message.data + jwt.message.length, ".c2ln");
    jwt_deinit(&jwt);

    jwt = parse(NULL, "{'iss':'i','sub':'s','exp':9007199254740}");
    ck_assert(jwt.key_id.length == 0 && jwt.not_before_ms == 0);
    ck_assert_uint_eq(jwt.expires_ms, 9007199254740000);
    jwt_deinit(&jwt);
    jwt_deinit(&jwt);
}
END_TEST

START_TEST(the_types_of_access_tokens_are_accepted_in_any_case)
{
    static const char *const TYPES[] = {"JWT", "jwt", "at+jwt", "AT+JWT", "Application/At+Jwt"};
    for (size_t i = 0; i < sizeof TYPES / sizeof *TYPES; i++) {
        char header[64];
        snprintf(header, sizeof header, "{'alg':'PS256','typ':'%s'}", TYPES[i]);
        struct jwt jwt = parse(header, NULL);
        ck_assert_int_eq(jwt.algorithm, JWT_PS256);
        jwt_deinit(&jwt);
    }
}
END_TEST

static const struct {
    const char *header;
    const char *claims;
    const char *words;
} FAULTS[] = {
    {"", NULL, "its header is not a JSON object"},
    {"['alg']", NULL, "its header is not a JSON object"},
    {HEADER "{}", NULL, "its header is not a JSON object"},
    {"{}", NULL, "(alg)"},
    {"{'alg':'none'}", NULL, "(alg)"},
    {"{'alg':'HS256'}", NULL, "(alg)"},
    {"{'alg':'rs256'}", NULL, "(alg)"},
    {"{'alg':'RS512'}", NULL, "(alg)"},
    {"{'alg':['RS256']}", NULL, "(alg)"},
    {"{'alg':'RS256\\u0000'}", NULL, "NUL"},
    {"{'alg':'none','\\u0061lg':'RS256'}", NULL, "its header has a name twice"},
    {"{'alg':'RS256','crit':[]}", NULL, "(crit)"},
    {"{'alg':'RS256','crit':null}", NULL, "(crit)"},
    {"{'alg':'RS256','typ':'logout+jwt'}", NULL, "(typ)"},
    {"{'alg':'RS256','typ':''}", NULL, "(typ)"},
    {"{'alg':'RS256','typ':null}", NULL, "(typ)"},
    {"{'alg':'RS256','kid':7}", NULL, "(kid)"},
    {NULL, "7", "its payload is not a JSON object"},
    {NULL, CLAIMS_WITH(",'sub':'s'"), "its payload has a name twice"},
    {NULL, CLAIMS_WITH(",'a':[{'b':{'c':1,'c':1}}]"), "a name twice"},
    {NULL, CLAIMS_WITH(",'a\\u0000':1"), "NUL"},
    {NULL, CLAIMS_WITH(",'a':'\xff'"), "not valid JSON"},
    {NULL, CLAIMS_WITH(",'a':'\\ud800'"), "not valid JSON"},
    {NULL, "{'sub':'s','exp':1}", "(iss)"},
    {NULL, "{'iss':['i'],'sub':'s','exp':1}", "(iss)"},
    {NULL, "{'iss':'i','exp':1}", "no subject"},
    {NULL, "{'iss':'i','sub':'','exp':1}", "no subject"},
    {NULL, "{'iss':'i','sub':7,'exp':1}", "no subject"},
    {NULL, "{'iss':'i','sub':'admin\\u0000x','exp':1}", "NUL"},
    {NULL, "{'iss':'i','sub':'a\\nb','exp':1}", "control character"},
    {NULL, "{'iss':'i','sub':'a\\u0085','exp':1}", "control character"},
    {NULL, "{'iss':'i','sub':'s'}", "no expiry"},
    {NULL, "{'iss':'i','sub':'s','exp':'1'}", "(exp)"},
    {NULL, "{'iss':'i','sub':'s','exp':null}", "(exp)"},
    {NULL, "{'iss':'i','sub':'s','exp':-0.5}", "(exp)"},
    {NULL, "{'iss':'i','sub':'s','exp':9007199254741}", "(exp)"},
    {NULL, "{'iss':'i','sub':'s','exp':1e308}", "(exp)"},
    {NULL, "{'iss':'i','sub':'s','exp':1e999}", "too large"},
    {NULL, "{'iss':'i','sub':'s','exp':18446744073709551617}", "too large"},
    {NULL, CLAIMS_WITH(",'nbf':-1"), "(nbf)"},
    {NULL, CLAIMS_WITH(",'nbf':true"), "(nbf)"},
};

START_TEST(a_fault_is_refused_with_its_cause)
{
    assert_refused(text_of(FAULTS[_i].header, FAULTS[_i].claims, "c2ln"), FAULTS[_i].words);
}
END_TEST

START_TEST(the_text_has_three_parts_in_plain_base64url)
{
    assert_refused("", "three parts");
    assert_refused("e30.e30", "three parts");
    assert_refused("e30=.e30.c2ln", "its header is not base64url");
    assert_refused(text_of(NULL, NULL, "c2ln."), "three parts");
    assert_refused(text_of(NULL, NULL, "c2ln.c2ln.c2ln"), "not encrypted");
    assert_refused(text_of(NULL, NULL, ""), "no signature");
    assert_refused(text_of(NULL, NULL, "c2k="), "its signature is not base64url");
    assert_refused(text_of(NULL, NULL, "c2l"), "its signature is not base64url"); // spare bits
    assert_refused(text_of(NULL, NULL, "c2+/"), "its signature is not base64url");
}
END_TEST

START_TEST(the_text_the_subject_and_the_depth_are_limited)
{
    struct jwt jwt;
    char *text = text_of(NULL, NULL, "");
    memset(text + strlen(text), 'A', JWT_TEXT_LENGTH_MAX);
    text[JWT_TEXT_LENGTH_MAX + 1] = '\0';
    assert_refused(text, "longer than 15000");
    ck_assert_int_eq(jwt_init(&jwt, bytes_of(text, JWT_TEXT_LENGTH_MAX), NULL), 0);
    jwt_deinit(&jwt);

    char claims[8192];
    snprintf(claims, sizeof claims, "{'iss':'i','sub':'%0255d','exp':1}", 7);
    jwt = parse(NULL, claims);
    jwt_deinit(&jwt);
    snprintf(claims, sizeof claims, "{'iss':'i','sub':'%0256d','exp':1}", 7);
    assert_refused(text_of(NULL, claims, "c2ln"), "longer than 255");

    char brackets[4000];
    memset(brackets, '[', 2000);
    memset(brackets + 2000, ']', 2000);
    snprintf(claims, sizeof claims, CLAIMS_WITH(",'a':%.62s"), brackets + 2000 - 31);
    jwt = parse(NULL, claims);
    jwt_deinit(&jwt);
    snprintf(claims, sizeof claims, CLAIMS_WITH(",'a':%.64s"), brackets + 2000 - 32);
    assert_refused(text_of(NULL, claims, "c2ln"), "more than 32 levels");
    snprintf(claims, sizeof claims, CLAIMS_WITH(",'a':%.4000s"), brackets);
    assert_refused(text_of(NULL, claims, "c2ln"), "its payload");
}
END_TEST

START_TEST(the_audience_is_the_string_or_a_member_of_the_list)
{
    static const char *const CLAIMS[] = {
        CLAIMS_WITH(",'aud':'weir'"),          CLAIMS_WITH(",'aud':[7,'shop','weir']"),
        CLAIMS_WITH(",'aud':'weir shop'"),     CLAIMS_WITH(",'aud':['Weir','wei',['weir']]"),
        CLAIMS_WITH(",'aud':{'weir':'weir'}"), CLAIMS_WITH(",'azp':'weir'"),
    };
    for (size_t i = 0; i < sizeof CLAIMS / sizeof *CLAIMS; i++) {
        struct jwt jwt = parse(NULL, CLAIMS[i]);
        ck_assert(jwt_has_audience(&jwt, bytes_of_text("weir")) == (i < 2));
        ck_assert(!jwt_has_audience(&jwt, bytes_of_text("")));
        jwt_deinit(&jwt);
    }
}
END_TEST

START_TEST(a_claim_matches_as_a_whole)
{
    static const struct {
        const char *name;
        const char *value;
        bool matches;
    } CASES[] = {
        {"sub", "s", true},
        {"team", "red blue", true},
        {"team", "red", false},
        {"groups", "shop", true},
        {"groups", "7", true},
        {"groups", "sho", false},
        {"groups", "deep", false},
        {"scope", "read", true},
        {"scope", "write", true},
        {"scope", "rea", false},
        {"scope", "", false},
        {"verified", "true", true},
        {"verified", "false", false},
        {"level", "-3", true},
        {"nothing", "null", false},
        {"nothing", "", false},
        {"missing", "", false},
        {"realm", "roles", false},
        {"realm.roles", "admin", true},
        {"realm.a.b", "dotted", true},
        {"realm.", "admin", false},
        {"team.roles", "red blue", false},
        {"https://x.example/role", "owner", true},
        {"realm.kind", "exact", true},
        {"realm.kind", "nested", false},
    };
    struct jwt jwt = parse(
        NULL, CLAIMS_WITH(",'team':'red blue','groups':['shop',7,['deep']],'scope':'read  write',"
                          "'verified':true,'level':-3,'nothing':null,'realm.kind':'exact',"
                          "'realm':{'roles':['admin'],'kind':'nested','a.b':'dotted'},"
                          "'https://x.example/role':'owner'"));
    for (size_t i = 0; i < sizeof CASES / sizeof *CASES; i++) {
        struct bytes name = exact_copy(bytes_of_text(CASES[i].name));
        ck_assert_msg(jwt_has_claim(&jwt, name, bytes_of_text(CASES[i].value)) == CASES[i].matches,
                      "%s=%s", CASES[i].name, CASES[i].value);
        exact_free(name);
    }
    jwt_deinit(&jwt);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("jwt");
    suite_add(suite, the_parts_are_read);
    suite_add(suite, the_types_of_access_tokens_are_accepted_in_any_case);
    suite_add_loop(suite, a_fault_is_refused_with_its_cause, 0, sizeof FAULTS / sizeof *FAULTS);
    suite_add(suite, the_text_has_three_parts_in_plain_base64url);
    suite_add(suite, the_text_the_subject_and_the_depth_are_limited);
    suite_add(suite, the_audience_is_the_string_or_a_member_of_the_list);
    suite_add(suite, a_claim_matches_as_a_whole);
    return check_main(suite);
}
