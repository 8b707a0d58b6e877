#include "node/incidents/timeline_file.h"

#include <sstream>

#include "json/fields.h"

namespace litefs {
namespace {

// Begins with a line end, as the line before may be torn.
std::string event_lines(const std::vector<TimelineEvent>& events) {
  std::string text = "\n";
  for (const TimelineEvent& event : events) {
    JsonWriter json(JsonWriter::Layout::kOneLine);
    fields::write(json, event);
    text += json.take();
  }
  return text;
}

}  // namespace

Result<EventTimeline> TimelineFile::load() {
  EventTimeline timeline;
  if (!TRY(files_.exists(path_))) return timeline;
  const Bytes bytes = TRY(files_.read_all(path_, kBytesMax));
  std::istringstream lines(std::string(bytes.begin(), bytes.end()));
  for (std::string line; std::getline(lines, line);) {
    if (line.empty()) continue;
    ++lines_;
    if (std::optional<TimelineEvent> event = read_event(Json::parse_written(line).value_or(Json())))
      timeline.merge(*std::move(event));
  }
  stored_version_ = timeline.version();
  return timeline;
}

Status TimelineFile::store(const EventTimeline& timeline) {
  const std::vector<TimelineEvent> news = timeline.since(stored_version_);
  if (news.empty()) return {};
  if (lines_ + news.size() > kLinesMax) {
    TRY(replace(timeline.since(0)));
  } else {
    if (!file_) file_ = TRY(open_private(path_));
    const uint64_t end = TRY(file_->info()).size_bytes;
    TRY(file_->write_at(end, as_bytes(event_lines(news))));
    lines_ += news.size();
  }
  stored_version_ = timeline.version();
  return {};
}

Result<std::unique_ptr<File>> TimelineFile::open_private(const std::string& path) {
  std::unique_ptr<File> file = TRY(files_.open(path, OpenMode::kCreate));
  const FileInfo info = TRY(file->info());
  // Some file systems have no modes.
  if (info.size_bytes == 0) static_cast<void>(files_.set_owner(path, info.uid, info.gid, 0600).ok());
  return file;
}

Status TimelineFile::replace(const std::vector<TimelineEvent>& events) {
  const std::string next = path_ + ".new";
  TRY(files_.remove_if_there(next));
  std::unique_ptr<File> file = TRY(open_private(next));
  TRY(file->write_at(0, as_bytes(event_lines(events))));
  TRY(file->sync());
  TRY(files_.rename(next, path_));
  file_ = std::move(file);
  lines_ = events.size();
  return {};
}

}  // namespace litefs
