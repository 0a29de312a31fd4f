// Abbreviations of options that weir-server 0.2.0 took, recorded from that program.

#include "server/config/config_flags.h"
#include "tests/unit/abbreviations.h"

static const char RECORDED[] =
    "acc|ept-loss act|or-id ad|vertise b|ootstrap ch|eck-config cl|uster-name co|nfig "
    "da|ta-dir dr|op-torn-log h|elp i|o-threads la|st-member li|sten log| log-|dest "
    "m|ax-memory pe|er-addr po|rt rea|d-only so|cket st|art-wait tls-c|ertificate tls-k|ey "
    "u|sage v|ersion";

START_TEST(released_abbreviations_keep_their_meaning)
{
    ck_assert_msg(abbreviations_count_broken("weir-server", &config_flags_argp, RECORDED) == 0,
                  "add hidden aliases: see tests/unit/abbreviations.h");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("abbreviations");
    suite_add(suite, released_abbreviations_keep_their_meaning);
    return check_main(suite);
}
