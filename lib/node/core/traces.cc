#include "node/core/traces.h"

#include <algorithm>
#include <cstdlib>
#include <vector>

#include "base/words.h"
#include "changelog/page_codec.h"

namespace litefs {
namespace {

constexpr const char* kBegunName = "/begun";

std::vector<std::string> state_directories(const Options& options) {
  const auto variable = [](const char* name) {
    const char* const value = secure_getenv(name);
    return std::string(value ? value : "");
  };
  std::vector<std::string> found{variable("XDG_STATE_HOME")};
  const std::string of_unit = variable("STATE_DIRECTORY"), home = variable("HOME");
  for (const std::string_view path : parts_of(of_unit, ':')) found.emplace_back(path);
  found.insert(found.end(), {"/var/lib", home.empty() ? "" : home + "/.local/state", directory_of(options.data_dir)});
  return found;
}

bool is_lost_with_data(const std::string& path, const Options& options) {
  const std::string& databases = options.program.serve.dir;
  return is_in_node_directories(options, path) || (!databases.empty() && is_inside(path, databases));
}

Status make_writable_directory(FileSystem& files, const std::string& directory) {
  TRY(files.make_directories(directory));
  TRY(files.open(directory + "/probe", OpenMode::kCreate));
  return files.remove_if_there(directory + "/probe");
}

}  // namespace

std::string make_beginning_directory(FileSystem& files, const Options& options) {
  if (options.lease.first_data.empty()) return "";
  for (const std::string& state : state_directories(options)) {
    std::string directory = state + "/litefs-clusters/" + hex16(options.lease.cluster_id);
    if (!state.starts_with('/') || is_lost_with_data(directory, options)) continue;
    if (files.info(directory + kBegunName).ok() || make_writable_directory(files, directory).ok()) return directory;
  }
  return "";
}

Status note_beginning(FileSystem& files, const Options& options) {
  const std::string directory = make_beginning_directory(files, options);
  // Without a directory the node begins no cluster anyway.
  if (directory.empty() || TRY(files.exists(directory + kBegunName))) return {};
  const Result<std::unique_ptr<File>> file = files.open(directory + kBegunName, OpenMode::kCreateNew);
  // The nodes of a trial share the file.
  if (!file.ok()) return file.error().code() == ErrorCode::kExists ? Status() : file.error();
  TRY(file.value()->sync());
  const std::string clusters = directory_of(directory);
  for (const std::string& path : {directory, clusters, directory_of(clusters)}) TRY(files.sync_directory(path));
  return {};
}

std::string beginning_obstacle(FileSystem& files, const Options& options) {
  if (options.lease.first_data.empty()) return "";
  const std::string directory = make_beginning_directory(files, options);
  if (directory.empty()) {
    return "this node could not remember that it has begun a cluster, as it may write no directory outside of its "
           "data. Set XDG_STATE_HOME to a directory that lasts";
  }
  const Result<bool> has_begun = files.exists(directory + kBegunName);
  if (!has_begun.ok()) return has_begun.error().message() + ". Mend that";
  if (!has_begun.value()) return "";
  return "this cluster has run before, as " + directory + kBegunName +
         " shows, and no data of it is found. Mount the data volumes and restart the nodes";
}

Result<bool> note_lease_place(FileSystem& files, const Options& options) {
  const LeaseOptions& lease = options.lease;
  // A coordinator keeps its keys when its servers change.
  const std::string place = kLeaseTypeNames[static_cast<size_t>(lease.type)] + std::string(" ") +
                            (lease.is_in_bucket() ? options.backup.url : lease.coordinator.key);
  const std::string text = hex16(page_hash(0, as_bytes(place)).value), path = options.data_dir + "/lease-place";
  const Result<Bytes> last = files.read_all(path, text.size());
  if (last.ok() && std::ranges::equal(last.value(), as_bytes(text))) return false;
  TRY(files.write_atomically(path, as_bytes(text)));
  return last.ok() && last.value().size() == text.size();
}

}  // namespace litefs
