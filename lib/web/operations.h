// The typed operations of a node. Each struct is one operation: its fields are the request, `Answer` is the result, and
// kMethod and kPath are the HTTP route. The table in api.cc gives each operation its role and its function.
//
// NodeClient::run() calls an operation. In the node's own process it passes the struct to the function. From any other
// process it sends HTTP (operation_http.h) to DATA/api.sock or to the port.
//
// Routes below /local/ exist only on DATA/api.sock, which only the node's user and root can open. They are private to
// one release, unlike the routes of docs/reference/http-api.md. Thread rule: plain values.
#pragma once

#include <any>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "json/fields.h"
#include "node/admin/pieces.h"
#include "node/core/feed_control.h"
#include "node/status/status_view.h"

namespace litefs::op {

inline constexpr std::string_view kLocalPrefix = "/local/";
inline constexpr const char* kJson = "application/json";
inline constexpr const char* kText = "text/plain; charset=utf-8";

// One call of an operation. The operation's function either returns an error, or calls `reply` once on the web loop.
template <class Op>
struct Call {
  Op request;
  std::function<void(Result<typename Op::Answer>)> reply;
  // Becomes true when the caller stops waiting. Any thread may read it.
  std::shared_ptr<std::atomic<bool>> is_abandoned = std::make_shared<std::atomic<bool>>(false);
};

// A call from the node's own process, on its way to the table.
struct DirectCall {
  std::string_view method;
  std::string_view path;
  std::string target;  // for the audit log
  std::any call;       // a Call<Op>
  std::function<void(const Error&)> refuse;
};

// ---- reports ----

// Answers as status_reply() does; without a view, with the plain JSON.
struct GetStatus {
  static constexpr std::string_view kMethod = "GET", kPath = "/status";
  using Answer = std::string;
  std::optional<StatusView> view{};

  const char* content_type() const { return view ? kText : kJson; }
};
void describe(fields::Is<GetStatus> auto& op, auto field) { field("view", op.view); }

// Answers with the lease and its members: as a table if the view is "text", otherwise as JSON.
struct GetCluster {
  static constexpr std::string_view kMethod = "GET", kPath = "/cluster";
  using Answer = std::string;
  std::optional<std::string> view{};

  const char* content_type() const { return view ? kText : kJson; }
};
void describe(fields::Is<GetCluster> auto& op, auto field) { field("view", op.view); }

// Answers with the JSON of one database, after capturing all its commits.
struct GetDatabase {
  static constexpr std::string_view kMethod = "GET", kPath = "/databases/{name}";
  using Answer = std::string;
  std::string name{};
};
void describe(fields::Is<GetDatabase> auto& op, auto field) { field("name", op.name); }

struct MetricSample {
  std::string name{};
  std::string labels{};  // as between Prometheus's braces: db="app.db"
  double value = 0;
};
void describe(fields::Is<MetricSample> auto& sample, auto field) {
  field("name", sample.name);
  field("labels", sample.labels);
  field("value", sample.value);
}

struct Metrics {
  std::string text{};  // as GET /metrics has it
  std::vector<MetricSample> samples{};
};
void describe(fields::Is<Metrics> auto& metrics, auto field) {
  field("text", metrics.text);
  field("samples", metrics.samples);
}

struct GetMetrics {
  static constexpr std::string_view kMethod = "GET", kPath = "/local/metrics";
  using Answer = Metrics;
  bool wants_samples = false;  // in place of the text
};
void describe(fields::Is<GetMetrics> auto& op, auto field) { field("samples", op.wants_samples); }

// Opens a stream of changed rows. Only for direct calls: over HTTP, ChangesApi::follow() serves the route.
struct FollowFeed {
  static constexpr std::string_view kMethod = "GET", kPath = "/databases/{name}/changes";
  // As FeedStream::read(), but it waits a moment for new commits if there is nothing to read.
  using Answer = std::function<Result<FeedStream::Piece>()>;
  FeedRequest feed{};
};
void describe(fields::Is<FollowFeed> auto& op, auto field) { field("name", op.feed.database); }

// ---- durability and the backup ----

struct LossMark {
  std::string mark{};                         // changes whenever the node quarantines writes
  std::optional<int64_t> last_loss_ms_ago{};  // nothing: the node never has
};
void describe(fields::Is<LossMark> auto& answer, auto field) {
  field("mark", answer.mark);
  field("last_loss_ms_ago", answer.last_loss_ms_ago, {.is_omitted_if_null = true});
}

struct GetLossMark {
  static constexpr std::string_view kMethod = "GET", kPath = "/sync";
  using Answer = LossMark;
};
void describe(fields::Is<GetLossMark> auto& /*op*/, auto /*field*/) {}

struct Synced {
  std::string durability{};
  bool has_waited = false;
};
void describe(fields::Is<Synced> auto& answer, auto field) {
  field("durability", answer.durability);
  field("has_waited", answer.has_waited);
}

// Waits until all commits so far have reached the durability level. kDiverged: writes were lost since the mark.
struct Sync {
  static constexpr std::string_view kMethod = "POST", kPath = "/sync";
  using Answer = Synced;
  std::chrono::milliseconds timeout{0};  // 0: durability.timeout
  std::optional<std::string> since{};    // a LossMark's mark
  std::string caller{};                  // identifies a job that has no mark
};
void describe(fields::Is<Sync> auto& op, auto field) {
  field("timeout", op.timeout);
  field("since", op.since);
  field("caller", op.caller);
}

// Answers with the JSON of the backup's status. kNotFound: no backup is configured.
struct GetBackup {
  static constexpr std::string_view kMethod = "GET", kPath = "/backup";
  using Answer = std::string;
  std::string name{};   // adds the newest position of this database that can be restored
  bool audits = false;  // the primary first checks that the bucket has what a restore needs

