#include "db/state/damage.h"

#include <algorithm>

namespace litefs {
namespace {
constexpr size_t kPagesInTextMax = 20;
}  // namespace

std::string Damage::page_list() const {
  std::string list;
  const size_t named = std::min(pages.size(), kPagesInTextMax);
  for (size_t i = 0; i < named; ++i) list += (i == 0 ? "" : ", ") + std::to_string(pages[i]);
  if (count > named) list += " and " + std::to_string(count - named) + " more";
  return list;
}

std::string Damage::text() const {
  if (in_sums) return "the stored page checksums do not give the position's checksum";
  if (count == 0) return "";
  return count == 1 ? "page " + page_list() + kPageIsDamaged : "pages " + page_list() + " do not match their checksums";
}

}  // namespace litefs
