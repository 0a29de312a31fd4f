// weir-server: reads its configuration, raises its limits, and runs.
#include <argp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "server/config/cgroup.h"
#include "server/config/config.h"
#include "server/process.h"
#include "server/receive_backup.h"
#include "server/repair.h"
#include "server/run.h"
#include "server/server.h"
#include "server/temporary_directory.h"

enum { EXIT_USAGE = 2, FILES_ENOUGH = 1000000 };

// Every connection is an open file: as many as the system allows without asking.
static uint64_t raise_files_max(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return 1024;
    }
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max < FILES_ENOUGH ? limit.rlim_max : FILES_ENOUGH;
    if (limit.rlim_cur < before || setrlimit(RLIMIT_NOFILE, &limit) != 0) {
        limit.rlim_cur = before;
    }
    return limit.rlim_cur < FILES_ENOUGH ? limit.rlim_cur : FILES_ENOUGH;
}

// Runs at exit, because --help and --version end the program inside argp.
static void check_output(void)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        perror("weir-server: cannot write to standard output");
        _exit(EXIT_FAILURE);
    }
}

static int run_temporary(struct config *config, const struct machine *machine,
                         char *const *arguments)
{
    struct temporary_directory directory;
    struct reason reason = {0};
    if (temporary_directory_make(&directory, config, &reason) != 0) {
        fprintf(stderr, "weir-server: %s\n", reason.text);
        return EXIT_FAILURE;
    }
    int status = run(config, machine, arguments);
    if (!temporary_directory_remove(&directory)) {
        fprintf(stderr, "weir-server: could not remove all of %s: remove it by hand\n",
                config->data_dir);
        return EXIT_FAILURE;
    }
    return status;
}

int main(int argc, char **argv)
{
    static struct config config;
    struct reason reason = {0};
    process_fill_standard_files();
    if (atexit(check_output) != 0) {
        return EXIT_FAILURE;
    }
    argp_err_exit_status = EXIT_USAGE;
    struct machine machine = {.cores = process_count_cores(), .files_max = raise_files_max()};
    if (config_load(&config, argc, argv, environ, &reason) != 0) {
        if (reason.text[0] != '\0') {
            fprintf(stderr, "weir-server: %s\n", reason.text);
        }
        return EXIT_USAGE;
    }
    repair_read_environment(&config);
    config_fit_memory(&config, cgroup_memory_limit_bytes(""));
    if (config.receives_backup) {
        return receive_backup(&config);
    }
    if (server_check_files(&config, &reason) != 0) {
        fprintf(stderr, "weir-server: %s\n", reason.text);
        return EXIT_USAGE;
    }
    if (config.check_only) {
        for (unsigned i = 0; i < config.warnings_count; i++) {
            fprintf(stderr, "weir-server: warning: %s\n", config.warnings[i].text);
        }
        config_print(&config, &machine, stdout);
        return EXIT_SUCCESS;
    }
    return config.is_temporary ? run_temporary(&config, &machine, argv)
                               : run(&config, &machine, argv);
}
