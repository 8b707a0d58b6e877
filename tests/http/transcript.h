// What a parser makes of some bytes, as one text: each head, its body, and "<end>"; an error is a last "<refused>".
#pragma once

#include "http/parser.h"

namespace litefs::test {

inline std::string transcript(HttpParser::Kind kind, ByteView bytes, size_t piece_bytes = SIZE_MAX) {
  HttpParser parser(kind);
  std::string whole, begun;
  while (!bytes.empty()) {
    // A copy, so that a sanitizer sees a read beyond it, or of an earlier one.
    const Bytes piece(bytes.data(), bytes.data() + std::min(piece_bytes, bytes.size()));
    bytes = bytes.subspan(piece.size());
    for (ByteView input = piece;;) {
      const Result<HttpStep> step = parser.next(input);
      if (!step.ok()) return whole + "<refused>";
      if (step.value() == HttpStep::kMore) break;
      if (step.value() == HttpStep::kHead) {
        begun = kind == HttpParser::Kind::kRequests ? parser.request().text() : parser.response().text();
      }
      begun.append(parser.body().begin(), parser.body().end());
      if (step.value() == HttpStep::kEnd) whole += std::exchange(begun, "") + "<end>";
    }
  }
  return whole + begun + (parser.ends_with_connection() ? "<open>" : "");
}

}  // namespace litefs::test
