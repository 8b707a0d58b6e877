// All that reads a client's or an application's bytes. Whatever the input:
// - it means the same however it is cut into pieces;
// - the head that the proxy makes of a request is one request, with the same framing;
// - a cookie that was read can be written, and read again;
// - a server's answers are well-formed, and it lets go of the connection.
#include <sys/socket.h>
#include <unistd.h>

#include "fuzz/fuzz.h"
#include "http/server.h"
#include "http/transcript.h"
#include "proxy/cookie.h"
#include "proxy/rewrite.h"

namespace litefs::fuzz {
namespace {

void check_cookie(const HttpHeaders& request) {
  const WriteCookie cookie = WriteCookie::of_request(request);
  HttpHeaders headers;
  cookie.set_in_response(headers);
  for (HttpHeader& header : headers.all) header.name = "Cookie";
  CHECK(WriteCookie::of_request(headers) == cookie);
}

void check_next_hop(RequestHead request) {
  rewrite_for_next_hop(request);
  add_forwarded_headers(request.headers, "[::1]:1");
  const std::string text = request.text();
  ByteView input = as_bytes(text);
  HttpParser parser(HttpParser::Kind::kRequests);
  const Result<HttpStep> step = parser.next(input);
  if (!step.ok() && step.error().code() == ErrorCode::kNoSpace) return;
  CHECK(step.value() == HttpStep::kHead && input.empty());
  CHECK(parser.request().target == request.target && parser.body_bytes() == request.body_bytes);
}

void answer(const HttpExchangePtr& exchange) {
  const RequestHead& request = exchange->request();
  check_cookie(request.headers);
  check_next_hop(request);
  if (request.method == "HEAD") return exchange->respond({.status = 204}, "");
  if (matches_path({"/e*l*y"}, request.path())) return exchange->respond_line(200, request.query("q").value_or(""));
  const auto body = std::make_shared<Bytes>();
  exchange->read_body([body](ByteView part) { ByteWriter(*body).bytes(part); },
                      [body, exchange] {
                        exchange->begin({});
                        exchange->write(body, *body);
                        exchange->end();
                      });
}

void check_server(ByteView input) {
  const Log log(null_log_sink());
  const std::unique_ptr<EventLoop> loop = uv_event_loop(log);
  int ends[2];
  CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
  const size_t half = std::min<size_t>(input.size() / 2, 4096);
  CHECK(write(ends[0], input.last(half).data(), half) == static_cast<ssize_t>(half));
  shutdown(ends[0], SHUT_WR);
  Bytes answers;
  const std::unique_ptr<Stream> client = loop->adopt(OwnedDescriptor::from([&] { return ends[0]; }));
  client->start({.on_data = [&](ByteView data) { ByteWriter(answers).bytes(data); },
                 .on_closed = [&](const Status&) { loop->stop(); }});
  HttpServer server(*loop, log, {}, answer);
  server.accept(loop->adopt(OwnedDescriptor::from([&] { return ends[1]; })), input.first(input.size() - half));
  loop->run();
  CHECK(server.connection_count() == 0);
  const std::string text = test::transcript(HttpParser::Kind::kResponses, answers);
  CHECK(text.empty() || text.ends_with("<end>") || text.ends_with("<open>"));
}

// Input: the bytes of a connection.
void fuzz_http(ByteView input) {
  for (const auto kind : {HttpParser::Kind::kRequests, HttpParser::Kind::kResponses}) {
    CHECK_EQ(test::transcript(kind, input), test::transcript(kind, input, 1 + input.size() % 5));
  }
  check_server(input);
}

Inputs http_seeds() {
  Inputs seeds;
  for (std::string_view text :
       {"GET /early?q=%41+b HTTP/1.1\r\nHost: a\r\n\r\nHEAD http://b/c HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
        "GET / HTTP/1.1\r\nCookie: a=b; __txid=00000000000000ff; __litefs=5-ab.1.2.3-cd.4.5.6\r\n\r\n",
        "PUT / HTTP/1.1\r\nExpect: 100-continue\r\nConnection: content-length\r\nContent-Length: 3\r\n\r\nabc",
        "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2;a=\"b\"\r\nab\r\n1\r\nc\r\n0\r\nT: u\r\n\r\n",
        "GET / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: websocket\r\nX-Forwarded-For: a\r\n\r\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\naHTTP/1.0 200 OK\r\n\r\nrest",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"}) {
    seeds.emplace_back(text.begin(), text.end());
  }
  return seeds;
}

// Input: the value of a Cookie header.
void fuzz_cookie(ByteView input) {
  HttpHeaders headers;
  headers.add("Cookie", text_of(input));
  check_cookie(headers);
  WriteCookie next;
  next.add({.key = 1, .epoch = Epoch{1}, .txid = TxId{1}, .at_s = 5});
  next.add_earlier(WriteCookie::of_request(headers), 5);
  CHECK_LE(next.marks.size(), WriteCookie::kMarksMax);
}

Inputs cookie_seeds() {
  Inputs seeds;
  WriteCookie cookie{.all_s = 5, .first_txid = TxId{255}, .cluster_key = 9};
  for (uint64_t key = 2; key < 2 + WriteCookie::kMarksMax; ++key) {
    cookie.add({.key = key, .epoch = Epoch{1}, .txid = TxId{key}, .at_s = 6});
    HttpHeaders headers;
    cookie.set_in_response(headers);
    Bytes& seed = seeds.emplace_back();
    for (const HttpHeader& header : headers.all) append(seed, as_bytes(header.value + "; "));
  }
  return {seeds.front(), seeds.back()};
}

}  // namespace

Targets http_targets() { return {{"http", http_seeds, fuzz_http}, {"cookie", cookie_seeds, fuzz_cookie}}; }

}  // namespace litefs::fuzz
