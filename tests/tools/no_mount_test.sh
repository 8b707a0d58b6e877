#!/bin/sh
# The program of a build with -Dfuse=disabled needs no libfuse, says that it has no mount, and has its other commands.
set -eu
litefs=$(realpath "$1")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# expect CODE TEXT WORD...: litefs with these words ends with the code, and prints the text.
expect() {
  code=$1 text=$2
  shift 2
  ended=0
  "$litefs" "$@" > out 2>&1 || ended=$?
  if [ "$ended" = "$code" ] && grep -qF -- "$text" out; then return; fi
  echo "litefs $*: expected exit code $code and '$text', got $ended and:"
  cat out
  exit 1
}

readelf -d "$litefs" > needs
nm "$litefs" >> needs
if grep -E 'libfuse| fuse_[a-z]' needs; then
  echo "it has libfuse"
  exit 1
fi

printf 'fuse: {dir: mnt}\ndata: {dir: data}\nhttp: {addr: "127.0.0.1:0"}\nexit-on-error: false\n' > litefs.yml
sentence="this build of litefs has no mount"
expect 1 "litefs: cannot start: $sentence" mount
[ "$(wc -l < out)" = 1 ]
expect 0 "static lease, and keeps its data" config check
# Its exit code depends on the machine.
"$litefs" doctor > out || true
cat out
grep -q "^fuse  *warning  *$sentence" out
grep -q "^data directory  *ok" out
[ ! -e mnt ] && [ ! -e data ]
