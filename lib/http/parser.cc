// llhttp is paused behind each head, chunk and message, so that one run yields at most one part of a body. It is begun
// anew for each message.
#include "http/parser.h"

#include <llhttp.h>

#include <algorithm>

namespace litefs {
namespace {

Error malformed(const std::string& why) { return Error(ErrorCode::kCorrupt, "malformed HTTP: " + why); }

size_t count_headers(const HttpHeaders& headers, std::string_view name) {
  return std::count_if(headers.all.begin(), headers.all.end(),
                       [&](const HttpHeader& header) { return equal_but_for_case(header.name, name); });
}

// "http://host/path" becomes "/path" with that Host (RFC 9112 section 3.2.2).
Status to_origin_form(RequestHead& request) {
  std::string& target = request.target;
  if (target.starts_with('/') || target == "*") return {};
  const size_t scheme_end = target.find("://");
  if (scheme_end == target.npos) return malformed("the target is no path");
  const size_t host_at = scheme_end + 3;
  const size_t path_at = std::min(target.find_first_of("/?", host_at), target.size());
  request.headers.set("Host", target.substr(host_at, path_at - host_at));
  target.erase(0, path_at);
  if (!target.starts_with('/')) target.insert(target.begin(), '/');
  return {};
}

}  // namespace

struct HttpParser::State {
  enum class Phase { kBetween, kHead, kHeadRead, kBody, kEnded, kSwitched };

  static State& of(llhttp_t* parser) { return *static_cast<State*>(parser->data); }
  static llhttp_settings_t make_settings();
  void begin_message();
  Status run(ByteView& input);
  Status check_lines(ByteView bytes);
  Status finish_head();
  Status finish_request();
  HttpHeaders& headers() { return kind == Kind::kRequests ? request.headers : response.headers; }

