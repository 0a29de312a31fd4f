// How a consumer of a durable subscription has left its group.
#pragma once

enum group_farewell {
    GROUP_LOST = 0,  // without a word
    GROUP_LEFT = 1,  // it said so; unless it said what it had read, all of it counts as an attempt
    GROUP_MOVED = 2, // it is attached elsewhere, and goes on: nothing counts
};
