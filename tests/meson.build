check = dependency('check')
python = find_program('python3')

# A disk in memory, with faults: what tests and the simulator have instead of RocksDB.
memory_disk_sources = files(
  'disk/disk_medium.c',
  'disk/disk_memory.c',
  'disk/garbage_list.c',
  'disk/versioned_map.c',
)
memory_disk_library = static_library('weir-memory-disk', memory_disk_sources, dependencies: [storage])
storage = declare_dependency(link_with: memory_disk_library, dependencies: [storage])

# For tests/bench/buckets.
split_backup = executable('split_backup', files('bench/split_backup.c'), dependencies: [cli])

subdir('unit')
subdir('simulation')
subdir('tidy')
subdir('fuzz')
subdir('integration')
