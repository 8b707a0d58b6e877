#include "web/monitor.h"

#include "base/json_writer.h"
#include "json/json.h"
#include "node/core/disk_monitor.h"
#include "node/node.h"
#include "node/status_reporter.h"
#include "tls/crypto.h"
#include "web/answers.h"
#include "web/metrics_text.h"
#include "web/overview.h"

namespace litefs {
namespace {

constexpr char kPageHtml[] =
#include <page.html.h>
    ;
constexpr char kPageStyle[] =
#include <page.css.h>
    ;
constexpr char kPageScript[] =
#include <page.js.h>
    ;

// The page reaches nothing but its node, and the browser refuses to take any text for HTML.
void add_page_headers(HttpExchange& exchange, const std::string& script_source, const std::string& style_source) {
  exchange.add_header("Content-Security-Policy",
                      "default-src 'none'; script-src " + script_source + "; style-src " + style_source +
                          "; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; "
                          "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'");
  exchange.add_header("X-Content-Type-Options", "nosniff");
  exchange.add_header("Cache-Control", "no-cache");
}

Status respond_page_file(HttpExchange& exchange, const std::string& type, std::string_view text) {
  add_page_headers(exchange, "'self'", "'self'");
  exchange.respond(200, type + "; charset=utf-8", text);
  return {};
}

// How a policy names an inline script or style.
std::string hash_source(std::string_view text) {
  const Digest digest = sha256(as_bytes(text));
  return "'sha256-" + Json::base64(std::string(digest.begin(), digest.end())).text() + "'";
}

std::string page_in_one_piece() {
  std::string html = kPageHtml;
  const auto replace = [&html](std::string_view element, const std::string& inlined) {
    const size_t at = html.find(element);
    CHECK(at != std::string::npos);
    html.replace(at, element.size(), inlined);
  };
  replace(R"(<script type="module" src="page.js">)", std::string(R"(<script type="module">)") + kPageScript);
  replace(R"(<link rel="stylesheet" href="page.css">)", std::string("<style>") + kPageStyle + "</style>");
  return html;
}

Status check_cluster_view(const op::GetCluster& request) {
  return !request.view || request.view == "text" ? Status() : Error(ErrorCode::kInvalid, "view: is not 'text'");
}

std::string render_cluster(const op::GetCluster& request, const NodeStatus& status) {
  if (request.view) return "cluster " + hex16(status.cluster_id) + "\n" + lease_text(status.lease);
  JsonWriter json;
  fields::write(json.begin_object().key("cluster_id").value(hex16(status.cluster_id)).key("lease"), status.lease);
  return json.end_object().take();
}

}  // namespace

std::optional<LocalFilesStatus> Monitor::local_files() const {
  if (node_.options().fuse_other_files != OtherFiles::kLocal) return std::nullopt;
  return count_local_files(node_.environment().files, node_.options().data_dir);
}

std::string Monitor::render(const op::GetStatus& request, NodeStatus status) const {
  if (!request.view) return status_json(status);
  return status_reply(std::move(status), *request.view, node_.environment().clock.wall_ms());
}

Status Monitor::run(const op::Call<op::GetStatus>& call) {
  const auto report = [this, call](const std::optional<LocalFilesStatus>& files) {
    node_.reporter().post_status(threads_.reply_to<NodeStatus>([this, call, files](NodeStatus status) {
      status.local_files = files;
      call.reply(render(call.request, std::move(status)));
    }));
  };
  const bool counts_files = node_.options().fuse_other_files == OtherFiles::kLocal && !node_.disk().is_stalled() &&
                            !threads_.is_stopping() && threads_.ensure_worker();
  counts_files ? threads_.work([this] { return local_files(); }, report) : report(std::nullopt);
  return {};
}

Status Monitor::run(const op::Call<op::GetCluster>& call) {
  TRY(check_cluster_view(call.request));
  node_.reporter().post_status(threads_.reply_to<NodeStatus>(
      [call](const NodeStatus& status) { call.reply(render_cluster(call.request, status)); }));
  return {};
}

Status Monitor::run(const op::Call<op::GetMetrics>& call) {
  const auto measure = [this, wants_samples = call.request.wants_samples]() -> Result<op::Metrics> {
    WalSizes wals;  // wals_ belongs to the shared reports
    wals.refresh(node_);
    return collect_metrics(node_, reporter_.of_node(), wals, "*", wants_samples);
  };
  threads_.work(measure, call.reply);
  return {};
}

Status Monitor::share_report(const HttpExchangePtr& exchange, const op::GetStatus& request, Audience audience) {
  const auto with_files = [this, request](const NodeReport& report) {
    NodeStatus status = report.status;
    status.local_files = local_files();
    return render(request, std::move(status));
  };
  return reporter_.answer(exchange, request.content_type(), with_files, audience);
}

Status Monitor::share_report(const HttpExchangePtr& exchange, const op::GetCluster& request, Audience audience) {
  TRY(check_cluster_view(request));
  const auto render = [request](const NodeReport& report) { return render_cluster(request, report.status); };
  return reporter_.answer(exchange, request.content_type(), render, audience);
}

Status Monitor::metrics(const HttpExchangePtr& exchange) {
  const std::string pattern = TRY(parameter(*exchange, "match", parse_pattern)).value_or("*");
  return reporter_.answer(exchange, kMetricsType, [this, pattern](const NodeReport& report) {
    wals_.refresh(node_);
    return collect_metrics(node_, report, wals_, pattern, /*wants_samples=*/false).text;
  });
}

Status Monitor::overview(const HttpExchangePtr& exchange, Audience audience) {
  const OverviewQuery query = TRY(overview_query(*exchange));
  const auto render = [this, query](const NodeReport& report) {
    wals_.refresh(node_);
    return overview_json(node_, report, wals_, query);
  };
  return reporter_.answer(exchange, kJsonType, render, audience);
}

void Monitor::ask_for_token(HttpExchange& exchange) {
  add_page_headers(exchange, hash_source(kPageScript), hash_source(kPageStyle));
  exchange.respond(401, "text/html; charset=utf-8", page_in_one_piece());
}

Status Monitor::page(HttpExchange& exchange) { return respond_page_file(exchange, "text/html", kPageHtml); }
Status Monitor::style(HttpExchange& exchange) { return respond_page_file(exchange, "text/css", kPageStyle); }
Status Monitor::script(HttpExchange& exchange) { return respond_page_file(exchange, "text/javascript", kPageScript); }

}  // namespace litefs
