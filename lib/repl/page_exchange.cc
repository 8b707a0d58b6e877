#include "repl/page_exchange.h"

#include <utility>

#include "changelog/page_codec.h"
#include "repl/replica_connector.h"
#include "repl/session_times.h"
#include "repl/wire.h"

namespace litefs {
namespace {

constexpr int64_t kPageExchangeMaxMs = 30'000;
constexpr size_t kPageClientsMax = 4;
constexpr size_t kPageQuestionBytesMax = 8192;
constexpr size_t kPageLengthBytes = 4;
constexpr size_t kPageAnswerHeadBytes = 8;

Bytes page_question(const PagesWanted& wanted) {
  Bytes question(kPageLengthBytes);
  ByteWriter writer(question);
  writer.le64(wanted.cluster_id);
  writer.string(wanted.database);
  writer.varint(wanted.pages.size());
  for (const auto& [pgno, hash] : wanted.pages) {
    writer.le32(pgno);
    writer.le64(hash.value);
  }
  store_le32(question.data(), static_cast<uint32_t>(question.size() - kPageLengthBytes));
  return question;
}

Result<PagesWanted> parse_page_question(ByteView question) {
  ByteReader reader(question, "a question for pages");
  PagesWanted wanted;
  wanted.cluster_id = TRY(reader.le64());
  wanted.database = TRY(reader.string(wire::kNameBytesMax));
  const uint64_t count = TRY(reader.varint());
  if (count > PagesWanted::kPagesMax) return Error(ErrorCode::kCorrupt, "too many pages are asked for");
  for (uint64_t i = 0; i < count; ++i) {
    const Pgno pgno = TRY(reader.le32());
    if (pgno == 0) return Error(ErrorCode::kCorrupt, "page 0 is asked for");
    wanted.pages[pgno].value = TRY(reader.le64());
  }
  return wanted;
}

Bytes page_answer(const PageImages& images) {
  Bytes answer;
  ByteWriter writer(answer);
  for (const auto& [pgno, image] : images) {
    writer.le32(pgno);
    writer.le32(static_cast<uint32_t>(image.size()));
    writer.bytes(image);
  }
  return answer;
}

}  // namespace

PageRequest::PageRequest(EventLoop& loop, const std::string& url, const PagesWanted& wanted, Done done)
    : done_(std::move(done)), wanted_(wanted), deadline_(loop.timer([this] { answer(); })) {
  deadline_->start(kPageExchangeMaxMs);
  const Result<std::string> address = address_of_url(url);
  dial_ = loop.connect_to_node(address.ok() ? address.value() : url, kHelloDeadlineMs,
                               [this](Result<std::unique_ptr<Stream>> stream) {
                                 if (!stream.ok()) return answer();
                                 connected(std::move(stream).value());
                               });
}

void PageRequest::connected(std::unique_ptr<Stream> stream) {
  stream_ = std::move(stream);
  StreamEvents events;
  events.on_data = [this](ByteView data) {
    received_.insert(received_.end(), data.begin(), data.end());
    if (received_.size() > wanted_.pages.size() * (kPageAnswerHeadBytes + kPageBytesMax)) answer();
  };
  events.on_closed = [this](const Status&) { answer(); };
  stream_->start(std::move(events));
  stream_->write(ByteView(kPagesPreface));
  stream_->write(page_question(wanted_));
}

void PageRequest::answer() {
  if (!done_) return;
  deadline_->stop();
  if (stream_) stream_->close();
  PageImages images;
  for (ByteView rest = received_; rest.size() >= kPageAnswerHeadBytes;) {
    const Pgno pgno = load_le32(rest.data());
    const size_t length = load_le32(rest.data() + sizeof pgno);
    rest = rest.subspan(kPageAnswerHeadBytes);
    if (length > rest.size() || !wanted_.pages.contains(pgno)) break;
    images[pgno].assign(rest.data(), rest.data() + length);
    rest = rest.subspan(length);
  }
  std::exchange(done_, nullptr)(images);  // this may be gone afterwards
}

void PageServer::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (clients_.size() >= kPageClientsMax) return;
  const uint64_t id = ++next_id_;
  Client& client = *(clients_[id] = std::make_shared<Client>());
  client.deadline = loop_.timer([this, id] { clients_.erase(uint64_t{id}); });
  client.deadline->start(kPageExchangeMaxMs);
  client.stream = std::move(stream);
  StreamEvents events;
  events.on_data = [this, id](ByteView data) { take(id, data); };
  events.on_closed = [this, id](const Status&) { clients_.erase(uint64_t{id}); };
  client.stream->start(std::move(events));
  take(id, received);
}

void PageServer::take(uint64_t id, ByteView data) {
  const std::shared_ptr<Client> client = clients_.at(id);
  if (client->has_asked) return;
  Bytes& question = client->question;
  question.insert(question.end(), data.begin(), data.end());
  if (question.size() < kPageLengthBytes) return;
  const size_t length = load_le32(question.data());
  if (length <= kPageQuestionBytesMax && question.size() - kPageLengthBytes < length) return;
  const Result<PagesWanted> wanted = parse_page_question(ByteView(question).subspan(kPageLengthBytes));
  if (length > kPageQuestionBytesMax || !wanted.ok()) {
    clients_.erase(id);
    return;
  }
  client->has_asked = true;
  find_(wanted.value(), [this, id, weak = std::weak_ptr<Client>(client)](const PageImages& images) {
    const std::shared_ptr<Client> waiting = weak.lock();
    if (!waiting) return;  // then this server may be gone, too
    waiting->stream->write(page_answer(images));
    waiting->stream->finish();
    clients_.erase(id);
  });
}

}  // namespace litefs
