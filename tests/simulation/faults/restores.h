// Nodes that start from a backup: in the place of a lost member, as a new cluster when all are
// lost, or beside a cluster that lives and is to notice nothing. A seed has one of them or none.
#pragma once

struct restores;
struct world;

struct restores *restores_new(struct world *world);
void restores_free(struct restores *restores);
void restores_start(struct restores *restores);
// Before everything is healed.
void restores_end(struct restores *restores);
