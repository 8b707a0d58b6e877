# shellcheck shell=sh
# Sourced by the tests that build the examples outside the tree. `scratch` is a directory that goes with the test.
unset LD_LIBRARY_PATH # meson sets it, for the build
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# quietly COMMAND…: its output is in $scratch/log, and is shown only if it fails.
quietly() {
  "$@" > "$scratch/log" 2>&1 && return
  cat "$scratch/log" >&2
  fail "failed: $*"
}

# guestbook_replicates TEST_EXAMPLES PROGRAM
guestbook_replicates() {
  quietly env LITEFS_GUESTBOOK="$2" "$1" -tc='the guest book*'
  grep -q ' 1 passed' "$scratch/log" || fail "no test of the guest book has run"
}

# orders_run PROGRAM: examples/cpp/orders.cc passes its test, with one kill.
# shellcheck disable=SC2154  # the calling test sets $source
orders_run() {
  quietly env LITEFS_ORDERS="$(realpath "$1")" LITEFS_KILLS=1 PYTHONPATH="$source/tests" \
    python3 -B "$source/tests/examples/orders_test.py" -k no_confirmed_order
}
