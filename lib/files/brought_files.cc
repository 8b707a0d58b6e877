#include "files/brought_files.h"

#include "base/text.h"
#include "base/time_text.h"
#include "node/authority/found_file.h"

namespace litefs {
namespace {

// A start reads so many files only for their fingerprints. Configurations are small, and near the top.
constexpr size_t kFingerprintedFilesMax = 2000;
constexpr size_t kConflictsShownMax = 5;

// An entrypoint makes these anew at each start.
bool is_of_one_run(const std::string& path) {
  return is_named_as_log(path) || path.ends_with(".pid") || path.ends_with(".lock");
}

// `hashes` are those of the file's whole chunks.
std::string fingerprint_of(const std::string& path, const std::string& hashes) {
  return chunk_hash(as_bytes(chunk_hash(as_bytes(path)) + hashes));
}

// The archive has this one too if the file has won a conflict.
std::string as_chosen(const std::string& fingerprint) { return fingerprint + "+"; }

std::string version_text(uint64_t size_bytes, int64_t mtime_ns) {
  return std::to_string(size_bytes) + " bytes of " + rfc3339_text(mtime_ns / 1'000'000);
}

}  // namespace

Result<BroughtFiles::Content> BroughtFiles::read(const std::string& path, const FileStamp& stamp,
                                                 const std::optional<FileEntry>& stored) {
  const Place place = TRY(parts_.tree.place(path));
  const Descriptor file = TRY(place.open(FileEntry::Kind::kFile));
  const bool splits = stored && has_split_tail(stored->content, stored->size_bytes);
  std::string whole, hashes;
  TRY(place.read_chunks(file.get(), 0, stamp.size_bytes, [&](ByteView chunk) {
    const std::string hash = chunk_hash(chunk);
    whole += hash;
    hashes += splits ? hashes_of_chunk(chunk, true) : hash;
    parts_.queue.add_progress();
    return Status();
  }));
  ++readings_;
  return Content{fingerprint_of(path, whole), stored && hashes == stored->content};
}

Result<bool> BroughtFiles::judge(Archive& archive, const std::string& path, const FileStamp& stamp,
                                 const std::optional<FileEntry>& stored) {
  if (is_of_one_run(path) || parts_.tree.use_of(path) != FileTree::Use::kOrdinary) return false;
  const bool is_small = stamp.size_bytes <= kChunkBytes, has_rival = stored && stored->kind == FileEntry::Kind::kFile;
  // If the application has never changed a version that the owner has chosen, any difference is a deploy's.
  const bool is_rival_chosen =
      has_rival && TRY(archive.has_fingerprint(as_chosen(fingerprint_of(path, stored->content)))).value_or(false);
  // Reproducible images give all versions of a file one time, so only a large copy is trusted by its time and size.
  const bool may_be_news = has_rival && (is_rival_chosen || stamp.mtime_ns >= stored->mtime_ns) &&
                           (is_small || stamp.mtime_ns != stored->mtime_ns || stamp.size_bytes != stored->size_bytes);
  if (!may_be_news && ((!is_small && stamp.size_bytes > spare_bytes_) || readings_ >= kFingerprintedFilesMax))
    return false;
  if (!may_be_news && !is_small) spare_bytes_ -= stamp.size_bytes;
  const Result<Content> content = read(path, stamp, stored);
  if (!content.ok()) return false;  // whoever handles the file meets the trouble again
  const auto choice = static_cast<OnConflict>(settings_.on_conflict);
  // Nothing says which files the images of release 0.4.0 have brought.
  const std::optional<bool> was_brought = TRY(archive.has_fingerprint(content.value().fingerprint));
  const bool is_known = !may_be_news || content.value().is_stored ||
                        (!is_rival_chosen && was_brought.value_or(choice != OnConflict::kFile));
  const FileVerdict verdict =
      judge_found_file({.content = is_known ? FoundFile::Content::kKnown : FoundFile::Content::kUnknown,
                        .elsewhere = Presence::kPresent,
                        .can_follow = !settings_.may_refuse && choice == OnConflict::kRefuse,
                        .choice = choice});
  if (verdict == FileVerdict::kRefuse) {
    if (conflicts_.empty() && stored) {
      first_conflict_ = "It has " + version_text(stamp.size_bytes, stamp.mtime_ns) + ", and the backup has " +
                        version_text(stored->size_bytes, stored->mtime_ns);
    }
    conflicts_.push_back(parts_.tree.shown(path));
  } else if (verdict != FileVerdict::kSetAside && was_brought != true) {
    fingerprints_.insert(content.value().fingerprint);
  }
  if (verdict == FileVerdict::kWrite) fingerprints_.insert(as_chosen(content.value().fingerprint));
  return verdict == FileVerdict::kWrite;
}

Status BroughtFiles::check_no_conflict() const {
  if (conflicts_.empty()) return {};
  const std::string first = shell_word(conflicts_.front());
  std::string text =
      first + " differs from the backup's file, and neither is known to be the newer one. " + first_conflict_;
  for (size_t i = 1; i < std::min(conflicts_.size(), kConflictsShownMax); ++i)
    text += (i == 1 ? ". The same holds for " : ", ") + shell_word(conflicts_[i]);
  if (conflicts_.size() > kConflictsShownMax)
    text += " and " + std::to_string(conflicts_.size() - kConflictsShownMax) + " more";
  return Error(ErrorCode::kExists,
               text + ". If each deploy brings its own, start with -exclude " +
                   shell_word(literal_pattern(conflicts_.front())) +
                   " (files.exclude). To take the file, start with '-on-conflict file' (data.on-conflict). To keep " +
                   "the backup's, as for a secret that an entrypoint generates, start with '-on-conflict backup'");
}

Status BroughtFiles::store(Archive& archive, const ArchiveRound& head) {
  TRY(archive.write(head, [&]() -> Status {
    for (const std::string& fingerprint : fingerprints_) TRY(archive.add_fingerprint(fingerprint));
    return {};
  }));
  fingerprints_.clear();
  return {};
}

}  // namespace litefs
