#include "web/monitor.h"

#include "json/json.h"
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

}  // namespace

Status Monitor::metrics(const HttpExchangePtr& exchange) {
  const std::string pattern = TRY(parameter(*exchange, "match", parse_pattern)).value_or("*");
  return reporter_.answer(exchange, kMetricsType, [this, pattern](const NodeReport& report) {
    wals_.refresh(node_);
    return metrics_text(node_, report, wals_, pattern);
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
