// An application that exits and forks around its node, for test_embed_exit.py. With LOADS_LIBRARY
// it is not linked with libweir-server. Each argument is a step:
//   load:PATH                      loads the library, unless it is linked
//   KEY=VALUE                      a setting for the next opens
//   open, close, produce           print their name and result
//   abandon                        closes without waiting
//   socket                         prints the node's socket
//   atexit:STEP, destructor:STEP   run the step when the process exits
//   child:STEP                     forks a child that runs the step and exits; prints its status
//   idler                          forks a child that lives as long as this process
//   forker                         starts a thread that keeps forking and spawning children
//   wait                           reads a line
//   say:TEXT                       leaves a line in the buffer of standard output
#include <assert.h>
#include <dlfcn.h>
#include <pthread.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <weir.h>
#include <weir_server.h>

enum { SETTINGS_MAX = 16, MAIN_STATUS = 3, CHILD_STATUS = 7, TIMEOUT_MS = 60000 };

static struct {
    __typeof__(weir_server_open) *open;
    __typeof__(weir_server_close) *close;
    __typeof__(weir_server_socket) *socket;
} library;

static struct weir_server_setting settings[SETTINGS_MAX] = {{"max_memory_mb", "64"}};
static size_t settings_count = 1;
static struct weir_server *server;
static char *destructor_step;
static pthread_t forker;
static atomic_bool is_forking;

static void load_library(const char *path)
{
#ifdef LOADS_LIBRARY
    void *handle = dlopen(path, RTLD_NOW);
    assert(handle != NULL);
    *(void **)&library.open = dlsym(handle, "weir_server_open");
    *(void **)&library.close = dlsym(handle, "weir_server_close");
    *(void **)&library.socket = dlsym(handle, "weir_server_socket");
#else
    library.open = weir_server_open;
    library.close = weir_server_close;
    library.socket = weir_server_socket;
#endif
}

static void print_result(const char *step, int err, const char *text)
{
    if (err == 0) {
        printf("%s ok\n", step);
    } else {
        printf("%s %s: %s\n", step, weir_err_name(err), text);
    }
    fflush(stdout);
}

// Uses libweir's default options.
static void produce_event(void)
{
    const char *address = library.socket(server);
    struct weir_options options = {
        .size = sizeof options, .addresses = &address, .addresses_count = 1};
    struct weir *weir;
    struct weir_reason reason;
    int err = weir_open(&options, TIMEOUT_MS, &weir, &reason);
    if (err != 0) {
        print_result("produce", err, reason.text);
        return;
    }
    struct weir_draft draft = {.size = sizeof draft, .name = "/a", .data = {"x", 1}};
    struct weir_produced produced = {0};
    uint64_t ticket;
    err = weir_produce(weir, &draft, 1, NULL, &ticket);
    if (err == 0) {
        err = weir_wait_produced(weir, ticket, TIMEOUT_MS, &produced);
    }
    print_result("produce", err ? err : produced.err, err ? weir_reason_text(weir) : produced.text);
    weir_free(weir);
}

static int wait_for_child(pid_t child)
{
    int status = 0;
    pid_t ended = waitpid(child, &status, 0);
    assert(child > 0 && ended == child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

// A child that hangs is ended, so that it cannot outlive its test.
static pid_t fork_child(void)
{
    pid_t child = fork();
    if (child == 0) {
        alarm(TIMEOUT_MS / 2000);
    }
    return child;
}

static void *keep_forking(void *context)
{
    while (atomic_load(&is_forking)) {
        char program[] = "true";
        char *arguments[] = {program, NULL};
        pid_t child = 0;
        int error = posix_spawnp(&child, program, NULL, NULL, arguments, environ);
        int status = wait_for_child(child);
        assert(error == 0 && status == 0);
        child = fork_child();
        if (child == 0) {
            close(STDOUT_FILENO); // its buffer may hold a line of the parent
            exit(CHILD_STATUS);
        }
        status = wait_for_child(child);
        assert(status == CHILD_STATUS);
    }
    return NULL;
}

static void start_idler(void)
{
    int ends[2];
    int error = pipe(ends);
    assert(error == 0);
    if (fork() == 0) {
        char byte;
        close(ends[1]);
        _exit((int)read(ends[0], &byte, 1));
    }
}

static void run_step(char *step);

static void run_at_exit(int status, void *step)
{
    run_step(step);
}

__attribute__((destructor)) static void run_destructor(void)
{
    if (destructor_step != NULL) {
        run_step(destructor_step);
    }
}

static void run_with_argument(const char *name, char *argument)
{
    if (strcmp(name, "load") == 0) {
        load_library(argument);
    } else if (strcmp(name, "say") == 0) {
        puts(argument);
    } else if (strcmp(name, "atexit") == 0) {
        on_exit(run_at_exit, argument);
    } else if (strcmp(name, "destructor") == 0) {
        destructor_step = argument;
    } else {
        assert(strcmp(name, "child") == 0);
        pid_t child = fork_child();
        if (child == 0) {
            run_step(argument);
            exit(CHILD_STATUS);
        }
        printf("child %d\n", wait_for_child(child));
        fflush(stdout);
    }
}

static void run_step(char *step)
{
    struct weir_reason reason;
    char *argument = strpbrk(step, ":=");
    if (argument != NULL && *argument == '=') {
        assert(settings_count < SETTINGS_MAX);
        *argument = '\0';
        settings[settings_count++] = (struct weir_server_setting){step, argument + 1};
    } else if (argument != NULL) {
        *argument = '\0';
        run_with_argument(step, argument + 1);
    } else if (strcmp(step, "open") == 0) {
        struct weir_server_options options = {
            .size = sizeof options, .settings = settings, .settings_count = settings_count};
        print_result(step, library.open(&options, &server, &reason), reason.text);
    } else if (strcmp(step, "close") == 0) {
        print_result(step, library.close(server, TIMEOUT_MS, &reason), reason.text);
        server = NULL;
    } else if (strcmp(step, "abandon") == 0) {
        (void)!library.close(server, 0, NULL);
    } else if (strcmp(step, "produce") == 0) {
        produce_event();
    } else if (strcmp(step, "socket") == 0) {
        puts(library.socket(server));
    } else if (strcmp(step, "idler") == 0) {
        start_idler();
    } else if (strcmp(step, "forker") == 0) {
        atomic_store(&is_forking, true);
        int error = pthread_create(&forker, NULL, keep_forking, NULL);
        assert(error == 0);
    } else {
        assert(strcmp(step, "wait") == 0);
        (void)!fgets(reason.text, sizeof reason.text, stdin);
    }
}

int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        run_step(argv[i]);
    }
    if (atomic_exchange(&is_forking, false)) {
        pthread_join(forker, NULL);
    }
    return MAIN_STATUS;
}
