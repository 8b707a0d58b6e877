#include "precompiled/templates.h"

template class std::basic_string<char>;
template class std::basic_string_view<char>;
template class std::vector<uint8_t>;
template class std::vector<std::string>;
