// An application with nodes inside, for test_embed.py. It links the static libweir too. Each line
// of input gets one line of output, which is "ok ..." or "error NAME: REASON":
//   open SLOT [KEY=VALUE | CONFIG_FILE]...   answers with the socket and the addresses
//   close SLOT TIMEOUT_MS
//   chdir PATH
//   log block|unblock                        makes the callback wait
// The log goes to standard error. Slot 0 has no callback.
#include <assert.h>
#include <locale.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <weir.h>
#include <weir_server.h>

enum { SLOTS_MAX = 4, SETTINGS_MAX = 16 };

static pthread_mutex_t log_gate = PTHREAD_MUTEX_INITIALIZER;

static void on_log(void *context, enum weir_server_log_level level, const char *part,
                   const char *text)
{
    pthread_mutex_lock(&log_gate);
    pthread_mutex_unlock(&log_gate);
    fprintf(context, "log %d %s: %s\n", (int)level, part, text);
}

static int open_node(char *words, weir_server_log_fn *log, struct weir_server **server_out,
                     struct weir_reason *reason)
{
    struct weir_server_setting settings[SETTINGS_MAX];
    struct weir_server_options options = {
        .size = sizeof options, .settings = settings, .on_log = log, .log_context = stderr};
    for (char *value; (value = strsep(&words, " ")) != NULL;) {
        const char *key = strsep(&value, "=");
        if (value == NULL) {
            options.config_file = key;
        } else {
            assert(options.settings_count < SETTINGS_MAX);
            settings[options.settings_count++] = (struct weir_server_setting){key, value};
        }
    }
    return weir_server_open(&options, server_out, reason);
}

static void run_command(char *words, struct weir_server **servers)
{
    const char *command = strsep(&words, " ");
    assert(words != NULL);
    if (strcmp(command, "chdir") == 0) {
        puts(chdir(words) == 0 ? "ok" : "error io: chdir");
        return;
    }
    if (strcmp(command, "log") == 0) {
        int error = strcmp(words, "block") == 0 ? pthread_mutex_lock(&log_gate)
                                                : pthread_mutex_unlock(&log_gate);
        puts(error == 0 ? "ok" : "error io: log");
        return;
    }
    unsigned long slot = strtoul(strsep(&words, " "), NULL, 10);
    assert(slot < SLOTS_MAX && words != NULL);
    struct weir_reason reason;
    int err;
    if (strcmp(command, "open") == 0) {
        err = open_node(words, slot == 0 ? NULL : on_log, &servers[slot], &reason);
    } else {
        err = weir_server_close(servers[slot], strtoll(words, NULL, 10), &reason);
        servers[slot] = NULL;
    }
    if (err != 0) {
        printf("error %s: %s\n", weir_err_name(err), reason.text);
        return;
    }
    printf("ok");
    if (servers[slot] != NULL) {
        printf(" %s", weir_server_socket(servers[slot]));
        for (size_t i = 0; weir_server_address(servers[slot], i) != NULL; i++) {
            printf(" %s", weir_server_address(servers[slot], i));
        }
    }
    printf("\n");
}

int main(void)
{
    struct weir_server *servers[SLOTS_MAX] = {0};
    char line[4096];
    (void)setlocale(LC_ALL, "");
    umask(0);
    setlinebuf(stdout);
    while (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        run_command(line, servers);
    }
    return 0;
}
