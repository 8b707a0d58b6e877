#include "config/report.h"

#include <algorithm>

namespace litefs {

std::string ConfigFinding::text(const std::string& file_name) const {
  return file_name + (line > 0 ? ":" + std::to_string(line) : "") + ": " + (key.empty() ? "" : key + ": ") + message;
}

Status ConfigReport::status() const {
  std::string lines;
  for (const ConfigFinding& finding : findings) {
    if (finding.severity == ConfigFinding::Severity::kError)
      lines += (lines.empty() ? "" : "\n") + finding.text(file_name);
  }
  return lines.empty() ? Status() : Error(ErrorCode::kInvalid, lines);
}

void ConfigReport::sort_findings() {
  std::vector<ConfigFinding> sorted;
  for (ConfigFinding& finding : findings) {
    const auto later = std::find_if(sorted.begin(), sorted.end(), [&](const ConfigFinding& other) {
      return finding.line != 0 && (other.line == 0 || other.line > finding.line);
    });
    sorted.insert(later, std::move(finding));
  }
  findings = std::move(sorted);
}

}  // namespace litefs
