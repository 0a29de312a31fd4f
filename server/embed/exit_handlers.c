// RocksDB creates its thread pools, its timer and other singletons at their first use, and
// registers their destructors with __cxa_atexit. OpenSSL registers its cleanup likewise. exit()
// runs these before all handlers that the application registered earlier, so a node would be unsafe
// in those. In a forked child, RocksDB's destructors also wait for threads that do not exist there.
//
// OpenSSL has an option against this. RocksDB has none, and its static library cannot be linked
// into a shared one. Exporting a __cxa_atexit would not work after dlopen. A handler that ends a
// child with _exit would skip the application's earlier handlers. So this file changes the entry
// for __cxa_atexit in RocksDB's global offset table. Its singletons then live until the process
// ends.
#include "server/embed/exit_handlers.h"

#include <assert.h>
#include <errno.h>
#include <link.h>
#include <openssl/crypto.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#if __ELF_NATIVE_CLASS == 64
#define RELOCATION_SYMBOL ELF64_R_SYM
#else
#define RELOCATION_SYMBOL ELF32_R_SYM
#endif

typedef int register_fn(void (*handler)(void *), void *argument, void *library);

struct shared_library {
    uintptr_t base;
    uintptr_t tags[DT_NUM]; // the values in its dynamic section; 0: none
    uintptr_t sealed_start; // the pages that the loader has made read-only
    uintptr_t sealed_end;
};

static int discard_handler(void (*handler)(void *), void *argument, void *library)
{
    return 0;
}

static uintptr_t page_of(uintptr_t address)
{
    return address - address % (uintptr_t)getpagesize();
}

static struct shared_library describe_library(const struct dl_phdr_info *info)
{
    struct shared_library library = {.base = info->dlpi_addr};
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        uintptr_t start = library.base + info->dlpi_phdr[i].p_vaddr;
        if (info->dlpi_phdr[i].p_type == PT_GNU_RELRO) {
            library.sealed_start = page_of(start);
            library.sealed_end = page_of(start + info->dlpi_phdr[i].p_memsz);
        }
        if (info->dlpi_phdr[i].p_type != PT_DYNAMIC) {
            continue;
        }
        for (const ElfW(Dyn) *entry = (const void *)start; entry->d_tag != DT_NULL; entry++) {
            if (entry->d_tag > 0 && entry->d_tag < DT_NUM) {
                library.tags[entry->d_tag] = entry->d_un.d_val;
            }
        }
    }
    return library;
}

// Some loaders add the base to the addresses in the dynamic section, and others do not.
static const void *table_of(const struct shared_library *library, int tag)
{
    uintptr_t address = library->tags[tag];
    return (const void *)(address < library->base ? library->base + address : address);
}

// Returns 0 or an errno.
static int replace_entry(const struct shared_library *library, uintptr_t address)
{
    bool is_sealed = address >= library->sealed_start && address < library->sealed_end;
    void *page = (void *)page_of(address);
    if (is_sealed && mprotect(page, (size_t)getpagesize(), PROT_READ | PROT_WRITE) != 0) {
        return errno;
    }
    *(register_fn **)address = discard_handler;
    return is_sealed && mprotect(page, (size_t)getpagesize(), PROT_READ) != 0 ? errno : 0;
}

// Both kinds of relocation begin like an ElfW(Rel). Returns 0 or an errno.
static int replace_entries(const struct shared_library *library, int table_tag, int size_tag,
                           size_t item_bytes)
{
    const ElfW(Sym) *symbols = table_of(library, DT_SYMTAB);
    const char *names = table_of(library, DT_STRTAB);
    const char *table = table_of(library, table_tag);
    int error = 0;
    for (size_t at = 0; at < library->tags[size_tag] && error == 0; at += item_bytes) {
        const ElfW(Rel) *item = (const void *)(table + at);
        if (strcmp(names + symbols[RELOCATION_SYMBOL(item->r_info)].st_name, "__cxa_atexit") == 0) {
            error = replace_entry(library, library->base + item->r_offset);
        }
    }
    return error;
}

static bool is_rocksdb(const struct shared_library *library)
{
    if (library->tags[DT_SONAME] == 0) {
        return false;
    }
    const char *name = (const char *)table_of(library, DT_STRTAB) + library->tags[DT_SONAME];
    return strstr(name, "librocksdb.so") == name;
}

static int visit_library(struct dl_phdr_info *info, size_t size, void *context)
{
    struct shared_library library = describe_library(info);
    if (!is_rocksdb(&library)) {
        return 0;
    }
    bool has_addends = library.tags[DT_RELA] != 0;
    size_t item_bytes = has_addends ? sizeof(ElfW(Rela)) : sizeof(ElfW(Rel));
    int error = replace_entries(&library, DT_JMPREL, DT_PLTRELSZ, item_bytes);
    if (error != 0) {
        return error;
    }
    // A library that was compiled with -fno-plt has the entry here.
    return has_addends ? replace_entries(&library, DT_RELA, DT_RELASZ, item_bytes)
                       : replace_entries(&library, DT_REL, DT_RELSZ, item_bytes);
}

int exit_handlers_discard(struct reason *reason)
{
    assert(reason != NULL);
    if (OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL) != 1) {
        return reason_set(reason, ERR_CLOSED,
                          "cannot initialise OpenSSL: load this library before OPENSSL_cleanup");
    }
    int error = dl_iterate_phdr(visit_library, NULL);
    if (error != 0) {
        return reason_set(reason, ERR_DENIED,
                          "cannot prepare RocksDB for exit (%s): allow mprotect", strerror(error));
    }
    return 0;
}
