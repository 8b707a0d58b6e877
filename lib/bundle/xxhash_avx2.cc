// XXH3 as it is compiled for AVX2. Only xxhash_dispatch.cc may call it.
#include "bundle/xxhash_avx2.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace litefs {

uint64_t xxh3_with_avx2(const void* bytes, size_t size, uint64_t seed) {
  return XXH3_64bits_withSeed(bytes, size, seed);
}

}  // namespace litefs
