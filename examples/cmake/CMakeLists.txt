# The guest book, built with CMake against an installed liblitefs.
#
#   cmake -S . -B build && cmake --build build
#
# Add -DCMAKE_PREFIX_PATH=PREFIX if liblitefs is in neither /usr nor /usr/local.
cmake_minimum_required(VERSION 3.14)
project(guestbook LANGUAGES C)

find_package(litefs 0.2 CONFIG REQUIRED OPTIONAL_COMPONENTS static)

add_executable(guestbook ../c/guestbook.c)
target_link_libraries(guestbook PRIVATE litefs::litefs)

# The same program with liblitefs inside.
if(TARGET litefs::static)
  add_executable(guestbook-static ../c/guestbook.c)
  target_link_libraries(guestbook-static PRIVATE litefs::static)
endif()
