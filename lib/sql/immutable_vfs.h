// A VFS whose one database never changes, and is read through a function. Anything else, such as a sorter's file, is
// the default VFS's. It is registered while it lives, and outlives its connections.
//
// Thread rule: its connections' one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/bytes.h"
#include "base/result.h"

namespace litefs {

class ImmutableVfs {
 public:
  // Answers how many bytes it has read, which are fewer only at the end.
  using Read = std::function<Result<size_t>(uint64_t offset_bytes, MutableByteView out)>;

  ImmutableVfs(uint64_t size_bytes, Read read);
  ~ImmutableVfs();
  ImmutableVfs(const ImmutableVfs&) = delete;
  ImmutableVfs& operator=(const ImmutableVfs&) = delete;

  const char* name() const;
  // The error of the last read that has failed. SQLite says only that one has.
  const Status& reads() const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace litefs
