# The guest book in C and the orders in C++, built with CMake against an installed liblitefs.
#
#   cmake -S . -B build && cmake --build build
#
# Add -DCMAKE_PREFIX_PATH=PREFIX if liblitefs is in neither /usr nor /usr/local.
cmake_minimum_required(VERSION 4.4)
project(guestbook LANGUAGES C CXX)

find_package(litefs 0.2 CONFIG REQUIRED OPTIONAL_COMPONENTS static)

add_executable(guestbook ../c/guestbook.c)
target_link_libraries(guestbook PRIVATE litefs::litefs)

add_executable(orders ../cpp/orders.cc)
target_compile_features(orders PRIVATE cxx_std_23)
target_link_libraries(orders PRIVATE litefs::litefs)

# The guest book with liblitefs inside.
if(TARGET litefs::static)
  add_executable(guestbook-static ../c/guestbook.c)
  target_link_libraries(guestbook-static PRIVATE litefs::static)
endif()
