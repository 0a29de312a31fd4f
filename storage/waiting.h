// Sets up the locks and deadlines with which the store's threads wait for each other.
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <time.h>

// Initialises a lock that is not recursive, and lets no new reader pass a waiting writer.
void rwlock_init_writer_first(pthread_rwlock_t *lock);
void store_condition_init(pthread_cond_t *condition); // for deadlines of CLOCK_MONOTONIC
struct timespec store_deadline(clockid_t clock, uint64_t wait_ms);
