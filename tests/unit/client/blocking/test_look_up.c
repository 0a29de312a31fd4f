// Looking up names while the name server is silent: it answers here when a test lets it.

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/blocking/driver.h"
#include "client/blocking/look_up.h"
#include "client/weir.h"
#include "client/weir_state.h"
#include "tests/unit/check_main.h"

static const struct weir_address_parts SLOW = {.host = "slow", .port = "3000"};
static const struct weir_address_parts OTHER = {.host = "other", .port = "3000"};

static sem_t answers; // that may be given
static sem_t freed;   // answers that were
static atomic_int asked;
static struct sockaddr_in answered; // the address of every name

struct answer {
    struct addrinfo info;
    struct sockaddr_in address;
};

// These take the place of libc's.
int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **found_out)
{
    if (hints->ai_flags & AI_NUMERICHOST) {
        return EAI_NONAME;
    }
    atomic_fetch_add(&asked, 1);
    while (sem_wait(&answers) != 0) {
    }
    struct answer *answer = calloc(1, sizeof *answer);
    ck_assert_ptr_nonnull(answer);
    answer->address = answered;
    answer->info = (struct addrinfo){.ai_family = AF_INET,
                                     .ai_socktype = SOCK_STREAM,
                                     .ai_addr = (struct sockaddr *)&answer->address,
                                     .ai_addrlen = sizeof answer->address};
    *found_out = &answer->info;
    return 0;
}

void freeaddrinfo(struct addrinfo *info)
{
    free(info);
    sem_post(&freed);
}

static void setup(void)
{
    sem_init(&answers, 0, 0);
    sem_init(&freed, 0, 0);
    atomic_store(&asked, 0);
    answered = (struct sockaddr_in){.sin_family = AF_INET};
}

static void wait_for(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0) {
    }
}

static struct look_up *begin(struct look_up **list, const struct weir_address_parts *parts)
{
    struct look_up *look_up;
    ck_assert_int_eq(look_up_begin(list, parts, &look_up), 0);
    return look_up;
}

static void expect_answer(struct look_up **list, struct look_up *look_up)
{
    struct addrinfo *found;
    struct pollfd polled = {.fd = look_up_fd(look_up), .events = POLLIN};
    ck_assert_int_eq(poll(&polled, 1, -1), 1);
    ck_assert_int_eq(look_up_finish(list, look_up, &found), 0);
    close(polled.fd);
    ck_assert_int_eq(found->ai_family, AF_INET);
    freeaddrinfo(found);
    wait_for(&freed);
}

// Without a thread for it, this would not return.
START_TEST(opening_a_client_ends_at_its_timeout_although_no_name_server_answers)
{
    const char *const addresses[] = {"slow:3000"};
    const struct weir_options options = {
        .size = sizeof options, .addresses = addresses, .addresses_count = 1};
    struct weir *weir;
    struct weir_reason reason;
    ck_assert_int_eq(weir_open(&options, 50, &weir, &reason), WEIR_ERR_TIMEOUT);
    ck_assert_str_eq(reason.text, "no name server has answered");
    sem_post(&answers);
    wait_for(&freed); // by the thread
}
END_TEST

START_TEST(an_attempt_that_ends_before_the_answer_names_the_cause)
{
    const char *const addresses[] = {"slow:3000"};
    const struct weir_options options = {.size = sizeof options,
                                         .addresses = addresses,
                                         .addresses_count = 1,
                                         .connect_timeout_ms = 50,
                                         .reconnect = WEIR_RECONNECT_LATER};
    struct weir *weir;
    struct weir_reason reason;
    ck_assert_int_eq(weir_open(&options, -1, &weir, &reason), WEIR_ERR_CONNECT);
    ck_assert_str_eq(reason.text, "cannot find host slow: no name server has answered in time");
    sem_post(&answers);
    wait_for(&freed);
}
END_TEST

// A blocking client that has not connected yet, and may take a minute for that.
static struct weir *new_connecting_client(void)
{
    const char *const addresses[] = {"slow:3000"};
    const struct weir_options options = {.size = sizeof options,
                                         .addresses = addresses,
                                         .addresses_count = 1,
                                         .connect_timeout_ms = 60000};
    struct weir *weir;
    ck_assert_int_eq(weir_new(&options, weir_clock(), &weir, NULL), 0);
    weir->driver = driver_new(false);
    weir->driver_free = driver_free;
    ck_assert_ptr_nonnull(weir->driver);
    return weir;
}

