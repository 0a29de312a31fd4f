// What is not clearly yes is no.

#include "client-cli/common/confirm.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool confirm_can_ask(void)
{
    return isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

int confirm(const struct cli *cli, const char *question, bool is_sure)
{
    if (is_sure) {
        return 0;
    }
    if (!confirm_can_ask()) {
        cli_say("nothing was done; without a terminal, answer this with --yes: %s", question);
        return STATUS_USAGE;
    }
    char answer[16] = "";
    fprintf(stderr, "weir: %s [y/N] ", question);
    bool has_answer = fgets(answer, sizeof answer, stdin) != NULL;
    if (*cli->signal) {
        putc('\n', stderr);
        return cli_status_of_signal(cli);
    }
    answer[strcspn(answer, "\n")] = '\0';
    if (has_answer && (strcmp(answer, "y") == 0 || strcmp(answer, "yes") == 0)) {
        return 0;
    }
    cli_say("cancelled");
    return STATUS_FAILURE;
}
