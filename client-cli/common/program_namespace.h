// The folder of the programs that `weir run` stores.
#pragma once

#define PROGRAM_NAMESPACE_PREFIX "/programs/"
