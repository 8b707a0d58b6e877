// The bytes that a replica has got ahead of one database's next record (repl/wire.h: AHEAD), in a file without a name.
//
// The file is never synced and never trusted: the record that is put together from it must meet its own hash. It is
// given up if the disk has little room left. Thread rule: the owner serialises; it does disk I/O, also when it ends.
#pragma once

#include <functional>
#include <memory>

#include "env/file.h"
#include "repl/wire.h"

namespace litefs {

class AheadFile {
 public:
  using Open = std::function<Result<std::unique_ptr<File>>()>;
  // The disk keeps this much free, and as much again as the file takes.
  static constexpr uint64_t kFreeBytesMin = 64u << 20;

  // `open` makes the file, at the first append().
  explicit AheadFile(Open open) : open_(std::move(open)) {}

  // False: the file has been given up just now. Later bytes are ignored.
  bool append(uint64_t offset_bytes, ByteView bytes);
  // The piece of a record that `splice` stands for. kBusy: its bytes are not here, and the record has to come again.
  Result<Bytes> piece_of(const wire::LogSplice& splice);

 private:
  Status write(uint64_t offset_bytes, ByteView bytes);

  const Open open_;
  std::unique_ptr<File> file_;
  uint64_t size_bytes_ = 0;
  bool is_given_up_ = false;
};

}  // namespace litefs
