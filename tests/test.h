// doctest for this project's tests. Its CHECK takes the place of base/check.h's from here on; what our headers use has
// another name.
#pragma once

#include "base/check.h"
#undef CHECK
#undef CHECK_EQ
#undef CHECK_NE
#undef CHECK_LE
#undef CHECK_LT
#undef CHECK_GE
#undef CHECK_GT
#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <string>

#include "wait.h"

namespace litefs::test {

// Runs the program's cases, or those that have LITEFS_TEST_CASE in their name. Returns the exit status.
int run_cases(doctest::Context& context);
int run_cases(int argc, char** argv);

// A directory of its own, removed with everything in it.
class TempDir {
 public:
  TempDir() {
    std::string pattern = (std::filesystem::temp_directory_path() / "litefs-test-XXXXXX").string();
    path_ = mkdtemp(pattern.data());
  }
  ~TempDir() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  const std::string& path() const { return path_; }
  std::string file(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

}  // namespace litefs::test
