// An event-sourced bank. Each account is a namespace of numbered events such as "+100" and "-30",
// and its balance is their sum. Ten clients move money at the same time, and nodes or this program
// may die at any moment.
//
// A client reads the new events, checks the balance, and sends the debit and the credit as one
// transaction. The debit expects the version that the client has read. If the account has changed
// meanwhile, or the client's node was behind, nothing is stored. So no account is overdrawn.
//
// The events of a transaction become visible at once. So the balances add up to the same sum after
// every read, even at a node that is cut off, and every read checks that.
//
// usage: bank run TRANSFERS [ADDRESS...] >> receipts    each client tries so many transfers
//        bank audit [ADDRESS...] < receipts             checks the accounts and the receipts

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <weir.h>

enum { ACCOUNTS = 8, CLIENTS = 10, OPENING_BALANCE = 100, TEXT_SIZE = 128 };

// An event of an account.
struct entry {
    struct weir_id id;
    int amount;
};

struct account {
    uint64_t version;
    int64_t balance;
    struct entry *entries; // entries[N - 1] has number N
    size_t capacity;
};

// The accounts, as far as their reader has got.
struct ledger {
    struct account accounts[ACCOUNTS];
    char *cursor; // NULL before the first read
    bool keeps_entries;
};

struct client {
    pthread_t thread;
    const struct weir_options *options;
    uint64_t transfers;
    unsigned seed;
    atomic_bool *has_failed; // shared by all clients
};

// Prints a message and returns false.
__attribute__((format(printf, 1, 2))) static bool report_failure(const char *format, ...)
{
    char text[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    fprintf(stderr, "bank: %s\n", text);
    return false;
}

static bool open_client(const struct weir_options *options, struct weir **weir_out)
{
    struct weir_reason reason;
    return weir_open(options, 60000, weir_out, &reason) == 0 ||
           report_failure("cannot connect: %s", reason.text);
}

static void format_name(unsigned account, char name[TEXT_SIZE])
{
    snprintf(name, TEXT_SIZE, "/accounts/%u", account);
}

// A receipt is a line that records an acknowledged event.
static void format_receipt(unsigned account, uint64_t number, struct entry entry,
                           char line[TEXT_SIZE])
{
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(entry.id, id);
    snprintf(line, TEXT_SIZE, "%u %" PRIu64 " %s %+d\n", account, number, id, entry.amount);
}

// --- Reading -----------------------------------------------------------------------------------

static bool keep_entry(struct account *account, const struct entry *entry)
{
    if (account->version == account->capacity) {
        size_t capacity = 2 * account->capacity + 64;
        struct entry *entries = realloc(account->entries, capacity * sizeof *entries);
        if (!entries) {
            return report_failure("out of memory");
        }
        account->entries = entries;
        account->capacity = capacity;
    }
    account->entries[account->version] = *entry;
    return true;
}

static bool apply_event(struct ledger *ledger, const struct weir_event *event)
{
    char name[TEXT_SIZE];
    char text[TEXT_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)event->name.length, (const char *)event->name.data);
    snprintf(text, sizeof text, "%.*s", (int)event->data.length, (const char *)event->data.data);
    unsigned index;
    struct entry entry = {.id = event->id};
    if (sscanf(name, "/accounts/%u", &index) != 1 || index >= ACCOUNTS ||
        sscanf(text, "%d", &entry.amount) != 1) {
        return report_failure("%s has an event that the bank did not write: %s", name, text);
    }
    struct account *account = &ledger->accounts[index];
    if (event->number != account->version + 1) {
        return report_failure("%s has number %" PRIu64 " after %" PRIu64, name, event->number,
                              account->version);
    }
    if (ledger->keeps_entries && !keep_entry(account, &entry)) {
        return false;
    }
    account->version = event->number;
    account->balance += entry.amount;
    return account->balance >= 0 ||
           report_failure("%s is overdrawn at number %" PRIu64, name, event->number);
}

static bool check_sum(const struct ledger *ledger)
{
    int64_t sum = 0;
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        sum += ledger->accounts[account].balance;
    }
    return sum == ACCOUNTS * OPENING_BALANCE ||
           report_failure("the sum is %" PRId64 ", not %d", sum, ACCOUNTS * OPENING_BALANCE);
}

static bool keep_cursor(struct weir *weir, uint64_t subscription, struct ledger *ledger)
{
    const char *cursor;
    if (weir_resume_cursor(weir, subscription, &cursor) != 0) {
        return report_failure("cannot read: no cursor");
    }
    free(ledger->cursor);
    ledger->cursor = strdup(cursor);
    return ledger->cursor || report_failure("out of memory");
}

