#include "config/changes_options.h"

#include "base/text.h"
#include "config/value_reader.h"

namespace litefs {

Status parser::feed_databases(const KeyValue& value, std::vector<std::string>& patterns) {
  patterns = TRY(value.texts());
  TRY(value.located_at_key(check_patterns(patterns, PatternKind::kName)));
  for (const std::string& pattern : patterns) {
    if (pattern.starts_with('/') || pattern.starts_with("./"))
      return value.wrong_key("'" + pattern + "' is a path; give the name that 'litefs status' shows");
  }
  return {};
}

Status parser::excluded_tables(const KeyValue& value, std::vector<std::string>& patterns) {
  patterns = TRY(value.texts());
  for (std::string& pattern : patterns) pattern = lower_case(pattern);
  return value.located_at_key(check_patterns(patterns, PatternKind::kName));
}

}  // namespace litefs
