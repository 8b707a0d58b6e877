// One request's way through the proxy (docs/develop/proxy.md sections 1 and 3). It lives as long as its exchange.
// Thread rule: the proxy's loop.
#pragma once

#include "http/exchange.h"
#include "proxy/held_response.h"
#include "proxy/proxy_parts.h"
#include "proxy/upstream.h"
#include "proxy/withdrawal.h"

namespace litefs {

// Between nodes: this GET or HEAD is to be taken for a write, so that its cookie covers the files.
inline constexpr const char* kWritesHeader = "Litefs-Writes";

// From a client: this GET or HEAD is for this node's own application, as a container's probe is.
inline constexpr const char* kLocalHeader = "Litefs-Local";

inline constexpr const char* kUnreplicatedWriteText =
    "Proxy error: the write is not acknowledged, because the application's database is not replicated; set up litefs "
    "with -app-dir, or list the database in serve.databases";

inline bool is_get_or_head(const RequestHead& request) { return request.method == "GET" || request.method == "HEAD"; }

// Tells another node's proxy that no application has seen its request.
ResponseHead not_primary_response();

// A request that the application has got. A stop waits for it, and for a write's ticket a handoff does too.
class InApplication {
 public:
  InApplication(ProxyParts& parts, RequestGate::Ticket ticket)
      : count_(++parts.in_application), unanswered_(&++parts.unanswered), ticket_(std::move(ticket)) {}
  ~InApplication() {
    note_answer();
    --count_;
  }
  InApplication(const InApplication&) = delete;
  InApplication& operator=(const InApplication&) = delete;

  void allow_handoff() { ticket_.reset(); }
  void note_answer() {
    if (unanswered_) --*std::exchange(unanswered_, nullptr);
  }

 private:
  size_t& count_;
  size_t* unanswered_;  // null once the response has begun
  RequestGate::Ticket ticket_;
};

class Passage final : public UpstreamUser, public std::enable_shared_from_this<Passage> {
 public:
  enum class Kind { kPassthrough, kRead, kWrite };
  enum class From { kClient, kNode };

  Passage(ProxyParts& parts, HttpExchangePtr exchange, Kind kind, From from);
  void start();

 private:
  enum class Phase { kUnsent, kSent, kAnswered };
  enum class Awaited { kPosition, kPrimary, kApplication, kHandoff, kGate };  // the handoff bounds kGate
  struct Watch {
    std::string database;  // empty: only the node's role
    DatabaseWaits::Wait wait;
  };

  // A body up to this length is read before the request is sent, and kept, so that it can be sent to another primary.
  static constexpr size_t kKeptBodyBytesMax = 64u << 10;
  // With so much queued for one side, the other side is not read.
  static constexpr size_t kQueuedBytesMax = 64u << 10;
  // Nothing tells of a port that begins to listen.
  static constexpr int64_t kLookEveryMs = 50;
  // Less often, as thousands of streams may be open.
  static constexpr int64_t kWatchResponseEveryMs = 500;
  // A primary that has handed off has ended its application before. Only its last words may come.
  static constexpr int64_t kFormerActiveWaitMs = 3000;
  // For so long a node that has stopped tries a primary that was away before the stop.
  static constexpr int64_t kClosedWaitMs = 5000;
  // Not every application answers "Expect: 100-continue".
  static constexpr int64_t kContinueWaitMs = 500;
  // After so long without an answer from the primary, the connection may be dead.
  static constexpr int64_t kWithdrawAfterMs = 2000;
  // With such a lag the primary may be gone. A write would be left in doubt on a connection that has been quiet as long,
  // whereas it can wait for the next primary if a new connection fails.
  static constexpr int64_t kDoubtfulLagMs = 3000;
  // A replica that changes its source is without a connection for a moment, although there is a primary.
  static constexpr int64_t kReconnectMaxMs = 3000;
  // For so long a read waits for the lag to become known, before it goes to the primary.
  static constexpr int64_t kLagUnknownMs = 2000;
  // Some applications store a session after the head. But a response of unknown length may be a stream.
  static constexpr int64_t kStreamHeldMs = 100;
  // An application that cannot write its response may keep a lock, for which the end of the node's term waits.
  static constexpr int64_t kBlockedWriterMaxMs = 1000;