static void expect_attempt_to_outlast_a_produce(struct weir *weir)
{
    const struct weir_draft draft = {.size = sizeof draft, .name = "/a"};
    const struct weir_produce_options options = {
        .size = sizeof options, .key = "k", .timeout_ms = 100};
    uint64_t ticket;
    ck_assert_int_eq(weir_produce(weir, &draft, 1, &options, &ticket), 0);
    struct weir_produced produced;
    ck_assert_int_eq(weir_wait_produced(weir, ticket, -1, &produced), 0);
    ck_assert_int_eq(produced.err, WEIR_ERR_TIMEOUT);
    ck_assert_uint_eq(weir->driver->losses, 0);
}

START_TEST(the_time_limit_of_a_produce_does_not_end_a_look_up)
{
    struct weir *weir = new_connecting_client();
    expect_attempt_to_outlast_a_produce(weir);
    weir_free(weir);
    sem_post(&answers);
    wait_for(&freed);
}
END_TEST

START_TEST(the_time_limit_of_a_produce_does_not_end_a_tls_handshake)
{
    int silent = socket(AF_INET, SOCK_STREAM, 0);
    socklen_t length = sizeof answered;
    answered.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    ck_assert_int_eq(bind(silent, (struct sockaddr *)&answered, length), 0);
    ck_assert_int_eq(getsockname(silent, (struct sockaddr *)&answered, &length), 0);
    ck_assert_int_eq(listen(silent, 1), 0);
    sem_post(&answers);

    struct weir *weir = new_connecting_client();
    struct reason reason = {0};
    ck_assert_int_eq(driver_use_tls(weir->driver, NULL, &reason), 0);
    while (!weir->driver->tls) {
        const struct weir_notice *notice;
        ck_assert_int_eq(weir_wait_next(weir, 1, &notice), WEIR_LATE);
    }
    expect_attempt_to_outlast_a_produce(weir);
    weir_free(weir);
    close(silent);
}
END_TEST

START_TEST(a_name_is_asked_for_once_until_it_is_answered)
{
    struct look_up *list = NULL;
    struct look_up *slow = begin(&list, &SLOW);
    struct look_up *other = begin(&list, &OTHER);
    ck_assert_ptr_ne(slow, other);
    ck_assert_ptr_eq(begin(&list, &SLOW), slow);
    ck_assert_ptr_eq(begin(&list, &OTHER), other);
    sem_post(&answers);
    sem_post(&answers);
    expect_answer(&list, slow);
    expect_answer(&list, other);
    ck_assert_ptr_null(list);
    ck_assert_int_eq(atomic_load(&asked), 2);
}
END_TEST

START_TEST(ending_does_not_wait_and_an_answer_that_nobody_wants_is_freed)
{
    struct look_up *list = NULL;
    begin(&list, &SLOW);
    begin(&list, &OTHER);
    look_ups_end(&list);
    ck_assert_ptr_null(list);
    sem_post(&answers);
    sem_post(&answers);
    wait_for(&freed);
    wait_for(&freed);
}
END_TEST

START_TEST(the_child_of_a_fork_can_end_a_look_up_of_its_parent)
{
    struct look_up *list = NULL;
    struct look_up *slow = begin(&list, &SLOW);
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        look_ups_end(&list);
        _exit(list ? 1 : 0);
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
    sem_post(&answers);
    expect_answer(&list, slow);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/sockets/names/look_up");
    const TTest *tests[] = {
        opening_a_client_ends_at_its_timeout_although_no_name_server_answers,
        an_attempt_that_ends_before_the_answer_names_the_cause,
        the_time_limit_of_a_produce_does_not_end_a_look_up,
        the_time_limit_of_a_produce_does_not_end_a_tls_handshake,
        a_name_is_asked_for_once_until_it_is_answered,
        ending_does_not_wait_and_an_answer_that_nobody_wants_is_freed,
        the_child_of_a_fork_can_end_a_look_up_of_its_parent,
    };
    for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
        TCase *test_case = tcase_create(tests[i]->name);
        tcase_add_checked_fixture(test_case, setup, NULL);
        tcase_set_timeout(test_case, 60);
        tcase_add_test(test_case, tests[i]);
        suite_add_tcase(suite, test_case);
    }
    return check_main(suite);
}
