// Thread rule: any thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace litefs {

// XXH3_64bits_withSeed(), for a processor that has AVX2.
uint64_t xxh3_with_avx2(const void* bytes, size_t size, uint64_t seed);

}  // namespace litefs
