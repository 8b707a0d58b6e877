#include "operations/kept/kept_copy.h"

#include <optional>

#include "base/text_table.h"

namespace litefs {

Result<std::vector<KeptCopy>> list_kept_copies(FileSystem& files, NodeClient& node) {
  if (!node.is_remote()) return list_kept_copies(files, node.data_dir());
  const Json answer = TRY(parse_answer(TRY(node.fetch("GET", "/kept"))));
  if (answer["kept"].is_null()) return Error(ErrorCode::kCorrupt, "the answer has no list of kept copies");
  std::vector<KeptCopy> copies;
  for (const Json& one : answer["kept"].items()) {
    const std::optional<KeptCopy::Kind> kind = KeptCopy::kind_named(one["kind"].text());
    if (!kind) return Error(ErrorCode::kUnsupported, "the node keeps a kind of copy that only a later litefs knows");
    copies.push_back({.kind = *kind,
                      .name = one["name"].text(),
                      .kept_wall_ms = static_cast<int64_t>(one["kept_at_ms"].number()),
                      .size_bytes = one["size_bytes"].number(),
                      .why = one["why"].text(),
                      .path = one["path"].text(),
                      .state_id = one["state_id"].text(),
                      .expires = one["expires"].is_true(),
                      .is_unreadable = one["unreadable"].is_true(),
                      .id = one["id"].text()});
  }
  return copies;
}

Result<std::string> remove_as_node_user(FileSystem& files, const std::vector<std::string>& ids,
                                        OperationContext& context) {
  const std::string& data_dir = context.node.data_dir();
  // A link that the node's user has made must not lead root to other files.
  OperationContext::Scope node_user;
  if (TRY(files.exists(data_dir + "/meta"))) node_user = TRY(context.act_as_owner(TRY(files.info(data_dir + "/meta"))));
  std::string text;
  for (const KeptCopy& copy : TRY(remove_kept_copies(files, data_dir, ids)))
    text += (text.empty() ? "removed " : ", ") + copy.id + " (" + printable(copy.name) + ")";
  return text;
}

}  // namespace litefs
