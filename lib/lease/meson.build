lease_sources = files('lease_thread.cc')
subdir('raft')

# raft_engine.cc relies on who frees what in libraft's release 0.22.1. Its repository has changed that since, under the
# same version number, and the engine would leak at each step. So the library is asked.
raft_ownership_probe = '''
  #include <cstdlib>
  #define static_assert(...) extern int unchecked
  extern "C" {
  #include <raft.h>
  }
  static int blocks = 0;
  int main() {
    static raft_heap heap;
    heap.malloc = [](void*, size_t size) { return ++blocks, malloc(size); };
    heap.calloc = [](void*, size_t count, size_t size) { return ++blocks, calloc(count, size); };
    heap.realloc = [](void*, void* block, size_t size) { return blocks += !block, realloc(block, size); };
    heap.free = [](void*, void* block) { blocks -= !!block, free(block); };
    raft_heap_set(&heap);
    static struct raft node;
    static raft_snapshot_metadata snapshot;
    static raft_event event;
    static raft_update update;
    snapshot.index = snapshot.configuration_index = 2;
    snapshot.term = 1;
    raft_configuration_add(&snapshot.configuration, 1, "1", RAFT_VOTER);
    raft_configuration_add(&snapshot.configuration, 2, "2", RAFT_VOTER);
    event.type = RAFT_START;
    event.start = {1, 0, &snapshot, 3, nullptr, 0};
    if (raft_init(&node, nullptr, nullptr, 1, "") != 0 || raft_step(&node, &event, &update) != 0) return 2;
    raft_close(&node, nullptr);
    return blocks != 0;
  }
'''
if raft_dep.type_name() != 'internal' and meson.can_run_host_binaries()
  raft_ownership = meson.get_compiler('cpp').run(raft_ownership_probe, dependencies: raft_dep,
    name: 'libraft frees what its release 0.22.1 frees')
  if raft_ownership.compiled() and raft_ownership.returncode() == 1
    error('This libraft is not the release 0.22.1, and would leak memory. Configure with --force-fallback-for=raft.')
  endif
endif

lease_uses = ['config']
subdir('coordinator')

rooms += {'lease': {
  'sources': lease_sources,
  'uses': lease_uses,
  'dependencies': [raft_dep, xxhash_dep],
  'is_cold': true,
}}