  Kind kind = Kind::kRequests;
  Phase phase = Phase::kBetween;
  llhttp_t llhttp{};
  RequestHead request;
  ResponseHead response;
  BodyLength body_bytes;
  ByteView body;
  size_t line_bytes = 0;  // since the message, its body or a chunk's end began
  uint8_t last_line_byte = 0;
  bool is_in_name = false;
  bool keeps_alive = false;
  bool is_chunked = false;
  bool answers_head = false;
};

llhttp_settings_t HttpParser::State::make_settings() {
  llhttp_settings_t settings;
  llhttp_settings_init(&settings);
  settings.on_url = [](llhttp_t* parser, const char* at, size_t bytes) {
    of(parser).request.target.append(at, bytes);
    return 0;
  };
  settings.on_status = [](llhttp_t* parser, const char* at, size_t bytes) {
    of(parser).response.reason.append(at, bytes);
    return 0;
  };
  settings.on_header_field = [](llhttp_t* parser, const char* at, size_t bytes) {
    State& state = of(parser);
    if (state.phase != Phase::kHead) return 0;
    std::vector<HttpHeader>& all = state.headers().all;
    if (!std::exchange(state.is_in_name, true)) all.emplace_back();
    all.back().name.append(at, bytes);
    return all.size() > kHeadersMax ? -1 : 0;
  };
  settings.on_header_field_complete = [](llhttp_t* parser) {
    of(parser).is_in_name = false;
    return 0;
  };
  settings.on_header_value = [](llhttp_t* parser, const char* at, size_t bytes) {
    State& state = of(parser);
    if (state.phase != Phase::kHead) return 0;
    if (state.headers().all.empty()) return -1;
    state.headers().all.back().value.append(at, bytes);
    return 0;
  };
  settings.on_headers_complete = [](llhttp_t* parser) -> int {
    of(parser).phase = Phase::kHeadRead;
    return HPE_PAUSED;
  };
  settings.on_body = [](llhttp_t* parser, const char* at, size_t bytes) {
    of(parser).body = as_bytes(std::string_view(at, bytes));
    return 0;
  };
  settings.on_chunk_complete = [](llhttp_t*) -> int { return HPE_PAUSED; };
  settings.on_message_complete = [](llhttp_t* parser) -> int {
    of(parser).phase = Phase::kEnded;
    return HPE_PAUSED;
  };
  return settings;
}

void HttpParser::State::begin_message() {
  static const llhttp_settings_t kSettings = make_settings();
  llhttp_init(&llhttp, kind == Kind::kRequests ? HTTP_REQUEST : HTTP_RESPONSE, &kSettings);
  llhttp.data = this;
  phase = Phase::kHead;
  request = {};
  response = {};
  line_bytes = 0;
}

// For all that is not the body's content.
Status HttpParser::State::check_lines(ByteView bytes) {
  line_bytes += bytes.size();
  if (line_bytes > kHeadBytesMax) {
    return Error(ErrorCode::kNoSpace, "the HTTP headers are longer than " + std::to_string(kHeadBytesMax) + " bytes");
  }
  for (uint8_t byte : bytes) {
    if ((last_line_byte == '\r') != (byte == '\n')) return malformed("a line does not end with CR LF");
    if (last_line_byte == '\n' && (byte == ' ' || byte == '\t')) return malformed("a line begins with a blank");
    last_line_byte = byte;
  }
  return {};
}

Status HttpParser::State::run(ByteView& input) {
  if (input.empty()) input = as_bytes("");  // to llhttp a null pointer says that no part is under way
  const char* begin = reinterpret_cast<const char*>(input.data());
  size_t bytes = phase == Phase::kHead ? std::min(input.size(), kHeadBytesMax + 1 - line_bytes) : input.size();
  llhttp_resume(&llhttp);
  const llhttp_errno_t code = llhttp_execute(&llhttp, begin, bytes);
  if (code == HPE_PAUSED) {
    bytes = static_cast<size_t>(llhttp_get_error_pos(&llhttp) - begin);
  } else if (code != HPE_OK) {
    if (headers().all.size() <= kHeadersMax) return malformed(llhttp_get_error_reason(&llhttp));
    return Error(ErrorCode::kNoSpace, "there are more than " + std::to_string(kHeadersMax) + " HTTP headers");
  }
  const ByteView taken = input.first(bytes);
  input = input.subspan(bytes);
  if (body.empty()) return check_lines(taken);
  const size_t body_at = static_cast<size_t>(body.data() - taken.data());
  TRY(check_lines(taken.first(body_at)));
  line_bytes = 0;
  return check_lines(taken.subspan(body_at + body.size()));
}

Status HttpParser::State::finish_head() {
  if (llhttp.http_major != 1) return Error(ErrorCode::kUnsupported, "only HTTP/1.0 and HTTP/1.1 are spoken here");
  for (HttpHeader& header : headers().all) {
    if (header.name.empty() || header.name.find(' ') != header.name.npos)
      return malformed("a header's name is no word");
    header.value.resize(header.value.find_last_not_of(" \t") + 1);
  }
  const size_t lengths = count_headers(headers(), "Content-Length");
  const size_t encodings = count_headers(headers(), "Transfer-Encoding");
  if (lengths + encodings > 1) return malformed("more than one Content-Length or Transfer-Encoding");
  is_chunked = llhttp.flags & F_CHUNKED;
  if (encodings > 0 && !(is_chunked && equal_but_for_case(headers().get("Transfer-Encoding"), "chunked"))) {
    return Error(ErrorCode::kUnsupported, "the only Transfer-Encoding that is understood here is chunked");
  }
  body_bytes = lengths > 0 ? BodyLength(llhttp.content_length) : std::nullopt;
  if (kind == Kind::kRequests) {
    TRY(finish_request());
  } else {
    response.status = llhttp.status_code;
    if (response.status < 100) return malformed("the status is below 100");
  }
  keeps_alive = llhttp_should_keep_alive(&llhttp);
  line_bytes = 0;
  phase = body_bytes == 0u || answers_head || !response.may_have_body() ? Phase::kEnded : Phase::kBody;
  return {};
}

Status HttpParser::State::finish_request() {
  if (llhttp.method == HTTP_CONNECT) return Error(ErrorCode::kUnsupported, "CONNECT is not served here");
  request.method = llhttp_method_name(static_cast<llhttp_method_t>(llhttp.method));
  request.is_http_1_0 = llhttp.http_minor == 0;
  if (is_chunked && request.is_http_1_0) return malformed("HTTP/1.0 has no Transfer-Encoding");
  if (count_headers(request.headers, "Host") > 1) return malformed("more than one Host");
  if (!is_chunked && !body_bytes) body_bytes = 0;
  request.body_bytes = body_bytes;
  request.wants_upgrade = llhttp.upgrade && body_bytes == 0u && !request.is_http_1_0;
  return to_origin_form(request);
}

HttpParser::HttpParser(Kind kind) : state_(std::make_unique<State>()) { state_->kind = kind; }
HttpParser::~HttpParser() = default;

Result<HttpStep> HttpParser::next(ByteView& input) {
  using Phase = State::Phase;
  State& state = *state_;
  state.body = {};
  if (state.phase == Phase::kSwitched) {
    state.body = std::exchange(input, {});
    return state.body.empty() ? HttpStep::kMore : HttpStep::kBody;
  }
  if (state.phase == Phase::kBetween) {
    if (input.empty()) return HttpStep::kMore;
    state.begin_message();
  }
  while (state.phase != Phase::kEnded) {
    if (input.empty() && llhttp_get_errno(&state.llhttp) != HPE_PAUSED) return HttpStep::kMore;
    TRY(state.run(input));
    if (!state.body.empty()) return HttpStep::kBody;
    if (state.phase == Phase::kHeadRead) {
      TRY(state.finish_head());
      return HttpStep::kHead;
    }
  }
  state.phase = Phase::kBetween;
  return HttpStep::kEnd;
}

RequestHead& HttpParser::request() { return state_->request; }
ResponseHead& HttpParser::response() { return state_->response; }
BodyLength HttpParser::body_bytes() const { return state_->body_bytes; }
bool HttpParser::keeps_alive() const { return state_->keeps_alive; }
ByteView HttpParser::body() const { return state_->body; }
void HttpParser::set_answers_head(bool answers_head) { state_->answers_head = answers_head; }
void HttpParser::switch_protocols() { state_->phase = State::Phase::kSwitched; }

bool HttpParser::ends_with_connection() const {
  return state_->phase == State::Phase::kSwitched ||
         (state_->phase == State::Phase::kBody && !state_->body_bytes && !state_->is_chunked);
}

}  // namespace litefs
