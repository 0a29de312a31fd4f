// An event-sourced bank. Each account is a namespace of numbered events, and its balance is their
// sum. Ten clients move money at the same time, and nodes or this program may die at any moment.
//
// A transfer needs two produces, because a numbered produce has only one namespace:
//
// 1. The debit. A client reads the account, checks the balance, and appends with the version that
//    it has read. If the account has changed meanwhile, or the client's node was behind, the
//    append is refused. So no account is overdrawn.
// 2. The credit. Its key names the debit, so any process may send it, and it is stored once. Each
//    run begins by crediting the debits that an earlier run has left unfinished.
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

enum entry_kind { OPENING, DEBIT, CREDIT };

// An event of an account: "open 100", "debit 30 to 4" or "credit 30 from 2 number 17".
struct entry {
    enum entry_kind kind;
    unsigned amount;
    unsigned other;        // the other account of a transfer
    uint64_t debit_number; // CREDIT: the number of its debit in the other account
    struct weir_id id;
    bool is_credited; // DEBIT: set by match_credits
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
    bool keeps_entries;
};

struct client {
    pthread_t thread;
    const struct weir_options *options;
    struct ledger ledger;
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

// --- Events ------------------------------------------------------------------------------------

static void format_name(unsigned account, char name[TEXT_SIZE])
{
    snprintf(name, TEXT_SIZE, "/bank/%u", account);
}

static void format_entry(const struct entry *entry, char text[TEXT_SIZE])
{
    switch (entry->kind) {
    case OPENING:
        snprintf(text, TEXT_SIZE, "open %u", entry->amount);
        break;
    case DEBIT:
        snprintf(text, TEXT_SIZE, "debit %u to %u", entry->amount, entry->other);
        break;
    case CREDIT:
        snprintf(text, TEXT_SIZE, "credit %u from %u number %" PRIu64, entry->amount, entry->other,
                 entry->debit_number);
        break;
    }
}

static bool parse_entry(const char *text, struct entry *entry)
{
    if (sscanf(text, "open %u", &entry->amount) == 1) {
        entry->kind = OPENING;
    } else if (sscanf(text, "debit %u to %u", &entry->amount, &entry->other) == 2) {
        entry->kind = DEBIT;
    } else if (sscanf(text, "credit %u from %u number %" SCNu64, &entry->amount, &entry->other,
                      &entry->debit_number) == 3) {
        entry->kind = CREDIT;
    } else {
        return false;
    }
    return entry->other < ACCOUNTS;
}

// A receipt is a line that records an acknowledged event.
static void format_receipt(unsigned account, uint64_t number, const struct entry *entry,
                           char line[2 * TEXT_SIZE])
{
    char id[WEIR_ID_TEXT_SIZE];
    char text[TEXT_SIZE];
    weir_id_format(entry->id, id);
    format_entry(entry, text);
    snprintf(line, 2 * TEXT_SIZE, "%u %" PRIu64 " %s %s\n", account, number, id, text);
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
    if (sscanf(name, "/bank/%u", &index) != 1 || index >= ACCOUNTS || !parse_entry(text, &entry)) {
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
    account->balance += entry.kind == DEBIT ? -(int64_t)entry.amount : entry.amount;
    return account->balance >= 0 ||
           report_failure("%s is overdrawn at number %" PRIu64, name, event->number);
}

// Applies the events of a subscription until it ends.
static bool read_events(struct weir *weir, const struct weir_subscribe_options *options,
                        struct ledger *ledger)
{
    uint64_t subscription;
    if (weir_subscribe(weir, options, &subscription) != 0) {
        return report_failure("cannot read: %s", weir_reason_text(weir));
    }
    const struct weir_notice *notice;
    while (weir_wait_next(weir, -1, &notice) == 0) {
        if (notice->kind == WEIR_NOTICE_EVENT && !apply_event(ledger, notice->event)) {
            return false;
        }
        if (notice->kind == WEIR_NOTICE_END) {
            return notice->end->err == 0 || report_failure("cannot read: %s", notice->end->text);
        }
    }
    return report_failure("cannot read: %s", weir_reason_text(weir));
}

// Reads the new events of an account. The node may be behind the leader.
static bool read_account(struct weir *weir, unsigned account, struct ledger *ledger)
{
    char name[TEXT_SIZE];
    format_name(account, name);
    struct weir_subscribe_options options = {
        .size = sizeof options,
        .names = (const char *[]){name},
        .names_count = 1,
        .number_min = ledger->accounts[account].version + 1,
        .stop = WEIR_STOP_NOW,
    };
    return read_events(weir, &options, ledger);
}

// Reads all accounts as of one moment. After the barrier, the node has every acknowledged event.
static bool read_bank(struct weir *weir, struct ledger *ledger)
{
    const struct weir_result *result;
    do {
        uint64_t ticket;
        if (weir_barrier(weir, NULL, &ticket) != 0 ||
            weir_wait_result(weir, ticket, -1, &result) != 0) {
            return report_failure("cannot read: %s", weir_reason_text(weir));
        }
    } while (result->err == WEIR_ERR_BUSY); // no node had a leader
    struct weir_subscribe_options options = {
        .size = sizeof options,
        .patterns = (const char *[]){"/bank/*"},
        .patterns_count = 1,
        .stop = WEIR_STOP_NOW,
        .after_timeout_ms = 60000,
    };
    // The cursor makes another node wait for the same events, if the client moves there.
    if (result->err != 0 || weir_result_cursor(result, &options.after) != 0) {
        return report_failure("cannot read: %s", result->err != 0 ? result->text : "no cursor");
    }
    return read_events(weir, &options, ledger);
}

// Returns NULL if there is no such event.
static struct entry *find_entry(const struct ledger *ledger, unsigned account, uint64_t number)
{
    if (account >= ACCOUNTS || number == 0 || number > ledger->accounts[account].version) {
        return NULL;
    }
    return &ledger->accounts[account].entries[number - 1];
}

// Marks the debits that are credited. Each credit must have a debit of its own.
static bool match_credits(struct ledger *ledger)
{
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        const struct entry *credit;
        for (uint64_t number = 1; (credit = find_entry(ledger, account, number)); number++) {
            if (credit->kind != CREDIT) {
                continue;
            }
            struct entry *debit = find_entry(ledger, credit->other, credit->debit_number);
            if (!debit || debit->kind != DEBIT || debit->other != account ||
                debit->amount != credit->amount || debit->is_credited) {
                return report_failure(
                    "/bank/%u has a credit without a debit of its own at number %" PRIu64, account,
                    number);
            }
            debit->is_credited = true;
        }
    }
    return true;
}

// --- Writing -----------------------------------------------------------------------------------

// Appends an event and prints its receipt. *number_out is 0 after a conflict.
static bool append_entry(struct weir *weir, unsigned account, struct entry entry,
                         struct weir_produce_options options, uint64_t *number_out)
{
    char name[TEXT_SIZE];
    char text[TEXT_SIZE];
    format_name(account, name);
    format_entry(&entry, text);
    struct weir_draft draft = {.size = sizeof draft, .name = name, .data = weir_text(text)};
    options.size = sizeof options;
    options.timeout_ms = WEIR_TIMEOUT_NEVER; // the library retries until it knows the outcome
    uint64_t ticket;
    struct weir_produced produced;
    if (weir_produce(weir, &draft, 1, &options, &ticket) != 0 ||
        weir_wait_produced(weir, ticket, -1, &produced) != 0) {
        return report_failure("cannot append to %s: %s", name, weir_reason_text(weir));
    }
    if (produced.err == WEIR_ERR_CONFLICT) {
        *number_out = 0;
        return true;
    }
    if (produced.err != 0) {
        return report_failure("cannot append to %s: %s", name, produced.text);
    }
    char receipt[2 * TEXT_SIZE];
    entry.id = produced.first;
    format_receipt(account, produced.number, &entry, receipt);
    *number_out = produced.number;
    return (fputs(receipt, stdout) >= 0 && fflush(stdout) == 0) ||
           report_failure("cannot print a receipt");
}

// Finishes the transfer that began with this debit. Repeating it does no harm.
static bool finish_transfer(struct weir *weir, unsigned from, uint64_t number,
                            const struct entry *debit)
{
    char key[TEXT_SIZE];
    snprintf(key, sizeof key, "debit-%u-%" PRIu64, from, number);
    struct entry entry = {
        .kind = CREDIT, .amount = debit->amount, .other = from, .debit_number = number};
    struct weir_produce_options options = {.expect = WEIR_EXPECT_ANY, .key = key};
    uint64_t credit_number;
    return append_entry(weir, debit->other, entry, options, &credit_number);
}

// Moves the amount, unless the account has too little.
static bool move_money(struct weir *weir, struct ledger *ledger, unsigned from, unsigned to,
                       unsigned amount)
{
    const struct account *account = &ledger->accounts[from];
    const struct entry debit = {.kind = DEBIT, .amount = amount, .other = to};
    uint64_t number = 0;
    while (number == 0) {
        if (!read_account(weir, from, ledger)) {
            return false;
        }
        if (account->balance < amount) {
            return true;
        }
        struct weir_produce_options options = {.expect = WEIR_EXPECT_VERSION,
                                               .version = account->version};
        if (!append_entry(weir, from, debit, options, &number)) {
            return false;
        }
    }
    return finish_transfer(weir, from, number, &debit);
}

// A conflict means that the account is open already.
static bool open_accounts(struct weir *weir)
{
    const struct entry opening = {.kind = OPENING, .amount = OPENING_BALANCE};
    const struct weir_produce_options options = {.expect = WEIR_EXPECT_VERSION, .version = 0};
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        uint64_t number;
        if (!append_entry(weir, account, opening, options, &number)) {
            return false;
        }
    }
    return true;
}

