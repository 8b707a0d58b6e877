// Reads the HTTP/1 requests or responses of one connection, by llhttp. The caller asks for one step at a time:
//
//   for (HttpStep step; (step = TRY(parser.next(input))) != HttpStep::kMore;) ...
//
// Each message is kHead, any number of kBody, and kEnd. A response with a status of 1xx is a message of its own.
// Trailers are dropped. What two parsers could take differently is refused, whatever the version of llhttp allows: a
// bare CR or LF, a folded line, two lengths, a length beside a Transfer-Encoding, any such encoding but "chunked".
// Any token is a method. Bytes above 127 in a target are percent-encoded.
//
// A response is framed anew before it is passed on, so it may have the flaws that browsers accept: a bare LF in its
// head, a repeated length, a length beside chunks, blanks after a chunk's size, control characters in a value.
// Thread rule: one thread at a time.
#pragma once

#include <memory>

#include "base/bytes.h"
#include "http/message.h"

namespace litefs {

enum class HttpStep { kMore, kHead, kBody, kEnd };

class HttpParser {
 public:
  enum class Kind { kRequests, kResponses };
  // Of a head, of trailers, and of what stands between two chunks.
  static constexpr size_t kHeadBytesMax = 64u << 10;
  static constexpr size_t kHeadersMax = 256;

  explicit HttpParser(Kind kind);
  ~HttpParser();

  // Takes the bytes of one step off the front of `input`; kMore has taken all. A step may need no bytes. kNoSpace: a
  // limit is exceeded; kUnsupported; kCorrupt. An error is the parser's last answer.
  Result<HttpStep> next(ByteView& input);

  // From kHead until the next message begins. The caller may move them away.
  RequestHead& request();
  ResponseHead& response();
  // As the head announces it, also where no body follows (HEAD, 304).
  BodyLength body_bytes() const;
  // Whether the connection may carry another message.
  bool keeps_alive() const;
  // After kBody: a part of the input, never empty.
  ByteView body() const;

  // Whether the body under way is whole if the connection ends now. No kEnd comes for such a body.
  bool ends_with_connection() const;
  // Says whether the responses from now on answer a HEAD, and so have no body.
  void set_answers_head(bool answers_head);
  // After a 101: all further input is one body, which ends with the connection.
  void switch_protocols();

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace litefs
