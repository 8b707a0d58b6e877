#include "tools/cli/commands/cli_page.h"

#include "base/json_writer.h"
#include "base/text.h"
#include "base/time_text.h"
#include "config/values.h"
#include "tools/cli/commands/cli_security.h"

namespace litefs {
namespace {

constexpr std::chrono::minutes kPageLinkLife{15};
constexpr std::chrono::hours kPageLinkLifeMax{24};

// A node that listens on all addresses is named as its peers know it, since the browser may be on another machine.
Result<HostPort> page_address(const NodeClient& node, const Json& status) {
  if (node.is_remote()) return parse_http_url(node.url());
  if (status["addr"].text().empty())
    return Error(ErrorCode::kUnavailable, "the node has no port: set http.addr, or give 'litefs replicate' -addr");
  const HostPort listen = TRY(parse_address(status["addr"].text()));
  const HostPort here = reachable_here(listen);
  if (here.host == listen.host) return listen;
  for (const Json& member : status["lease"]["members"].items()) {
    Result<HostPort> advertised = parse_http_url(member["url"].text());
    if (advertised.ok() && member["node_id"].text() == status["node_id"].text()) return advertised;
  }
  return here;
}

}  // namespace

Result<int> page_command(CliCall& call) {
  const std::chrono::milliseconds life = TRY(call.duration("expires", kPageLinkLife));
  if (life.count() == 0 || life > kPageLinkLifeMax)
    return call.wrong_value("-expires: a link lasts from 1ms to 24h; 'litefs token new' makes longer tokens");
  NodeClient node = TRY(call.node());
  const Json status = TRY(node.summary());
  const std::string tls = status["security"]["tls"].text();
  const bool has_tls = !tls.empty() && tls != "off";
  std::string link = (has_tls ? "https://" : "http://") + TRY(page_address(node, status)).text() + "/";
  std::string expiry;
  if (has_tls) {
    const Token token = TRY(token_from_node(call, {AccessRole::kStatus, "page"}, life.count()));
    link += "#token=" + percent_encode(token.text);
    expiry = rfc3339_text(token.expires_ms);
  }
  if (call.has("json")) {
    call.out() << JsonWriter().begin_object().key("url").value(link).key("expires").value(expiry).end_object().take();
    return 0;
  }
  call.out() << link << std::endl;
  if (has_tls) call.err() << "Until " << expiry << ", whoever has this link can see the status, but no data.\n";
  if (tls == "secret")
    call.err() << "A browser warns of the certificate until it trusts what 'litefs secret ca' prints.\n";
  return 0;
}

}  // namespace litefs
