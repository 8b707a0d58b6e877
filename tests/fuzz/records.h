// A small database that changes, for seeds: its pages, records and segments. Thread rule: one thread.
#pragma once

#include <xxhash.h>

#include <map>

#include "changelog/segment.h"
#include "fuzz/fuzz.h"

namespace litefs::fuzz {

// zstd's contexts take long to make.
inline PageCodec& shared_codec() {
  static PageCodec codec;
  return codec;
}

// Always the same, and as compressible as rows are.
inline const Bytes& sample_page(size_t page_size) {
  static std::map<size_t, Bytes> pages;
  Bytes& page = pages[page_size];
  for (size_t i = page.size(); i < page_size; ++i) page.push_back(static_cast<uint8_t>('a' + i * i % 97 % 23));
  return page;
}

// Makes the hash at its end right.
inline void seal_record(MutableByteView record) {
  if (record.size() >= 8) store_le64(record.last(8).data(), XXH3_64bits(record.data(), record.size() - 8));
}

class SampleDatabase {
 public:
  static constexpr DatabaseId kId{7};

  explicit SampleDatabase(uint32_t page_size) : page_size_(page_size), pages_(2, sample_page(page_size)) {
    position_.checksum = checksum();
  }

  const Position& position() const { return position_; }
  Pgno size_pages() const { return static_cast<Pgno>(pages_.size()); }
  ByteView page(Pgno pgno) const { return pages_.at(pgno - 1); }

  // All pages, as a copy has them.
  Bytes piece() const {
    Bytes piece;
    ByteWriter out(piece);
    out.le32(page_size_);
    for (Pgno pgno = 1; pgno <= size_pages(); ++pgno) {
      out.le32(pgno);
      out.bytes(page(pgno));
    }
    return piece;
  }

  // The record of a transaction that changes a little of one page and much of another, and adds a third.
  Bytes commit() {
    RecordHeader header;
    header.database = kId;
    header.page_size = page_size_;
    header.size_after = size_pages() + 1;
    header.epoch = Epoch{1};
    header.txid_first = header.txid_last = TxId{position_.txid.value + 1};
    header.before = position_.checksum;
    RecordEncoder encoder(shared_codec(), header);
    for (const Pgno pgno : {1, 2}) {
      Bytes& image = pages_[pgno - 1];
      const Bytes previous = image;
      for (size_t at = 100; at < (pgno == 1 ? 110 : 500); ++at) ++image[at];
      encoder.add_page(pgno, image, page_hash(pgno, image), previous);
    }
    const Bytes& added = pages_.emplace_back(page_size_);
    encoder.add_page(size_pages(), added, page_hash(size_pages(), added), {});
    position_ = {header.epoch, header.txid_last, checksum()};
    encoder.finish(position_.checksum);
    return encoder.take();
  }

 private:
  Checksum checksum() const {
    Checksum sum;
    for (Pgno pgno = 1; pgno <= size_pages(); ++pgno) sum ^= page_hash(pgno, page(pgno));
    return sum;
  }

  uint32_t page_size_;
  std::vector<Bytes> pages_;
  Position position_;
};

// Has the sample database's transactions that follow the first `skipped`.
inline Bytes sample_segment(int skipped, int entries) {
  SampleDatabase database(kPageBytesMin);
  for (int i = 0; i < skipped; ++i) database.commit();
  Bytes segment;
  Envelope envelope;
  for (int i = 0; i < entries; ++i) {
    const Position before = database.position();
    const Bytes record = database.commit();
    envelope.info = {.position = database.position(),
                     .before = before.checksum,
                     .txid_first = database.position().txid,
                     .record_bytes = record.size(),
                     .before_epoch = before.epoch};
    const size_t at = segment.size();
    segment.resize(at + kEnvelopeBytes);
    encode_envelope(envelope, at, segment.data() + at);
    append(segment, record);
    envelope.entry_before_bytes = segment.size() - at;
  }
  return segment;
}

}  // namespace litefs::fuzz
