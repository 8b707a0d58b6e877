#!/usr/bin/env bash
# examples/meson, a project in C alone, takes this tree by a git URL, builds only the library, and replicates.
# Other kinds of parents are configured, and compile a few files.
#
#   subproject_test.sh SOURCE TEST_EXAMPLES
set -eu -o pipefail
source=$1 test_examples=$(realpath "$2")
# shellcheck source=scratch.sh
. "$source/tests/examples/scratch.sh"

commit_all() {
  quietly git -C "$1" init
  quietly git -C "$1" add -A
  quietly git -C "$1" -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -m "$1"
}
configure() {
  quietly meson setup "$@" --force-fallback-for=litefs -Dbuildtype=plain -Dwerror=true -Dlitefs:werror=true
  if grep WARNING "$scratch/log"; then fail "meson warns"; fi
}
# The names of the files that a build directory would install, on one line.
installed() {
  meson introspect "$1" --installed |
    python3 -c 'import json, sys; print(*sorted(path.split("/")[-1] for path in json.load(sys.stdin).values()))'
}

if ! git -C "$source" rev-parse --git-dir > /dev/null 2>&1; then
  echo "skipped: $source is no git checkout"
  exit 77
fi

# The tree as it is, with what is not committed.
cd "$scratch"
mkdir origin parent
git -C "$source" ls-files -z --cached --others --exclude-standard |
  tar -C "$source" --null --files-from=- --ignore-failed-read -cf - | tar -C origin -xf -
commit_all origin
cp -r origin/examples/{c,cpp,meson} parent
sed -i "s|^url = .*|url = file://$scratch/origin|" parent/meson/subprojects/litefs.wrap
# Archives that `meson subprojects download` has fetched for this tree.
[ ! -d "$source/subprojects/packagecache" ] || cp -r "$source/subprojects/packagecache" parent/meson/subprojects
cd parent/meson
commit_all .

configure build
if grep -i -E 'dependency (doctest|fuse3|liblz4)' "$scratch/log"; then fail "the library does not need these"; fi
[ "$(installed build)" = guestbook ] || fail "the parent would install: $(installed build)"
[ "$(meson introspect build --tests)" = '[]' ] || fail "the parent has got tests"
quietly meson compile -C build
built=$(find build/subprojects -type f -perm -u+x)
[ -z "$built" ] || fail "built without being asked for: $built"
grep -q -F "\"$(git -C "$scratch/origin" rev-parse --short=7 HEAD)\"" build/subprojects/litefs/lib/node/build_commit.cc ||
  fail "the library does not have its own commit"
quietly meson configure build -Dorders=true
quietly meson compile -C build
orders_run build/orders
mv build/guestbook "$scratch"
rm -r build
guestbook_replicates "$test_examples" "$scratch/guestbook"
echo "passed: a parent in C"

sed -i "s/^project('guestbook', 'c',/project('guestbook', 'c', 'cpp',/" meson.build
configure old -Dcpp_std=c++11 -Dc_std=c89 -Dcpp_eh=none -Dcpp_rtti=false -Ddefault_library=static
quietly ninja -C old subprojects/litefs/lib/liblitefs-{env,http}.a
echo "passed: a parent with older standards"

configure program -Dlitefs:program=true -Dlitefs:fuse=disabled
[[ " $(installed program) " == *" litefs "*" litefs_vfs.so man1 "* ]] || fail "with the program: $(installed program)"
sed -i "s/dependency('litefs',/dependency('litefs', static: false,/" meson.build
configure shared
[[ " $(installed shared) " == *" liblitefs.so.0"*" litefs.h "* ]] || fail "with the shared library: $(installed shared)"
echo "passed: parents that ask for more"
