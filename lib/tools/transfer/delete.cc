#include "tools/transfer/delete.h"

#include "db/state/paths.h"
#include "env/process.h"
#include "node/admin/local_requests.h"

namespace litefs {
namespace {

// What is left to do for us: the path on the mount, or nothing.
Result<std::string> ask_node(const std::string& name, CommandContext& context) {
  std::string path;
  auto take = [&](ByteView bytes) -> Status {
    path.append(bytes.begin(), bytes.end());
    return {};
  };
  // It may have to wait for its disk.
  TRY(context.node.receive(delete_request(name), take, [&] { return context.check_interrupted(); }));
  if (!path.empty() && path.back() == '\n') path.pop_back();
  return path;
}

}  // namespace

Result<std::string> delete_database(FileSystem& files, const std::string& name, CommandContext& context) {
  // Before it is a part of a line that is sent.
  TRY(check_database_name(name));
  const std::string path = TRY(ask_node(name, context));
  const std::string done = "deleted " + name;
  if (path.empty()) return done;
  if (!TRY(files.exists(path))) {
    return Error(ErrorCode::kUnavailable,
                 path + " cannot be seen from here: run this where the node's applications run");
  }
  const std::vector<std::string> beside = {path + "-wal", path + "-shm", path + "-journal"};
  const std::vector<ProcessName> users = processes_with_open({path, beside[0], beside[1], beside[2]});
  if (!users.empty()) {
    return Error(ErrorCode::kBusy,
                 "'" + name + "' is open in " + process_list_text(users) + ": close it there, then delete it");
  }
  Status removed = files.remove(path);
  if (!removed.ok()) return Error(removed.error().code(), removed.error().message() + "; the node's log says why");
  // What killed applications have left.
  for (const std::string& file : beside) TRY(files.remove_if_there(file));
  return done;
}

}  // namespace litefs