static bool resume_transfers(struct weir *weir, const struct ledger *ledger)
{
    for (unsigned from = 0; from < ACCOUNTS; from++) {
        const struct entry *entry;
        for (uint64_t number = 1; (entry = find_entry(ledger, from, number)); number++) {
            if (entry->kind == DEBIT && !entry->is_credited &&
                !finish_transfer(weir, from, number, entry)) {
                return false;
            }
        }
    }
    return true;
}

// --- Commands ----------------------------------------------------------------------------------

static void *run_client(void *argument)
{
    struct client *client = argument;
    struct weir *weir = NULL;
    bool is_ok = open_client(client->options, &weir);
    for (uint64_t i = 0; is_ok && i < client->transfers && !*client->has_failed; i++) {
        unsigned from = (unsigned)rand_r(&client->seed) % ACCOUNTS;
        unsigned to = (from + 1 + (unsigned)rand_r(&client->seed) % (ACCOUNTS - 1)) % ACCOUNTS;
        unsigned amount = 1 + (unsigned)rand_r(&client->seed) % OPENING_BALANCE;
        is_ok = move_money(weir, &client->ledger, from, to, amount);
    }
    if (!is_ok) {
        *client->has_failed = true;
    }
    weir_free(weir);
    return NULL;
}

// Each client has its own thread, connection and balances. They start from those of the ledger.
static bool run_clients(const struct weir_options *options, const struct ledger *ledger,
                        uint64_t transfers)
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
        for (unsigned i = 0; i < ACCOUNTS; i++) {
            client->ledger.accounts[i].version = ledger->accounts[i].version;
            client->ledger.accounts[i].balance = ledger->accounts[i].balance;
        }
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
    char line[2 * TEXT_SIZE];
    while (fgets(line, sizeof line, stdin)) {
        unsigned account;
        uint64_t number;
        if (sscanf(line, "%u %" SCNu64, &account, &number) != 2) {
            return report_failure("not a receipt: %.*s", (int)strcspn(line, "\n"), line);
        }
        const struct entry *entry = find_entry(ledger, account, number);
        char stored[2 * TEXT_SIZE] = "";
        if (entry) {
            format_receipt(account, number, entry, stored);
        }
        if (strcmp(line, stored) != 0) {
            return report_failure("an acknowledged event is lost: %.*s", (int)strcspn(line, "\n"),
                                  line);
        }
    }
    return !ferror(stdin) || report_failure("cannot read the receipts");
}

