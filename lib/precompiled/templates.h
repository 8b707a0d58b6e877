// The commonest templates. A developer's build compiles them once and optimized, and not in each unit.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

// NOLINTBEGIN(bugprone-std-namespace-modification): only the developer's build has these, with libstdc++.
extern template class std::basic_string<char>;
extern template class std::basic_string_view<char>;
extern template class std::vector<uint8_t>;
extern template class std::vector<std::string>;
// NOLINTEND(bugprone-std-namespace-modification)
