#include "db/capture/page_encoders.h"

#include <system_error>

#include "env/quiet_signals.h"

namespace litefs {
namespace {
constexpr size_t kPartBytes = 256u << 10;
// For the other thread: enough for the time in which the caller encodes one part, and fills the next.
constexpr size_t kPostedMax = 3;
}  // namespace

// The caller may be an application's thread in the middle of a commit, with SQLite's frames below it: no exception may
// pass those, and its signal handlers are not to run on a thread of ours.
PageEncoders::PageEncoders(RecordEncoder& record, Runtime& runtime) : record_(record) {
  const QuietSignals quiet;
  try {
    pool_ = std::make_unique<WorkerPool>(runtime, "encoder", 1);
    other_ = Strand::create(*pool_);
  } catch (const std::system_error&) {
    // There is no room for another thread.
  }
}

void PageEncoders::Part::encode(PageCodec& codec) {
  const uint8_t* image = images.data();
  for (Page& page : pages) {
    const size_t before = encoded.size();
    const ByteView previous(image + page_size, page.previous_bytes);
    page.encoded.encoding = codec.encode(ByteView(image, page_size), previous, encoded);
    page.encoded_bytes = encoded.size() - before;
    image += page_size + page.previous_bytes;
  }
  is_encoded = true;
}

void PageEncoders::add_page(Pgno pgno, ByteView page, Checksum hash, ByteView previous) {
  Part& part = this->part(filled_);
  part.page_size = page.size();
  part.pages.push_back({{pgno, PageEncoding::kRaw, hash, {}}, previous.size(), 0});
  part.images.insert(part.images.end(), page.begin(), page.end());
  part.images.insert(part.images.end(), previous.begin(), previous.end());
  if (part.pages.size() * page.size() < kPartBytes) return;
  ++filled_;
  if (other_ && posted_ < kPostedMax) {
    ++posted_;
    other_->post([this, &part] {
      part.encode(other_codec_);
      --posted_;
    });
  } else {
    part.encode(own_codec_);
  }
  take_encoded();
  if (filled_ - taken_ < parts_.size()) return;
  other_->wait_idle();
  take_encoded();
}

void PageEncoders::flush() {
  part(filled_++).encode(own_codec_);
  if (other_) other_->wait_idle();
  take_encoded();
}

void PageEncoders::take_encoded() {
  while (taken_ != filled_ && part(taken_).is_encoded) take(part(taken_++));
}

void PageEncoders::take(Part& part) {
  const uint8_t* bytes = part.encoded.data();
  for (Part::Page& page : part.pages) {
    page.encoded.bytes = ByteView(bytes, page.encoded_bytes);
    record_.add_encoded(page.encoded);
    bytes += page.encoded_bytes;
  }
  part.pages.clear();
  part.images.clear();
  part.encoded.clear();
  part.is_encoded = false;
}

}  // namespace litefs