// Reads the new events of all accounts. The node may be behind the leader, but it first waits until
// it has the cursor `after`, unless that is NULL.
static bool read_accounts(struct weir *weir, const char *after, struct ledger *ledger)
{
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .patterns = (const char *[]){"/accounts/**"},
        .patterns_count = 1,
        .start = ledger->cursor ? WEIR_START_CURSOR : WEIR_START_BEGINNING,
        .start_cursor = ledger->cursor,
        .stop = WEIR_STOP_NOW,
        .after = after,
        .after_timeout_ms = after ? 60000 : 0,
    };
    uint64_t subscription;
    if (weir_subscribe(weir, &options, &subscription) != 0) {
        return report_failure("cannot read: %s", weir_reason_text(weir));
    }
    const struct weir_notice *notice;
    while (weir_wait_next(weir, -1, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_EVENT && !apply_event(ledger, notice->event)) {
            return false;
        }
        if (notice->kind == WEIR_NOTICE_END) {
            return notice->end->err == 0
                       ? check_sum(ledger) && keep_cursor(weir, subscription, ledger)
                       : report_failure("cannot read: %s", notice->end->text);
        }
    }
    return report_failure("cannot read: %s", weir_reason_text(weir));
}

// Reads linearizably: after the barrier, the node has every acknowledged event.
static bool read_current_accounts(struct weir *weir, struct ledger *ledger)
{
    const struct weir_result *result;
    do {
        uint64_t ticket;
        if (weir_barrier(weir, NULL, &ticket) != 0 ||
            weir_wait_result(weir, ticket, -1, &result) != 0) {
            return report_failure("cannot read: %s", weir_reason_text(weir));
        }
    } while (result->err == WEIR_ERR_BUSY); // no node had a leader
    // The cursor makes another node wait for the same events, if the client moves there.
    const char *after;
    if (result->err != 0 || weir_result_cursor(result, &after) != 0) {
        return report_failure("cannot read: %s", result->err != 0 ? result->text : "no cursor");
    }
    return read_accounts(weir, after, ledger);
}

// --- Writing -----------------------------------------------------------------------------------

// An amount for an account, and the version that the account must have.
struct posting {
    unsigned account;
    int amount;
    enum weir_expect expect;
    uint64_t version;
};

// Stores all postings or none, and prints the receipt of the first. A conflict is not a failure.
static bool post(struct weir *weir, const struct posting *postings, size_t count,
                 bool *is_stored_out)
{
    char names[ACCOUNTS][TEXT_SIZE];
    char texts[ACCOUNTS][TEXT_SIZE];
    struct weir_draft drafts[ACCOUNTS];
    struct weir_part parts[ACCOUNTS];
    for (size_t i = 0; i < count; i++) {
        format_name(postings[i].account, names[i]);
        snprintf(texts[i], TEXT_SIZE, "%+d", postings[i].amount);
        drafts[i] = (struct weir_draft){
            .size = sizeof *drafts, .name = names[i], .data = weir_text(texts[i])};
        parts[i] = (struct weir_part){.size = sizeof *parts,
                                      .kind = WEIR_PART_APPEND,
                                      .expect = postings[i].expect,
                                      .version = postings[i].version,
                                      .drafts = &drafts[i],
                                      .drafts_count = 1};
    }
    // The library retries, with a key of its own, until it knows the outcome.
    const struct weir_produce_options options = {.size = sizeof options,
                                                 .timeout_ms = WEIR_TIMEOUT_NEVER};
    uint64_t ticket;
    struct weir_produced produced;
    if (weir_transact(weir, parts, count, &options, &ticket) != 0 ||
        weir_wait_produced(weir, ticket, -1, &produced) != 0) {
        return report_failure("cannot post: %s", weir_reason_text(weir));
    }
    *is_stored_out = produced.err == 0;
    if (produced.err != 0) {
        return produced.err == WEIR_ERR_CONFLICT ||
               report_failure("cannot post: %s", produced.text);
    }
    char receipt[TEXT_SIZE];
    const struct entry first = {.id = produced.first, .amount = postings[0].amount};
    format_receipt(postings[0].account, produced.number, first, receipt);
    return (fputs(receipt, stdout) >= 0 && fflush(stdout) == 0) ||
           report_failure("cannot print a receipt");
}

// Moves the amount, unless the account has too little.
static bool move_money(struct weir *weir, struct ledger *ledger, unsigned from, unsigned to,
                       int amount)
{
    bool is_stored = false;
    while (!is_stored) {
        if (!read_accounts(weir, NULL, ledger)) {
            return false;
        }
        if (ledger->accounts[from].balance < amount) {
            return true;
        }
        const struct posting transfer[] = {
            {from, -amount, WEIR_EXPECT_VERSION, ledger->accounts[from].version},
            {to, +amount, WEIR_EXPECT_ANY, 0},
        };
        if (!post(weir, transfer, 2, &is_stored)) {
            return false;
        }
    }
    return true;
}

