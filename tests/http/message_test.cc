#include "http/message.h"

#include "test.h"

namespace litefs {

TEST_CASE("path and query are decoded, each by its own rules") {
  const RequestHead request{.target = "/a%2Fb+c%zz%4?x=1+2&y&%78=%26%3d&&z=a=b?"};
  CHECK(request.path() == "/a/b+c%zz%4");
  CHECK(request.query_all("x") == std::vector<std::string>{"1 2", "&="});
  CHECK(request.query("y").value() == "");
  CHECK(request.query("z").value() == "a=b?");
  CHECK_FALSE(request.query("w").has_value());
}

TEST_CASE("every byte comes back from its percent-encoding") {
  std::string all;
  for (int byte = 0; byte < 256; byte++) all += static_cast<char>(byte);
  CHECK(percent_decode(percent_encode(all)) == all);
  CHECK(percent_encode("A z/~") == "A%20z%2F~");
}

TEST_CASE("a header's value cannot begin another header") {
  ResponseHead head;
  head.headers.add("name", "old");
  head.headers.set("Name", "a\r\nSet-Cookie: b");
  CHECK(head.text() == "HTTP/1.1 200 OK\r\nName: a  Set-Cookie: b\r\n\r\n");
}

}  // namespace litefs