  static const char* content_type() { return kJson; }
};
void describe(fields::Is<GetBackup> auto& op, auto field) {
  field("name", op.name);
  field("audit", op.audits);
}

// Uploads at once, as BackupControl::sync() does, and then answers like GetBackup.
struct SyncBackup {
  static constexpr std::string_view kMethod = "POST", kPath = "/backup/sync";
  using Answer = std::string;
  std::string name{};
  std::optional<TxId> txid{};
  std::chrono::milliseconds timeout{60'000};
  std::string suspects{};  // keys of objects that may be damaged, separated by commas

  static const char* content_type() { return kJson; }
};
void describe(fields::Is<SyncBackup> auto& op, auto field) {
  field("name", op.name);
  field("txid", op.txid);
  field("timeout", op.timeout);
  field("suspects", op.suspects);
}

// ---- roles: each answers with a sentence that says what was done ----

struct Promote {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/promote";
  using Answer = std::string;
  bool force = false;
};
void describe(fields::Is<Promote> auto& op, auto field) { field("force", op.force); }

struct HandOff {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/handoff";
  using Answer = std::string;
  std::string node{};  // a host name or an id; empty: the primary chooses
};
void describe(fields::Is<HandOff> auto& op, auto field) { field("node", op.node); }

struct ControlApplication {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/app";
  using Answer = std::string;
  std::string action{};  // stop, start or restart
};
void describe(fields::Is<ControlApplication> auto& op, auto field) { field("action", op.action); }

struct ChangeMembers {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/cluster/change";
  using Answer = std::string;
  std::string action{};      // init, join, add, remove or recover
  std::string node{};        // a URL for join and add; for remove also a host name or an id
  std::string cluster_id{};  // for join
  bool is_non_voter = false;
};
void describe(fields::Is<ChangeMembers> auto& op, auto field) {
  field("action", op.action);
  field("node", op.node);
  field("cluster-id", op.cluster_id);
  field("non-voter", op.is_non_voter);
}

// ---- databases ----

// How an application opens this node's databases. An import writes the same way.
struct DatabaseAccess {
  enum class Way : uint8_t { kVfs, kMount, kPlainFiles };
  Way way = Way::kVfs;
  std::string mount{};  // the mount point, with kMount
};
inline auto names_of(DatabaseAccess::Way /*way*/) { return std::array{"vfs", "mount", "plain-files"}; }
void describe(fields::Is<DatabaseAccess> auto& access, auto field) {
  field("way", access.way);
  field("mount", access.mount);
}

// Succeeds if an application may replace the database now.
struct CheckImport {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/check-import";
  using Answer = DatabaseAccess;
  std::string name{};
};
void describe(fields::Is<CheckImport> auto& op, auto field) { field("name", op.name); }

// Succeeds unless a deletion of the database could not be undone (ErrorCause::kNotKept). The answer is empty.
struct CheckKeepable {
  static constexpr std::string_view kMethod = "GET", kPath = "/local/check-keepable";
  using Answer = std::string;
  std::string name{};
};
void describe(fields::Is<CheckKeepable> auto& op, auto field) { field("name", op.name); }

// Answers with TXID/CHECKSUM, once all commits of the database are captured.
struct CapturePosition {
  static constexpr std::string_view kMethod = "GET", kPath = "/local/position";
  using Answer = std::string;
  std::string name{};
};
void describe(fields::Is<CapturePosition> auto& op, auto field) { field("name", op.name); }

// Answers with the path on the mount that the caller must unlink. If the answer is empty, the deletion is complete.
struct Delete {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/delete";
  using Answer = std::string;
  std::string name{};
};
void describe(fields::Is<Delete> auto& op, auto field) { field("name", op.name); }

// Streams the frames of node/admin/export_stream.h. Unlike GET /export, it needs no disk space on the node.
struct Export {
  static constexpr std::string_view kMethod = "GET", kPath = "/local/export";
  using Answer = Pieces;
  std::string name{};

  static const char* content_type() { return "application/octet-stream"; }
};
void describe(fields::Is<Export> auto& op, auto field) { field("name", op.name); }

// Streams the lines of node/verify_work.h. The node runs one such verification at a time.
struct Verify {
  static constexpr std::string_view kMethod = "POST", kPath = "/verify";
  using Answer = Pieces;
  std::string name{};  // empty: all databases

  static const char* content_type() { return "application/x-ndjson"; }
};
void describe(fields::Is<Verify> auto& op, auto field) { field("name", op.name); }

// As Verify, but several may run at once, and http.control does not apply.
struct VerifyLocally {
  static constexpr std::string_view kMethod = "POST", kPath = "/local/verify";
  using Answer = Pieces;
  std::string name{};
};
void describe(fields::Is<VerifyLocally> auto& op, auto field) { field("name", op.name); }

}  // namespace litefs::op
