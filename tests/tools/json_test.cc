// Reading a node's JSON answers.
#include "json/json.h"

#include <cstdint>
#include <string>

#include "base/json_writer.h"
#include "operations/client/node_client.h"
#include "test.h"

namespace litefs::test {

TEST_CASE("a string with any bytes is read as it was written") {
  std::string all_bytes;
  for (int byte = 0; byte < 256; ++byte) all_bytes += static_cast<char>(byte);
  const std::string like_an_escape = std::string(kReplacementCharacter) + "ff";
  for (const std::string& name : {all_bytes, like_an_escape, std::string("\\"), std::string("\"99999999999999999999"),
                                  std::string("\xed\xa0\x80"), std::string()}) {
    JsonWriter writer;
    writer.begin_object().key("names").begin_array().value(name).end_array().key("next").value(1).end_object();
    const Json json = parse_answer(writer.take()).value();
    CHECK(json["names"].items().at(0).text() == name);
    CHECK(json["next"].number() == 1);
  }
  CHECK(parse_answer("{\"name\":\"a\xff\xc3\"}").value()["name"].text() == "a\xff\xc3");
}

TEST_CASE("a number of 64 bits is read exactly") {
  for (const uint64_t number : {uint64_t{0}, uint64_t{INT64_MAX}, uint64_t{INT64_MAX} + 1, uint64_t{UINT64_MAX}}) {
    JsonWriter writer;
    writer.begin_array().value(number).end_array();
    CHECK(parse_answer(writer.take()).value().at(0).number() == number);
  }
  CHECK(parse_answer("[0.99999999999999999999, 99999999999999999999e-3, -1, true]").value().at(3).is_true());
}

TEST_CASE("an absent member reads as null, and a repeated key is no error") {
  const Json json = parse_answer(R"({"none":null,"zero":0,"twice":1,"twice":2})").value();
  CHECK(json["none"].is_null());
  CHECK(json["absent"]["below"].is_null());
  CHECK(json["absent"].items().empty());
  CHECK_FALSE(json["zero"].is_null());
  CHECK(json["twice"].number() == 2);
  CHECK(parse_answer("").value().is_null());
}

TEST_CASE("an answer that is cut off or no JSON is an error") {
  const std::string whole = R"({"a":["x\"\\\u0000é",18446744073709551615]})";
  REQUIRE(parse_answer(whole).ok());
  for (size_t size = 1; size < whole.size(); ++size) CHECK_FALSE(parse_answer(whole.substr(0, size)).ok());
  CHECK_FALSE(parse_answer(std::string(100'000, '[')).ok());
  CHECK(parse_answer("<html>").error().code() == ErrorCode::kCorrupt);
}

}  // namespace litefs::test
