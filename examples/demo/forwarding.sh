# shellcheck shell=bash disable=SC2154  # the variables are those of tools.sh and nodes.sh
# The demo's write on a replica. Sourced by run; not a program.

has_note() { [ "$(database=notes.db sql "$1" 'SELECT * FROM note' 2> /dev/null)" = "written on node1" ]; }

# show_forwarding NUMBER-OF-THE-STEP
show_forwarding() {
  local i
  step "$1. With 'replica-writes: forward', SQLite's own shell writes on a replica"
  stop_all TERM
  for i in $nodes; do
    rm -rf "$work/node$i/data"
    echo 'replica-writes: forward' >> "$work/node$i/litefs.yml"
    start "$i"
  done
  shown "litefs run -data node1/data -- sqlite3 $(files 1)/notes.db \"CREATE TABLE note AS SELECT 'written on node1'\""
  check "node1 is a replica" until_true grep -qx replica "$work/$(files 1)/.role"
  check "it creates a database, and commits" on 1 run -- sqlite3 -cmd '.timeout 60000' "$work/$(files 1)/notes.db" \
    "CREATE TABLE note AS SELECT 'written on node1'"
  check "it reads its own write at once" has_note 1
  check "so does the primary" has_note 0
}
