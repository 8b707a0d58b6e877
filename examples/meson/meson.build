# The guest book, as a meson project of its own. If liblitefs is not installed, meson clones and builds it as
# subprojects/litefs.wrap says.
#
#   meson setup build && meson compile -C build
project('guestbook', 'c', default_options: ['c_std=c99', 'buildtype=debugoptimized'])

executable('guestbook', '../c/guestbook.c', dependencies: dependency('litefs', version: '>=0.2'), install: true)

# The C++ interface needs C++20.
if get_option('orders') and add_languages('cpp', native: false)
  executable('orders', '../cpp/orders.cc', dependencies: dependency('litefs', version: '>=0.5'),
    override_options: ['cpp_std=c++20'])
endif
