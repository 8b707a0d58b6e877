// Debian's shared xxHash for x86 chooses its instructions by the processor. The static one lacks that function.
#include <xxhash.h>

#include "bundle/xxhash_avx2.h"

// NOLINTNEXTLINE(readability-identifier-naming): xxHash's name
extern "C" XXH64_hash_t XXH3_64bits_withSeed_dispatch(const void* bytes, size_t size, XXH64_hash_t seed) {
  if (__builtin_cpu_supports("avx2")) return litefs::xxh3_with_avx2(bytes, size, seed);
  return XXH3_64bits_withSeed(bytes, size, seed);
}
