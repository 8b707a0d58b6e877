#include "web/monitor.h"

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
constexpr const char* kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

Status respond_page_file(HttpExchange& exchange, const std::string& type, std::string_view text) {
  exchange.add_header("Content-Security-Policy", kPagePolicy);
  exchange.add_header("X-Content-Type-Options", "nosniff");
  exchange.add_header("Cache-Control", "no-cache");
  exchange.respond(200, type + "; charset=utf-8", text);
  return {};
}

}  // namespace

Status Monitor::metrics(const HttpExchangePtr& exchange) {
  const std::string pattern = TRY(parameter(*exchange, "match", parse_pattern)).value_or("*");
  return reporter_.answer(exchange, kMetricsType, [this, pattern](const NodeReport& report) {
    wals_.refresh(node_);
    return metrics_text(node_, report, wals_, pattern);
  });
}

Status Monitor::overview(const HttpExchangePtr& exchange) {
  const OverviewQuery query = TRY(overview_query(*exchange));
  return reporter_.answer(exchange, kJsonType, [this, query](const NodeReport& report) {
    wals_.refresh(node_);
    return overview_json(node_, report, wals_, query);
  });
}

Status Monitor::page(HttpExchange& exchange) { return respond_page_file(exchange, "text/html", kPageHtml); }
Status Monitor::style(HttpExchange& exchange) { return respond_page_file(exchange, "text/css", kPageStyle); }
Status Monitor::script(HttpExchange& exchange) { return respond_page_file(exchange, "text/javascript", kPageScript); }

}  // namespace litefs
