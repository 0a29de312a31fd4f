// Runs a node in this process, stores one event in it, and prints the event's ID.
// usage: embed DIRECTORY TEXT

#include <stdio.h>
#include <string.h>
#include <weir.h>
#include <weir_server.h>

static void on_log(void *context, enum weir_server_log_level level, const char *part,
                   const char *text)
{
    if (level <= WEIR_SERVER_LOG_WARNING) {
        fprintf(context, "%s: %s\n", part, text);
    }
}

static int store_note(const char *address, const char *text)
{
    struct weir_options options = {
        .size = sizeof options, .addresses = &address, .addresses_count = 1};
    struct weir *weir;
    struct weir_reason reason;
    if (weir_open(&options, 10000, &weir, &reason) != 0) {
        fprintf(stderr, "cannot connect: %s\n", reason.text);
        return 1;
    }
    struct weir_draft draft = {
        .size = sizeof draft, .name = "/notes", .data = {text, strlen(text)}};
    struct weir_produced produced = {0};
    uint64_t ticket;
    int err = weir_produce(weir, &draft, 1, NULL, &ticket);
    if (err == 0) {
        err = weir_wait_produced(weir, ticket, -1, &produced);
    }
    if (err == 0 && produced.err == 0) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(produced.first, id);
        printf("%s\n", id);
    } else {
        fprintf(stderr, "not stored: %s\n", err != 0 ? weir_reason_text(weir) : produced.text);
    }
    weir_free(weir);
    return err != 0 || produced.err != 0;
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: embed DIRECTORY TEXT\n");
        return 2;
    }
    struct weir_server_setting settings[] = {{"data_dir", argv[1]}, {"max_memory_mb", "64"}};
    struct weir_server_options options = {
        .size = sizeof options,
        .settings = settings,
        .settings_count = sizeof settings / sizeof settings[0],
        .on_log = on_log,
        .log_context = stderr,
    };
    struct weir_server *server;
    struct weir_reason reason;
    if (weir_server_open(&options, &server, &reason) != 0) {
        fprintf(stderr, "cannot start: %s\n", reason.text);
        return 1;
    }
    int status = store_note(weir_server_socket(server), argv[2]);
    if (weir_server_close(server, -1, &reason) != 0) {
        fprintf(stderr, "%s\n", reason.text);
        return 1;
    }
    return status;
}
