# The checks with which .ci/lint runs clang-tidy. A line that has to stay as it is gets "// NOLINT(check): why".
Checks: >
  -*,
  bugprone-*,
  -bugprone-easily-swappable-parameters,
  -bugprone-implicit-widening-of-multiplication-result,
  -bugprone-suspicious-include,
  concurrency-*,
  performance-*,
  misc-unused-*,
  misc-redundant-expression,
  misc-definitions-in-headers,
  modernize-use-override,
  readability-inconsistent-declaration-parameter-name,
  readability-make-member-function-const,
  readability-container-contains
# In a unity unit each source is an included file. .ci/lint names the files that count.
HeaderFilterRegex: '.*'
