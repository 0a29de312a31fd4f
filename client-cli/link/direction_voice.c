// Two directions share standard error, so each message names its link and its direction.

#include "client-cli/link/direction_voice.h"

#include "client-cli/common/confirm.h"
#include "proto/base/message.h"

void direction_voice_say(void *context, enum copier_tone tone, const char *text)
{
    const struct direction_config *config = *(const struct direction_config **)context;
    if (tone == COPIER_WARNING) {
        cli_say("link %s, %s: %s", config->copier.rules.name, config->word, text);
    } else {
        cli_remark(config->cli, "link %s, %s: %s", config->copier.rules.name, config->word, text);
    }
}

int direction_voice_confirm(void *context)
{
    const struct direction_config *config = *(const struct direction_config **)context;
    const struct copier_config *copier = &config->copier;
    char question[LINK_STUCK_SIZE];
    message_format(question, sizeof question, "let link %s %s %s%s?", copier->rules.name,
                   config->word, copier->has_start ? "from " : "with this bookmark",
                   copier->has_start ? copier->start : "");
    return confirm(config->cli, question, config->is_sure);
}
