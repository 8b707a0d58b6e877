// LiteFS's transaction files, and the LZ4 in them.
#include "migrate/ltx.h"

#include <lz4frame.h>

#include <filesystem>
#include <fstream>

#include "test.h"
#include "migrate/lz4_frame.h"

namespace litefs::test {
namespace {

constexpr size_t kPageBytes = 512;
constexpr const char* kName = "0000000000000001-0000000000000006.ltx";

void put_be(std::string& out, uint64_t value, int bytes) {
  while (bytes-- > 0) out.push_back(static_cast<char>(value >> 8 * bytes));
}

std::string two_pages() {
  std::string body;
  for (char page : {'5', '6'}) {
    put_be(body, static_cast<uint64_t>(page - '4'), 4);
    body.append(kPageBytes, page);
  }
  return body.append(4, '\0');
}

std::string le32(size_t value) {
  std::string text;
  for (int i = 0; i < 4; ++i) text.push_back(static_cast<char>(value >> 8 * i));
  return text;
}

// The same in one LZ4 block: each page is its number, a byte, and a match of one byte's distance.
std::string packed() {
  std::string block;
  for (char page : {'5', '6'}) {
    block += std::string("\x5f\0\0\0", 4) + static_cast<char>(page - '4') + page + std::string("\x01\0", 2);
    block += "\xff" + std::string(1, static_cast<char>(kPageBytes - 1 - 4 - 15 - 255));
  }
  block += std::string("\x40\0\0\0\0", 5);
  return std::string("\x04\x22\x4d\x18\x60\x40\x82", 7) + le32(block.size()) + block + std::string(4, '\0');
}

// A file that stands in the tests of superfly/ltx's users, with this checksum at its end.
std::string transaction_file(const std::string& body) {
  std::string file = "LTX1";
  for (uint64_t field : {1u, 512u, 2u}) put_be(file, field, 4);
  for (uint64_t field : {1u, 6u}) put_be(file, field, 8);
  file.resize(100);
  file += body;
  put_be(file, 0xad2dffe333333333, 8);
  put_be(file, 0xbb0e2065ff682755, 8);
  return file;
}

// A frame with all the checksums that the format has.
std::string checked_frame(const std::string& content) {
  LZ4F_preferences_t preferences{};
  preferences.frameInfo.contentChecksumFlag = LZ4F_contentChecksumEnabled;
  preferences.frameInfo.blockChecksumFlag = LZ4F_blockChecksumEnabled;
  std::string frame(LZ4F_compressFrameBound(content.size(), &preferences), '\0');
  frame.resize(LZ4F_compressFrame(frame.data(), frame.size(), content.data(), content.size(), &preferences));
  return frame;
}

struct Directory {
  TempDir dir;
  std::unique_ptr<FileSystem> files = posix_file_system();

  Status apply(const std::string& file) {
    std::ofstream(dir.file(kName), std::ios::binary | std::ios::trunc) << file;
    std::filesystem::remove(dir.file("database"));
    std::unique_ptr<LtxFile> ltx = TRY(LtxFile::open_newest(*files, dir.path()));
    return ltx->apply(*TRY(files->open(dir.file("database"), OpenMode::kCreate)));
  }
  std::string database() {
    const Bytes bytes = files->read_all(dir.file("database"), 1 << 20).value();
    return std::string(bytes.begin(), bytes.end());
  }
};

}  // namespace

TEST_CASE("a transaction file of LiteFS's is applied, whether its blocks are packed or not") {
  Directory directory;
  std::string stored = std::string("\x04\x22\x4d\x18\x60\x40\x82", 7) + le32(two_pages().size() | 1u << 31);
  stored += two_pages() + std::string(4, '\0');
  for (const std::string& body : {stored, packed()}) {
    const Status applied = directory.apply(transaction_file(body));
    CHECK_MESSAGE(applied.ok(), (applied.ok() ? "" : applied.error().message()));
    CHECK(directory.database() == std::string(kPageBytes, '5') + std::string(kPageBytes, '6'));
  }
}

TEST_CASE("a damaged transaction file is an error, or the right pages all the same") {
  Directory directory;
  const std::string whole = transaction_file(packed());
  for (size_t size = 0; size < whole.size(); ++size) CHECK_FALSE(directory.apply(whole.substr(0, size)).ok());
  for (size_t bit = 0; bit < 8 * whole.size(); ++bit) {
    CAPTURE(bit);
    std::string damaged = whole;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    // A match with another distance may give the same bytes.
    if (!directory.apply(damaged).ok()) continue;
    CHECK(directory.database() == std::string(kPageBytes, '5') + std::string(kPageBytes, '6'));
  }
}

TEST_CASE("every bit of an LZ4 frame with checksums is checked") {
  Directory directory;
  const std::string frame = checked_frame(two_pages());
  REQUIRE(directory.apply(transaction_file(frame)).ok());
  for (size_t bit = 0; bit < 8 * frame.size(); ++bit) {
    CAPTURE(bit);
    std::string damaged = frame;
    damaged[bit / 8] = static_cast<char>(damaged[bit / 8] ^ 1 << bit % 8);
    CHECK_FALSE(directory.apply(transaction_file(damaged)).ok());
  }
  CHECK_FALSE(directory.apply(transaction_file(checked_frame(two_pages() + "more"))).ok());
}

TEST_CASE("an LZ4 frame of many blocks is read in parts of any size") {
  std::string content;
  for (uint64_t i = 0; content.size() < 600'000; ++i) content += std::to_string(i * i * i);
  Directory directory;
  std::ofstream(directory.dir.file("frame"), std::ios::binary) << "head" << checked_frame(content);
  const std::unique_ptr<File> file = directory.files->open(directory.dir.file("frame"), OpenMode::kReadOnly).value();
  Lz4FrameReader reader(*file, 4);
  Bytes found(content.size());
  for (size_t at = 0, part = 1; at < found.size(); at += part, part *= 3) {
    REQUIRE(reader.read(MutableByteView(found).subspan(at, std::min(part, found.size() - at))).ok());
  }
  CHECK(reader.finish().ok());
  CHECK(found == Bytes(content.begin(), content.end()));
  CHECK_FALSE(reader.read(found).ok());
}

}  // namespace litefs::test
