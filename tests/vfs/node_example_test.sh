#!/bin/sh
# node_example_test.sh EXAMPLE EXTENSION: runs examples/node with vfs/node and the extension.
# npm gets better-sqlite3 into a directory that is removed. Ends with 77 where there is no node or no npm.
set -eu
example=$1
extension=$(readlink -f "$2")
skip() {
  echo "skipped: $*"
  exit 77
}
command -v node > /dev/null || skip "there is no node"
command -v npm > /dev/null || skip "there is no npm"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' INT TERM

cp "$example/package.json" "$example/notes.js" "$scratch"
cd "$scratch"
if ! npm install --no-audit --no-fund --cache "$scratch/cache" > install.log 2>&1; then
  cat install.log
  exit 1
fi
cp -r "$example/../../vfs/node" node_modules/litefs
LITEFS_EXTENSION=${extension%.so} node notes.js
