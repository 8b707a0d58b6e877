#include "tools/kept/kept_copy.h"

#include <unistd.h>

#include <memory>
#include <optional>

#include "tools/client/effective_user.h"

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

Result<std::vector<KeptCopy>> remove_as_node_user(FileSystem& files, const std::string& data_dir,
                                                  const std::vector<std::string>& ids) {
  if (!TRY(files.exists(data_dir + "/meta"))) return remove_kept_copies(files, data_dir, ids);
  // A link that the node's user has made must not lead root to other files.
  const FileInfo meta = TRY(files.info(data_dir + "/meta"));
  std::unique_ptr<EffectiveUser> node_user;
  if (geteuid() == 0 && meta.uid != 0) node_user = TRY(EffectiveUser::become(meta.uid, meta.gid));
  return remove_kept_copies(files, data_dir, ids);
}

}  // namespace litefs
