#include "repl/introduction.h"

#include <utility>

#include "repl/replica_connector.h"
#include "repl/session_times.h"

namespace litefs {

Introduction::Introduction(EventLoop& loop, const std::string& url, const wire::Hello& hello, Done done)
    : done_(std::move(done)),
      hello_(hello),
      timer_(loop.timer([this] { answer(Error(ErrorCode::kTimedOut, "no answer in time")); })) {
  timer_->start(kHelloDeadlineMs);
  const Result<std::string> address = address_of_url(url);
  // An address that cannot be one is answered like one where nobody is.
  dial_ = loop.connect_to_node(address.ok() ? address.value() : url, kHelloDeadlineMs,
                               [this](Result<std::unique_ptr<Stream>> stream) {
                                 if (!stream.ok()) return answer(stream.error());
                                 connected(std::move(stream).value());
                               });
}

void Introduction::connected(std::unique_ptr<Stream> stream) {
  stream_ = std::move(stream);
  StreamEvents events;
  events.on_data = [this](ByteView data) { received(data); };
  events.on_closed = [this](const Status& why) {
    const bool is_refused = !why.ok() && why.error().code() == ErrorCode::kInvalid;  // by TLS
    answer(is_refused ? why.error() : Error(ErrorCode::kUnavailable, "the connection was closed"));
  };
  stream_->start(std::move(events));
  stream_->write(ByteView(wire::kPreface));
  Bytes hello;
  hello_.append_to(hello);
  stream_->write(std::move(hello));
}

void Introduction::received(ByteView data) {
  has_spoken_ = true;
  if (welcome_) timer_->start(kHelloDeadlineMs);  // a long list of databases is coming
  reader_.feed(data);
  for (;;) {
    const Result<std::optional<wire::Frame>> frame = reader_.next();
    if (!frame.ok()) return answer(frame.error());
    if (!frame.value()) return;
    const Result<bool> is_last = take(*frame.value());
    if (!is_last.ok()) return answer(is_last.error());
    if (is_last.value()) return answer(*welcome_);
  }
}

// Whether the answer is whole.
Result<bool> Introduction::take(const wire::Frame& frame) {
  if (frame.type == wire::FrameType::kRefuse) {
    const wire::Refuse refuse = TRY(wire::Refuse::parse(frame.payload));
    primary_url_ = refuse.primary_url;
    return Error(ErrorCode::kInvalid, refuse.text);
  }
  if (!welcome_ && frame.type == wire::FrameType::kWelcome) {
    welcome_ = TRY(wire::Welcome::parse(frame.payload));
    return !wire::is_survey(hello_.kind);
  }
  if (!welcome_ || frame.type != wire::FrameType::kDatabasesHeld) return Error(ErrorCode::kCorrupt, "no welcome");
  const wire::DatabasesHeld page = TRY(wire::DatabasesHeld::parse(frame.payload));
  if (page.databases.empty() && !page.last) return Error(ErrorCode::kCorrupt, "an empty page amid its databases");
  databases_.insert(databases_.end(), page.databases.begin(), page.databases.end());
  if (databases_.size() > wire::kSurveyEntriesMax) return Error(ErrorCode::kCorrupt, "too many databases");
  return page.last;
}

void Introduction::answer(const Result<wire::Welcome>& there) {
  if (!done_) return;
  timer_->stop();
  const Done done = std::exchange(done_, nullptr);
  if (stream_) stream_->close();
  done(there, std::string(primary_url_));  // this may be gone afterwards
}

}  // namespace litefs