// A conflict means that the accounts are open already.
static bool open_accounts(struct weir *weir)
{
    struct posting openings[ACCOUNTS];
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        openings[account] = (struct posting){account, OPENING_BALANCE, WEIR_EXPECT_VERSION, 0};
    }
    bool is_stored;
    return post(weir, openings, ACCOUNTS, &is_stored);
}

// --- Commands ----------------------------------------------------------------------------------

static void *run_client(void *argument)
{
    struct client *client = argument;
    struct weir *weir = NULL;
    struct ledger ledger = {0};
    bool is_ok = open_client(client->options, &weir) && read_current_accounts(weir, &ledger);
    for (uint64_t i = 0; is_ok && i < client->transfers && !*client->has_failed; i++) {
        unsigned from = (unsigned)rand_r(&client->seed) % ACCOUNTS;
        unsigned to = (from + 1 + (unsigned)rand_r(&client->seed) % (ACCOUNTS - 1)) % ACCOUNTS;
        int amount = 1 + rand_r(&client->seed) % OPENING_BALANCE;
        is_ok = move_money(weir, &ledger, from, to, amount);
    }
    if (!is_ok) {
        *client->has_failed = true;
    }
    free(ledger.cursor);
    weir_free(weir);
    return NULL;
}

// Each client has its own thread, connection and ledger.
static bool run_clients(const struct weir_options *options, uint64_t transfers)
{
    atomic_bool has_failed = false;
    struct client clients[CLIENTS];
    unsigned started = 0;
    for (; started < CLIENTS; started++) {
        struct client *client = &clients[started];
        *client = (struct client){.options = options,
                                  .transfers = transfers,
                                  .seed = (unsigned)weir_clock(),
                                  .has_failed = &has_failed};
        if (pthread_create(&client->thread, NULL, run_client, client) != 0) {
            report_failure("cannot start a thread");
            has_failed = true;
            break;
        }
    }
    for (unsigned i = 0; i < started; i++) {
        pthread_join(clients[i].thread, NULL);
    }
    return !has_failed;
}

// Every acknowledged event must be in the ledger, with the same number, id and data.
static bool check_receipts(const struct ledger *ledger)
{
    char line[TEXT_SIZE];
    while (fgets(line, sizeof line, stdin)) {
        unsigned account;
        uint64_t number;
        if (sscanf(line, "%u %" SCNu64, &account, &number) != 2) {
            return report_failure("not a receipt: %.*s", (int)strcspn(line, "\n"), line);
        }
        char stored[TEXT_SIZE] = "";
        if (account < ACCOUNTS && number > 0 && number <= ledger->accounts[account].version) {
            format_receipt(account, number, ledger->accounts[account].entries[number - 1], stored);
        }
        if (strcmp(line, stored) != 0) {
            return report_failure("an acknowledged event is lost: %.*s", (int)strcspn(line, "\n"),
                                  line);
        }
    }
    return !ferror(stdin) || report_failure("cannot read the receipts");
}

static void print_summary(const struct ledger *ledger)
{
    uint64_t events = 0;
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        events += ledger->accounts[account].version;
    }
    printf("%" PRIu64 " transfers, and the sum is %d\n", (events - ACCOUNTS) / 2,
           ACCOUNTS * OPENING_BALANCE);
}

static bool audit(struct weir *weir)
{
    struct ledger ledger = {.keeps_entries = true};
    bool is_ok = read_current_accounts(weir, &ledger) && check_receipts(&ledger);
    if (is_ok) {
        print_summary(&ledger);
    }
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        free(ledger.accounts[i].entries);
    }
    free(ledger.cursor);
    return is_ok;
}

int main(int argc, char **argv)
{
    char *end = NULL;
    bool is_run = argc >= 3 && strcmp(argv[1], "run") == 0;
    uint64_t transfers = is_run ? strtoull(argv[2], &end, 10) : 0;
    if (is_run ? end == argv[2] || *end != '\0' : argc < 2 || strcmp(argv[1], "audit") != 0) {
        fprintf(stderr, "usage: bank run TRANSFERS [ADDRESS...] >> receipts\n"
                        "       bank audit [ADDRESS...] < receipts\n");
        return 2;
    }
    int first_address = is_run ? 3 : 2;
    struct weir_options options = {
        .size = sizeof options,
        .name = "bank example",
        .addresses = (const char *const *)argv + first_address,
        .addresses_count = (size_t)(argc - first_address),
        .connect_timeout_ms = 2000,
        .silence_ms = 4000, // leaves a node that hangs
    };
    struct weir *weir;
    if (!open_client(&options, &weir)) {
        return 1;
    }
    bool is_ok = is_run ? open_accounts(weir) && run_clients(&options, transfers) : audit(weir);
    weir_free(weir);
    return !is_ok;
}
