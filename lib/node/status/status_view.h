// Which databases `litefs status` shows to people, where a node has many: some by a pattern, a page of them, or by
// itself those that need a look, with a summary of all. The JSON is never cut.
//
// A request's line is "text" or "json", then a page's number and a pattern, each after a space, where one is given.
// Thread rule: plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace litefs {

struct NodeStatus;

// Of one page, and what is shown whole.
inline constexpr size_t kStatusRowsMax = 40;

struct StatusView {
  bool json = false;
  uint64_t page = 0;      // 0: those that need a look
  std::string pattern{};  // as a shell's, over the whole name; empty: all
};

std::string status_request(const StatusView& view);
// Nothing: it is none.
std::optional<StatusView> parse_status_request(std::string_view line);

// The first line of a reply while the node starts, until applications can use it, and while the primary refuses this
// replica. `litefs status` takes its exit code from that line.
inline constexpr const char* kStatusStarting = "starting\n";

// Renders the part of the status that the view asks for.
std::string status_reply(NodeStatus status, const StatusView& view, int64_t now_wall_ms);

}  // namespace litefs