  void route();
  void route_stale_read();
  bool has_waited_for_position();
  void route_to_primary();
  void use(const Destination& destination, RequestGate::Ticket ticket = nullptr);
  void wait_for(Awaited awaited, const std::string& database = "");
  void count_wait();
  void look_again_and_again();
  void watch_primary();
  void withdraw(const Upstream& silent);
  void withdrawal_ended(Withdrawal::Outcome outcome, const std::shared_ptr<Upstream>& used);
  void fail_unanswered(bool is_node);
  void mark_writes_of_read(HttpHeaders& response);
  void send(RequestGate::Ticket ticket);
  void send_head_and_ask();
  void name_client();
  void name_visitor();
  void note_site();
  // Holds the response to a successful write, and refuses it if no database of the application is replicated.
  void check_coverage();
  void end_with_application();
  bool repeats_read(const Upstream& failed);
  void pass_on_close();
  void stream_body(bool is_chunked);
  std::shared_ptr<Upstream> release_upstream();
  void narrow_scope(const HttpHeaders& response);
  void pass_on(HeldResponse::Part part);
  void await_output(uint64_t number);
  Status check_files() const;
  void hold_for_strays();
  void check_strays();
  void strays_checked(StrayFiles::Change change);
  bool awaits_thaw(uint64_t number, const Error& why);
  void look_for_thaw();
  void await_term(OutputGate::Stamp now);
  bool may_outlast_term() const;
  void look_for_end_of_term();
  void go_on_as_replica(OutputGate::Stamp now);
  void drop_response();
  void output_failed(const Error& why);
  void output_waited(uint64_t number, const Status& waited);
  void release_held();
  bool may_read_response() const;
  void fail(int status, const std::string& line, const std::string& detail);
  void trace(const std::string& step);

  void upstream_connected() override { route(); }
  void upstream_failed(const Error& error) override;
  void upstream_drained() override { exchange_->resume_body(); }
  void interim_response(ResponseHead head) override;
  void response_began(ResponseHead head, BodyLength body_bytes) override;
  void response_part(ByteView part) override;
  void response_paused() override;
  void response_ended() override;

  ProxyParts& parts_;
  const HttpExchangePtr exchange_;
  RequestHead& request_;
  const Kind kind_;
  const From from_;
  const WriteCookie cookie_;
  const bool client_asks_first_;  // by "Expect: 100-continue"
  const bool keeps_body_;
  ProxyClient client_;
  Bytes kept_body_;
  Phase phase_ = Phase::kUnsent;
  std::shared_ptr<Upstream> upstream_;
  std::unique_ptr<Timer> timer_;
  std::optional<Watch> watch_;
  struct Waiting {
    std::map<Awaited, int64_t> since_ms{};
    std::optional<int64_t> uncounted_since_ms{};  // the first wait_for(), until count_wait()
    std::optional<int64_t> connected_ms{};        // when the node was last seen to reach its primary
    StrayFiles::Change stray{};                   // during a run here, which has therefore been dropped
    bool needs_same_run = false;                  // of the application, so it does not wait for a restart
    bool prefers_primary = false;                 // but does not wait for one
  };
  Waiting waiting_;
  std::string last_failure_;
  // While this exists, the response of a replica's application is held.
  struct StrayCheck {
    std::unique_ptr<Timer> timer{};
    bool is_asked = false;
    bool covers_term = false;  // the read has run on a primary, where changes to caches last too
  };
  // Of the last time that the request was sent.
  struct Sent {
    int64_t at_ms = 0;
    int64_t primary_seen_ms = 0;
    uint64_t bytes_read = 0;  // from that primary, at the last look
    uint64_t move_count = 0;
    std::optional<OutputGate::Stamp> stamp{};  // nothing: its response does not wait here
    std::vector<std::string> scope{""};        // the databases that the response waits for; an empty name is all
    uint64_t refused_files = 0;  // ProxyParts::refused_files() at that time
    ApplicationState application{};
    std::optional<uint64_t> unasked_part{};    // the last that is held, if the output gate has not been asked for it
    std::optional<uint64_t> commit_count{};    // ProxyPositions', for a read that may write
    std::optional<Position> files{};           // ProxyPositions::position_of_files(), for such a read
    std::optional<StrayFiles::Stamp> strays{};
    std::optional<StrayCheck> stray_check{};
    BodyLength body_bytes{};  // of the response
    RequestGate::Stream streamed_write{};
    std::shared_ptr<Withdrawal> withdrawal{};
    int64_t withdraws_at_ms = INT64_MAX;
    bool was_primary_silent = false;
    bool awaits_cookie = false;
    bool awaits_coverage = false;
    bool is_success = false;
    bool is_endless = false;  // its response is a tunnel, or server-sent events
  };
  Sent sent_;
  // The output gate has refused parts of the response because the lease was late, and they wait for the next term.
  // Those of a read wait until a handoff has ended the term with all commits confirmed.
  struct Thaw {
    uint64_t last_part;
    Error why;
    int64_t since_ms;
    std::unique_ptr<Timer> timer;
  };
  std::optional<Thaw> thaw_;
  std::optional<InApplication> in_application_;
  HeldResponse held_{parts_.held_bytes};
  bool is_streaming_ = false;  // the request's body, which then cannot be sent again
  bool is_sent_whole_ = false;
  bool is_tunnel_ = false;
  bool is_repeated_ = false;
  bool has_asked_for_lease_ = false;
};

}  // namespace litefs
