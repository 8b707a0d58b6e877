#include "backup/format/format_object.h"

#include "base/stored_format.h"
#include "base/words.h"
#include "changelog/page_codec.h"
#include "tls/cipher.h"
#include "tls/secret.h"

namespace litefs {
namespace {

constexpr std::string_view kFormatHead = "litefs-backup ";
constexpr uint64_t kBackupVersion = 1;

Digest wrapping_key(const std::string& key) { return derive_key(key, "backup"); }

std::string identity_lines(const BackupFormat& format) {
  return std::string(kFormatHead) + std::to_string(kBackupVersion) + "\nid " + hex16(format.id) + "\ncluster " +
         hex16(format.cluster) + "\n";
}

std::string check_line(std::string_view text) { return "check " + hex16(page_hash(0, as_bytes(text)).value) + "\n"; }

std::optional<Digest> unwrap_data_key(const BackupFormat& format, const std::string& key) {
  for (const Bytes& wrapped : format.wrapped_keys) {
    const std::optional<Bytes> plain = decrypt(wrapping_key(key), identity_lines(format), wrapped);
    Digest data_key;
    if (!plain || plain->size() != data_key.size()) continue;
    std::copy(plain->begin(), plain->end(), data_key.begin());
    return data_key;
  }
  return std::nullopt;
}

Result<BackupFormat> parse_format_text(const std::string& text, const std::string& where) {
  Error damaged(ErrorCode::kCorrupt, where + " is damaged, or is not the file of a liblitefs backup");
  const size_t check_bytes = check_line("").size();
  if (!text.starts_with(kFormatHead) || text.size() < kFormatHead.size() + check_bytes) return damaged;
  const std::string body = text.substr(0, text.size() - check_bytes);
  if (!text.ends_with(check_line(body))) return damaged;
  Words in(std::string_view(body).substr(kFormatHead.size()));
  uint64_t version = 0;
  in.number(version);
  if (version > kBackupVersion) {
    return written_by_later_release(where + " (format version " + std::to_string(version) + ")");
  }
  BackupFormat format;
  std::string word;
  in.word(word).hex(format.id).word(word).hex(format.cluster);
  for (std::string wrapped; in.word(word).word(wrapped);)
    format.wrapped_keys.push_back(parse_hex(wrapped).value_or(Bytes()));
  if (format.encode() != text) return damaged;
  return format;
}

}  // namespace

BackupFormat BackupFormat::create(uint64_t cluster, const std::vector<std::string>& keys, Random& random) {
  BackupFormat format;
  format.id = random.nonzero_u64();
  format.cluster = cluster;
  if (!keys.empty()) random.fill(format.data_key.emplace());
  format.add_keys(keys, random);
  return format;
}

Result<BackupFormat> BackupFormat::decode(ByteView bytes, const std::vector<std::string>& keys,
                                          const std::string& where) {
  BackupFormat format = TRY(parse_format_text(std::string(bytes.begin(), bytes.end()), where));
  if (format.wrapped_keys.empty()) {
    if (keys.empty()) return format;
    return Error(ErrorCode::kInvalid, "a key is given, but " + where +
                                          " says that this backup is not encrypted: leave the key out, or begin an "
                                          "encrypted backup under another prefix");
  }
  if (keys.empty()) {
    return Error(ErrorCode::kInvalid,
                 where +
                     " says that this backup is encrypted, and no key is given: set LITEFS_BACKUP_KEY, "
                     "give a command -key-file, or give a node backup.key or backup.key-file");
  }
  for (const std::string& key : keys) {
    format.data_key = unwrap_data_key(format, key);
    if (format.data_key) return format;
  }
  return Error(ErrorCode::kInvalid, "the key is wrong: it opens none of the keys in " + where);
}

std::string BackupFormat::encode() const {
  std::string text = identity_lines(*this);
  for (const Bytes& wrapped : wrapped_keys) text += "key " + hex_text(wrapped) + "\n";
  return text + check_line(text);
}

bool BackupFormat::add_keys(const std::vector<std::string>& keys, Random& random) {
  const size_t before = wrapped_keys.size();
  for (const std::string& key : keys) {
    if (!data_key || unwrap_data_key(*this, key)) continue;
    wrapped_keys.push_back(encrypt(wrapping_key(key), identity_lines(*this), *data_key, random));
  }
  return wrapped_keys.size() != before;
}

}  // namespace litefs
