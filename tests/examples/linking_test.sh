#!/usr/bin/env bash
# examples/cmake and examples/static build against an installed library whose prefix has been moved, and replicate.
#
#   linking_test.sh SOURCE BUILD TEST_EXAMPLES
set -eu -o pipefail
source=$1 build=$2 test_examples=$(realpath "$3")
# shellcheck source=scratch.sh
. "$source/tests/examples/scratch.sh"

replicates() {
  guestbook_replicates "$test_examples" "$scratch/$1"
  echo "passed: $1"
}
needs() { readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p'; }

if ! { command -v cmake make > /dev/null && pkg-config --exists 'sqlite3 >= 3.40'; }; then
  echo "skipped: this needs cmake, make, and an SQLite 3.40 that pkg-config finds"
  exit 77
fi

quietly meson install -C "$build" --no-rebuild --destdir "$scratch/staging"
cd "$scratch"
configured=$(sed -n 's/^prefix=//p' "$(find staging -name litefs.pc)")
prefix=$scratch/moved
mv "staging$configured" "$prefix"
pc=$(find "$prefix" -name litefs.pc)
libraries=${pc%/pkgconfig/litefs.pc}
sed -i "s|^prefix=.*|prefix=$prefix|" "$pc"
export PKG_CONFIG_PATH=$libraries/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}
mkdir examples
cp -r "$source"/examples/{c,cpp,cmake,static} examples
rm -rf examples/cmake/build examples/static/guestbook
if grep -r -F -e "\"$source" -e "\"$build" "$libraries/cmake"; then
  fail "the CMake package has a path of the build"
fi

# libraft is either inside the archive, or named.
if [[ $(nm "$libraries/liblitefs.a" 2> /dev/null | grep -c ' T raft_step$') != 0 ]]; then
  if grep raft "$pc" "$libraries"/cmake/litefs/*; then fail "libraft is inside, and is asked for too"; fi
  if needs "$libraries/liblitefs.so" | grep raft; then fail "libraft is inside the archive only"; fi
fi

quietly cmake -S examples/cmake -B cmake -DCMAKE_PREFIX_PATH="$prefix"
quietly cmake --build cmake
[[ $(needs cmake/guestbook) == *liblitefs.so* ]] || fail "litefs::litefs is not the shared library"
[[ $(needs cmake/guestbook-static) != *liblitefs* ]] || fail "litefs::static is not the archive"
orders_run cmake/orders
replicates cmake/guestbook
replicates cmake/guestbook-static

# What find_package() accepts and refuses.
mkdir requests
cat > requests/CMakeLists.txt << 'END'
cmake_minimum_required(VERSION 4.4)
project(requests LANGUAGES C)
function(expect answer)
  find_package(litefs ${ARGN} CONFIG QUIET NO_DEFAULT_PATH PATHS "${prefix}")
  if((answer AND NOT litefs_FOUND) OR (litefs_FOUND AND NOT answer))
    message(SEND_ERROR "find_package(litefs ${ARGN}) should be ${answer}")
  endif()
endfunction()
expect(TRUE)
expect(TRUE 0.1)
expect(TRUE ${version} EXACT)
expect(TRUE 0.1...${version})
expect(TRUE COMPONENTS static)
expect(TRUE OPTIONAL_COMPONENTS other)
expect(FALSE 999)
expect(FALSE 0.1 EXACT)
expect(FALSE 0.1...<${version})
expect(FALSE COMPONENTS other)
END
quietly cmake -S requests -B requests/build -Dprefix="$prefix" -Dversion="$(pkg-config --modversion litefs)"

quietly make -C examples/static
[[ -z $(needs examples/static/guestbook) ]] || fail "the static program needs $(needs examples/static/guestbook)"
replicates examples/static/guestbook

# refuses NAME YAML: the static program does not start with this, which needs libcurl. Nothing is sent to the URLs.
refuses() {
  local code=0
  printf 'data: {dir: %s}\nhttp: {addr: "127.0.0.1:0"}\n%s\n' "$scratch/$1" "$2" > "$1.yml"
  examples/static/guestbook "$1.yml" < /dev/null > log 2>&1 || code=$?
  # A build without libcurl has a reason of its own.
  if [ $code != 1 ] || ! grep -q -E 'a static program cannot load libcurl|built without|this build has no' log; then
    fail "with $1 the static program ends with $code, and says: $(cat log)"
  fi
  echo "passed: no $1 in a static program"
}
for lease in consul etcd; do
  refuses $lease "lease: {type: $lease, advertise-url: 'http://127.0.0.1:1', $lease: {url: 'http://127.0.0.1:1', key: k}}"
done
refuses s3 "lease: {type: static, candidate: true, advertise-url: 'http://127.0.0.1:1'}
backup: {url: 's3://bucket/a', endpoint: 'http://127.0.0.1:1', access-key-id: a, secret-access-key: b}"
