// Abbreviations of options that weir 0.2.0 took, recorded from that program.

#include "client-cli/common/command.h"
#include "client-cli/common/option_list.h"
#include "tests/unit/abbreviations.h"

static const char BEFORE_THE_COMMAND[] =
    "c|a he|lp ho|st i|nsecure po|rt q|uiet s|ocket tl|s to|ken-file u|sage verb|ose vers|ion";

// Left out on purpose: consume --to, which was taken for --token-file.
// consume --u is an alias of --usage: test_latest.py runs it.
// So is restore --u: test_backup_points.py runs it.
static const struct {
    const struct command *command;
    const char *recorded;
} COMMANDS[] = {
    {&command_produce,
     "after| after-|timeout att|r ca| con|nect-timeout cop|y d|ata e|ncoding f|ile he|lp ho|st "
     "i|n-flight ins|ecure j|son l|ines n|amespace o|utput pa|rent po|rt q|uiet r|eplicas "
     "sk|ip-bad-lines s|ocket t|imeout tl|s to|ken-file u|sage verb|ose vers|ion"},
    {&command_consume,
     "ack| ack-|wait after| after-|timeout atte|mpts attr| b|atch ca| checkpoint-a|fter "
     "checkpoint-e|very co|ncurrency cu|rsor-file f|rom g|roup-key hea|rtbeat hel|p ho|st "
     "i|n-flight ins|ecure la|st li|mit m|arks na|mespace no-c|reate no-r|econnect not|-before "
     "or|der ou|tput po|rt q|ueue qui|et si|nce s|ocket st|art-after sto|p-when-empty "
     "su|bscription ta|il tl|s tok|en-file t|ransient us|age verb|ose vers|ion"},
    {&command_get,
     "after| after-|timeout c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s "
     "to|ken-file u|sage verb|ose vers|ion"},
    {&command_last,
     "after| after-|timeout c|a he|lp ho|st i|nsecure n|amespace o|utput po|rt q|uiet s|ocket "
     "tl|s to|ken-file u|sage verb|ose vers|ion"},
    {&command_namespaces,
     "after| after-|timeout c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s "
     "to|ken-file u|sage verb|ose vers|ion"},
    {&command_subscriptions,
     "ac|k-wait after| after-|timeout atte|mpts attr| ca| checkpoint-a|fter checkpoint-e|very "
     "co|ncurrency d|ry-run f|rom g|roup-key he|lp ho|st i|nsecure l|imit na|mespace "
     "no|t-before or|der ou|tput po|rt q|ueue qui|et si|nce s|ocket st|art-after tl|s "
     "to|ken-file t|ransient u|sage verb|ose vers|ion y|es"},
    {&command_exec,
     "ac|k-wait atte|mpts attr| ca| checkpoint-a|fter checkpoint-e|very co|ncurrency f|rom "
     "g|roup-key he|lp ho|st i|n-flight ins|ecure j|obs l|imit na|mespace no-|create "
     "not|-before o|rder po|rt q|ueue qui|et r|etry-delay si|nce s|ocket st|art-after "
     "sto|p-when-empty su|bscription ti|meout tl|s to|ken-file t|ransient u|sage verb|ose "
     "vers|ion"},
    {&command_status,
     "c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s to|ken-file u|sage verb|ose "
     "vers|ion"},
    {&command_cluster,
     "c|a f|orce he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s to|ken-file u|sage "
     "verb|ose vers|ion w|ait y|es"},
    {&command_access, "a|dmin ca| conn|ector co|nsume e|xpires he|lp ho|st i|nsecure l|ink "
                      "o|utput po|rt prod|uce q|uiet s|ocket "
                      "tl|s to|ken-file ur|l us|age verb|ose vers|ion"},
    {&command_retention, "k|eep"},
    {&command_backup,
     "c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s to|ken-file u|sage verb|ose "
     "veri|fy vers|ion r|enew"},
    {&command_restore,
     "c|a d|ata-dir he|lp ho|st i|nsecure j|oin po|rt q|uiet s|ocket tl|s to|ken-file us|age "
     "verb|ose vers|ion"},
    {&command_export,
     "c|a he|lp ho|st i|nsecure n|amespace po|rt q|uiet s|ocket tl|s to|ken-file u|sage "
     "verb|ose vers|ion"},
    {&command_import,
     "c|a d|ata-dir he|lp ho|st i|nsecure po|rt q|uiet s|ocket tl|s to|ken-file u|sage "
     "verb|ose vers|ion"},
    {&command_ping,
     "c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s to|ken-file u|sage verb|ose "
     "vers|ion"},
    {&command_bench,
     "b|atch ca| conn|ections cons|umers d|uration he|lp ho|st i|n-flight ins|ecure namespace| "
     "namespaces| o|utput pa|yload po|rt q|uiet ran|dom rat|e s|ocket tl|s t|o tok|en-file "
     "u|sage verb|ose vers|ion"},
    {&command_completion,
     "c|a he|lp ho|st i|nsecure o|utput po|rt q|uiet s|ocket tl|s to|ken-file u|sage verb|ose "
     "vers|ion"},
    {&command_help, "h|elp u|sage v|ersion"},
};

static unsigned count_broken(const char *name, const struct syntax *syntax, const char *recorded)
{
    struct option_list list;
    struct argp_option table[ARGP_OPTIONS_MAX];
    option_list_init(&list, syntax);
    while (list.count > 0 && list.entries[list.count - 1].use.set == &help_option_set) {
        list.count--; // the checker has its own rows for these
    }
    option_list_to_argp(&list, table);
    return abbreviations_count_broken(name, &(struct argp){.options = table}, recorded);
}

START_TEST(released_abbreviations_keep_their_meaning)
{
    unsigned broken = count_broken("weir", &(struct syntax){0}, BEFORE_THE_COMMAND);
    for (size_t i = 0; i < sizeof COMMANDS / sizeof *COMMANDS; i++) {
        const struct command *command = COMMANDS[i].command;
        broken += count_broken(command->name, command->syntax, COMMANDS[i].recorded);
    }
    ck_assert_msg(broken == 0, "add hidden aliases: see tests/unit/abbreviations.h");
}
END_TEST

START_TEST(a_new_option_breaks_an_abbreviation_unless_it_has_an_alias)
{
    static const struct argp_option options[] = {
        {"tail", 1}, {"tag", 2}, {"ta", 1, NULL, OPTION_HIDDEN}, {0}};
    const struct argp argp = {.options = options};
    ck_assert(!abbreviation_means(&argp, "t", "tail"));
    ck_assert(!abbreviation_means(&argp, "ta", "tag"));
    ck_assert(!abbreviation_means(&argp, "g", "gone"));
    ck_assert(abbreviation_means(&argp, "ta", "tail"));
    ck_assert(abbreviation_means(&argp, "tai", "tail"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("abbreviations");
    suite_add(suite, released_abbreviations_keep_their_meaning);
    suite_add(suite, a_new_option_breaks_an_abbreviation_unless_it_has_an_alias);
    return check_main(suite);
}
