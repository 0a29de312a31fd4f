// glibc returns only the free end of each heap to the system. After a crowd of clients has left, a
// few live allocations would therefore keep the whole peak resident.
#include "server/process_memory.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

uint64_t process_resident_bytes(void)
{
    char text[64] = "";
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL) {
        return 0;
    }
    const char *pages = fgets(text, sizeof text, file) != NULL ? strchr(text, ' ') : NULL;
    (void)fclose(file);
    return pages != NULL ? strtoull(pages, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE) : 0;
}

void process_release_memory(uint64_t budget_bytes)
{
#ifdef __GLIBC__
    if (process_resident_bytes() > budget_bytes) {
        (void)malloc_trim(0);
    }
#endif
}
