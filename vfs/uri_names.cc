#include "vfs/uri_names.h"

#include <algorithm>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "http/message.h"
#include "sql/sqlite_api.h"
#include "vfs/answers.h"
#include "vfs/registration.h"

namespace litefs {
namespace {

constexpr const char* kUriVfsName = "litefs-uri";
constexpr std::string_view kUriScheme = "file:";
constexpr std::string_view kUriOurs = "vfs=litefs";
constexpr std::string_view kUriPast = "at=";

struct UriVfs {
  sqlite3_vfs base;
  sqlite3_vfs* litefs;
  sqlite3_vfs* real;
  bool names_are_ours;  // "litefs" was the default, so a relative name is one of the node's
};

const UriVfs& uri_vfs_of(sqlite3_vfs* vfs) { return *reinterpret_cast<UriVfs*>(vfs); }

// The path of the earlier state that this thread has named last. SQLite opens it next, without the parameter.
std::string& named_past() {
  thread_local std::string path;
  return path;
}

// As SQLite does it: a percent sign without two hexadecimal digits stands for itself.
Result<std::string> uri_decoded(std::string_view text) {
  std::string plain = percent_decode(text);
  if (plain.contains('\0')) return Error(ErrorCode::kInvalid, "it has %00");
  return plain;
}

// Empty where `name` is no URI.
std::vector<std::string_view> uri_parameters(std::string_view name) {
  std::vector<std::string_view> parameters;
  if (!name.starts_with(kUriScheme)) return parameters;
  for (size_t mark = name.find('?'); mark != std::string_view::npos;) {
    const size_t begin = mark + 1;
    mark = name.find('&', begin);
    parameters.push_back(name.substr(begin, mark - begin));
  }
  return parameters;
}

using SqliteName = std::unique_ptr<const char, void (*)(const char*)>;

// A name as SQLite hands it to a VFS, with the parameters behind it.
SqliteName sqlite_name(const std::string& name, const std::optional<std::string>& at) {
  const char* parameters[] = {"vfs", "litefs", "at", at ? at->c_str() : ""};
  const char* made = sqlite3_create_filename(name.c_str(), "", "", at ? 2 : 1, parameters);
  if (!made) throw std::bad_alloc();
  return {made, [](const char* freed) { sqlite3_free_filename(const_cast<char*>(freed)); }};
}

// Answers SQLite's code.
Result<int> path_of_uri(const UriVfs& self, std::string_view uri, int size, char* out) {
  std::optional<std::string> at;
  for (const std::string_view parameter : uri_parameters(uri)) {
    if (parameter.starts_with(kUriPast)) {
      at = TRY(uri_decoded(parameter.substr(kUriPast.size())));
    } else if (parameter != kUriOurs && parameter != "uri=true") {
      return Error(ErrorCode::kInvalid, "this SQLite takes no URIs, so only the parameters 'vfs' and 'at' work");
    }
  }
  const std::string name = TRY(uri_decoded(uri.substr(kUriScheme.size(), uri.find('?') - kUriScheme.size())));
  const int code = self.litefs->xFullPathname(self.litefs, sqlite_name(name, at).get(), size, out);
  if (at && (code == SQLITE_OK || code == SQLITE_OK_SYMLINK)) named_past() = out;
  return code;
}

int path_of_plain_name(const UriVfs& self, const char* name, int size, char* out) {
  if (self.names_are_ours && !standard_root().leads_elsewhere(name))
    return self.litefs->xFullPathname(self.litefs, name, size, out);
  const int code = self.real->xFullPathname(self.real, name, size, out);
  if ((code != SQLITE_OK && code != SQLITE_OK_SYMLINK) || standard_root().lies_elsewhere(out)) return code;
  // A file of the node's is opened through the node, however it was named.
  const int ours = self.litefs->xFullPathname(self.litefs, sqlite_name(out, {}).get(), size, out);
  return ours == SQLITE_OK ? code : ours;
}

int uri_full_pathname(sqlite3_vfs* vfs, const char* name, int size, char* out) try {
  named_past().clear();
  const std::vector<std::string_view> parameters = uri_parameters(name);
  if (std::find(parameters.begin(), parameters.end(), kUriOurs) == parameters.end()) {
    return path_of_plain_name(uri_vfs_of(vfs), name, size, out);
  }
  const Result<int> code = path_of_uri(uri_vfs_of(vfs), name, size, out);
  return code.ok() ? code.value() : refuse(SQLITE_CANTOPEN, name, code.error().message());
} catch (const std::bad_alloc&) {
  return SQLITE_NOMEM;
}

int uri_open(sqlite3_vfs* vfs, const char* path, sqlite3_file* file, int flags, int* out_flags) try {
  sqlite3_vfs* litefs = uri_vfs_of(vfs).litefs;
  file->pMethods = nullptr;
  if (!path || named_past() != path) return litefs->xOpen(litefs, path, file, flags, out_flags);
  // The path has the point in time, and the file keeps a copy of the path.
  return litefs->xOpen(litefs, sqlite_name(path, "").get(), file, flags, out_flags);
} catch (const std::bad_alloc&) {
  return SQLITE_NOMEM;
}

}  // namespace

Status accept_uri_names() {
  if (sqlite3_vfs_find(kUriVfsName)) return {};
  sqlite3_vfs* litefs = sqlite3_vfs_find("litefs");
  sqlite3_vfs* real = sqlite3_vfs_find("unix");
  const sqlite3_vfs* before = sqlite3_vfs_find(nullptr);
  if (!litefs || !real || (before != litefs && before != real)) {
    return Error(ErrorCode::kUnsupported, "the program has a default VFS of its own, which would be put aside");
  }
  // The other methods of "litefs" find its node by pAppData, which is copied.
  static UriVfs one{*litefs, litefs, real, before == litefs};
  one.base.zName = kUriVfsName;
  one.base.xFullPathname = uri_full_pathname;
  one.base.xOpen = uri_open;
  if (sqlite3_vfs_register(&one.base, 1) == SQLITE_OK) return {};
  return Error(ErrorCode::kUnavailable, "SQLite refuses another VFS");
}

}  // namespace litefs