// Money is in an account, or in transit between a debit and its credit.
static bool check_sum(const struct ledger *ledger)
{
    uint64_t events = 0;
    int64_t balances = 0;
    int64_t in_transit = 0;
    for (unsigned account = 0; account < ACCOUNTS; account++) {
        events += ledger->accounts[account].version;
        balances += ledger->accounts[account].balance;
        const struct entry *entry;
        for (uint64_t number = 1; (entry = find_entry(ledger, account, number)); number++) {
            in_transit += entry->kind == DEBIT && !entry->is_credited ? entry->amount : 0;
        }
    }
    printf("%" PRIu64 " events, %" PRId64 " in accounts, %" PRId64 " in transit\n", events,
           balances, in_transit);
    return balances + in_transit == ACCOUNTS * OPENING_BALANCE ||
           report_failure("the sum is %" PRId64 ", not %d", balances + in_transit,
                          ACCOUNTS * OPENING_BALANCE);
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
    struct ledger ledger = {.keeps_entries = true};
    bool is_ok;
    if (is_run) {
        is_ok = open_accounts(weir) && read_bank(weir, &ledger) && match_credits(&ledger) &&
                resume_transfers(weir, &ledger) && run_clients(&options, &ledger, transfers);
    } else {
        is_ok = read_bank(weir, &ledger) && match_credits(&ledger) && check_receipts(&ledger) &&
                check_sum(&ledger);
    }
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        free(ledger.accounts[i].entries);
    }
    weir_free(weir);
    return !is_ok;
}
