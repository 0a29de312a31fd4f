// Keeps the changes of access, policies and subscriptions in force whose events were given up.
#pragma once

#include "proto/base/instant.h"
#include "storage/store.h"

struct cluster;

struct lost_changes {
    enum { LOST_CHANGES_DONE, LOST_CHANGES_TO_FOLD, LOST_CHANGES_TO_STORE } stage;
    bool is_writing;
    struct instant retry_at;
    struct event_id last; // of the events that were stored again
    struct buffer events;
    uint32_t count;
    struct append append;
    struct append_run run;
};

// Call it in every turn, after the log's news. A loss sets the stage to LOST_CHANGES_TO_FOLD.
void lost_changes_turn(struct cluster *cluster, bool has_all_news);

// The completion of APPEND_OF_LOST_CHANGES.
void lost_changes_appended(struct cluster *cluster);
