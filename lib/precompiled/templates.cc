#include "precompiled/templates.h"

// NOLINTBEGIN(bugprone-std-namespace-modification): only the developer's build has these, with libstdc++.
template class std::basic_string<char>;
template class std::basic_string_view<char>;
template class std::vector<uint8_t>;
template class std::vector<std::string>;
// NOLINTEND(bugprone-std-namespace-modification)
