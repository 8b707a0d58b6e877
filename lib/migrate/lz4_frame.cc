#include "migrate/lz4_frame.h"

#include <lz4frame.h>

#include "base/check.h"

namespace litefs {
namespace {

constexpr size_t kLz4InputBytes = 64U << 10U;

Error damaged(const std::string& what) { return Error(ErrorCode::kCorrupt, "LZ4 data is damaged: " + what); }

LZ4F_dctx* new_lz4_context() {
  LZ4F_dctx* context = nullptr;
  CHECK(!LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION)));
  return context;
}

}  // namespace

Lz4FrameReader::Lz4FrameReader(File& file, uint64_t offset_bytes)
    : file_(file), at_(offset_bytes), context_(new_lz4_context(), LZ4F_freeDecompressionContext) {}

Result<size_t> Lz4FrameReader::decompress(MutableByteView out) {
  if (input_.empty()) {
    buffer_.resize(kLz4InputBytes);
    input_ = ByteView(buffer_).first(TRY(file_.read_at(at_, buffer_)));
    at_ += input_.size();
  }
  size_t taken = input_.size();
  size_t given = out.size();
  const size_t code = LZ4F_decompress(context_.get(), out.data(), &given, input_.data(), &taken, nullptr);
  if (LZ4F_isError(code)) return damaged(LZ4F_getErrorName(code));
  input_ = input_.subspan(taken);
  has_ended_ = code == 0;
  if (!has_ended_ && taken == 0 && given == 0) return damaged("its end is missing");
  return given;
}

Status Lz4FrameReader::read(MutableByteView out) {
  while (!out.empty()) {
    if (has_ended_) return damaged("it ends too early");
    out = out.subspan(TRY(decompress(out)));
  }
  return {};
}

Status Lz4FrameReader::finish() {
  uint8_t more = 0;
  while (!has_ended_) {
    if (TRY(decompress(MutableByteView(&more, 1))) != 0) return damaged("it goes on behind its content");
  }
  return {};
}

}  // namespace litefs
