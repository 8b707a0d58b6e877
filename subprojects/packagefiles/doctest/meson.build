# doctest's header, as <doctest/doctest.h>; upstream's meson.build shows it as <doctest.h>.
project('doctest', 'cpp', version: '2.5.3', license: 'MIT')

doctest_dep = declare_dependency(include_directories: include_directories('.'))
