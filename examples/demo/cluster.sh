# The demo's first part: one cluster with a node of each kind, and ordinary SQLite applications. Sourced by run.
database=project.fossil
ports=("" "" "")

position() { on "$1" position "$database" 2> /dev/null; }
content() { sql "$1" .sha3sum; }

equal_positions() {
  local first i
  first=$(position $primary)
  [ -n "$first" ] || return 1
  for i in $nodes; do [ "$(position "$i")" = "$first" ] || return 1; done
}

configure_static() {
  local candidate=false
  [ "$1" = $primary ] && candidate=true
  configure "$1" "${ports[$1]}" << END
lease:
  type: "static"
  hostname: "node$1"
  advertise-url: "http://127.0.0.1:${ports[$primary]}"
  candidate: $candidate
END
}

# A line a node: where it is, and what an application reads there.
show_nodes() {
  local i
  printf '  %-6s %-6s %-34s %8s %8s\n' node way position events visits
  for i in $nodes; do
    printf '  %-6s %-6s %-34s %8s %8s\n' "node$i" "${ways[$i]}" "$(position "$i")" \
      "$(sql "$i" 'SELECT count(*) FROM event')" "$(sql "$i" 'SELECT count(*) FROM visit')"
  done
}

# --- The data: this project's own history ----------------------------------------------------------------------

import_history() {
  # As root in somebody else's clone git wants to be told that this is meant.
  git -c "safe.directory=*" -C "$top" fast-export --max-count=100 HEAD 2> "$work/git.log" |
    fossil import --git "$work/$database" > "$work/fossil.log" 2>&1
}

# Without history (an unpacked archive): the tree as it is, one check-in a directory.
import_tree() {
  local entry
  rm -f "$work/$database"
  fossil init "$work/$database" > /dev/null || return 1
  mkdir "$work/tree"
  (
    cd "$work/tree" && fossil open --nosync "$work/$database" > /dev/null || exit 1
    for entry in lib fuse tests examples vfs; do
      [ -d "$top/$entry" ] || continue
      cp -r "$top/$entry" . && fossil add --force "$entry" > /dev/null &&
        fossil commit --no-warnings -m "Add $entry" > /dev/null || exit 1
    done
    fossil close --force > /dev/null
  )
}

step "1. Three nodes start on loopback, as user $(id -un): node0 is the primary, node1 and node2 are replicas"
shown "litefs secret new secret    # nodes that share it speak TLS, and let nobody else in"
"$litefs" secret new "$work/secret" > /dev/null || die "no secret can be made"
for i in $nodes; do ports[$i]=$(free_port "$i"); done
for i in $nodes; do configure_static "$i"; done
launch 0
if [ "${ways[0]}" = mount ] && ! starts 0; then
  ended "${pids[0]}" || die "node0 does not start"
  say "No mount here, so node0 uses litefs serve. The reason: $(tail -1 "$work/node0/log")"
  ways[0]=serve
  launch 0
fi
await 0
for i in 1 2; do start "$i"; done
declare -A about=([mount]="applications open the databases on a FUSE mount"
  [serve]="applications open plain files, with no mount and no privilege"
  [vfs]="the node runs inside an application, a key-value service")
for i in $nodes; do say "$(printf 'node%s  %-5s  %s' "$i" "${ways[$i]}" "${about[${ways[$i]}]}")"; done
shown "cat $(files 1)/.primary"
until_true test -s "$work/$(files 1)/.primary"
told=$(cat "$work/$(files 1)/.primary")
say "$told"
check "node1 names the primary" [ "$told" = node0 ]

step "2. A real database is loaded on the primary: this project's last commits, as fossil keeps it"
if import_history && [ "$(sqlite3 "$work/$database" 'SELECT count(*) > 0 FROM event' 2> /dev/null)" = 1 ]; then
  shown "git fast-export --max-count=100 HEAD | fossil import --git $database"
else
  import_tree || die "fossil cannot import this project"
  shown "fossil init $database; fossil commit …"
fi
say "$(stat -c %s "$work/$database") bytes, $(sqlite3 "$work/$database" 'SELECT count(*) FROM blob') artifacts," \
  "$(sqlite3 "$work/$database" 'SELECT count(*) FROM event') events"
shown "sqlite3 $(files 0)/$database '.restore $database' 'PRAGMA journal_mode=WAL'"
sql $primary ".restore $work/$database" || die "cannot load the database"
journal=$(sql $primary 'PRAGMA journal_mode=WAL')
sql $primary 'CREATE TABLE visit(id INTEGER PRIMARY KEY, page, at DEFAULT CURRENT_TIMESTAMP)'
check "the database is on the primary, in WAL" [ "$journal" = wal ]
check "it arrived on both replicas" until_true equal_positions
show_nodes

step "3. A live workload on the primary: small transactions by sqlite3, wiki edits by fossil"
visits() {
  local i
  for ((i = 1; i <= $1; i++)); do
    echo "INSERT INTO visit(page) VALUES('page $i of ' || hex(randomblob(20)));"
  done
}
visits 1000 > "$work/visits.sql"
began=$(milliseconds)
for i in 1 2 3 4 5; do
  sql $primary < "$work/visits.sql" &
  workload=$!
  show_nodes
  wait "$workload" || say "the workload failed"
  workload=
  echo "Revision $i, written by an unmodified fossil." |
    timeout "$patience" fossil wiki create "Demo page $i" -R "$work/$(files 0)/$database" > "$work/fossil.log" 2>&1 ||
    say "fossil: $(tail -1 "$work/fossil.log")"
done
say "5,000 transactions and 5 wiki edits in $(($(milliseconds) - began)) ms"
check "5,000 small transactions were committed" [ "$(sql $primary 'SELECT count(*) FROM visit')" = 5000 ]
began=$(milliseconds)
check "the replicas have applied all of them" until_true equal_positions
say "$(($(milliseconds) - began)) ms after they were counted"
show_nodes
edits="SELECT count(*) FROM event WHERE type = 'w'"
shown "sqlite3 $(files 1)/$database \"$edits\""
check "fossil's wiki edits are on the replica" [ "$(sql 1 "$edits")" = 5 ]
database=kv.db
greet="REPLACE INTO pair VALUES('greeting', 'hello from node0')"
shown "sqlite3 $(files 0)/$database \"$greet\""
sql $primary 'PRAGMA journal_mode=WAL' "$pair_table" "$greet" > /dev/null
until_true equal_positions
told 2 "GET greeting"
check "the service reads through the VFS what sqlite3 wrote" [ "$told" = "VALUE hello from node0" ]

step "4. Replicas refuse writes"
shown "sqlite3 $(files 1)/$database 'DELETE FROM pair'"
if refusal=$(sql 1 '.timeout 100' 'DELETE FROM pair' 2>&1); then refused=no; else refused=yes; fi
say "$refusal"
check "node1 refused the write" [ $refused = yes ]
told 2 "SET greeting hello from node2"
check "node2 refused it, with the primary's name" [ "$told" = "MOVED node0" ]
check "and nothing changed" [ "$(content 1) $(content 2)" = "$(content 0) $(content 0)" ]
database=project.fossil

step "5. A replica is killed; the primary goes on; the replica comes back and catches up"
shown "kill -9 ${pids[1]}    # node1"
kill -KILL "${pids[1]}"
until_true ended "${pids[1]}"
sql $primary < "$work/visits.sql" || say "the workload failed"
say "1,000 transactions later:"
say "node0  $(position $primary)"
say "node1  (dead)"
say "node2  $(position 2)"
check "the dead node's plain files can still be read" [ "$(sql 1 'SELECT count(*) FROM visit')" = 5000 ]
began=$(milliseconds)
start 1
check "node1 came back and caught up" until_true equal_positions
say "$(($(milliseconds) - began)) ms from its start to equal positions"
show_nodes

step "6. Equal to the last bit"
shown "sqlite3 $database .sha3sum 'PRAGMA integrity_check'    # on each node"
reference=$(content $primary)
[ -n "$reference" ] || reference=unreadable
for i in $nodes; do
  say "node$i  $(content "$i")"
  check "node$i holds the primary's content" [ "$(content "$i")" = "$reference" ]
  check "node$i passes integrity_check" [ "$(sql "$i" 'PRAGMA integrity_check')" = ok ]
done
check "all positions and page checksums are equal" equal_positions

step "7. A database in SQLite's default journal mode, DELETE, goes in by import and comes out by export"
sqlite3 "$work/ledger.db" 'CREATE TABLE entry(id INTEGER PRIMARY KEY, what); INSERT INTO entry(what) VALUES(1), (2)'
shown "litefs import -data node0/data ledger.db ledger.db"
say "$(on 0 import "$work/ledger.db" ledger.db 2>&1)"
database=ledger.db
check "it is on all nodes" until_true equal_positions
shown "litefs import -data node1/data ledger.db ledger.db    # on a replica"
if refusal=$(on 1 import "$work/ledger.db" ledger.db 2>&1); then refused=no; else refused=yes; fi
say "$refusal"
check "a replica refuses an import" [ $refused = yes ]
entries() {
  local i
  for ((i = 1; i <= $1; i++)); do echo "INSERT INTO entry(what) VALUES('entry $i');"; done
}
began=$(milliseconds)
entries 300 | sql $primary || say "the workload failed"
say "300 transactions in $(($(milliseconds) - began)) ms"
check "the replicas have applied them" until_true equal_positions
shown "sqlite3 ledger.db 'PRAGMA journal_mode' 'SELECT count(*) FROM entry'    # on each node"
for i in $nodes; do
  say "node$i  $(position "$i")  $(sql "$i" 'PRAGMA journal_mode')  $(sql "$i" 'SELECT count(*) FROM entry')"
done
check "the replicas have the rows" \
  [ "$(sql 1 'SELECT count(*) FROM entry') $(sql 2 'SELECT count(*) FROM entry')" = "302 302" ]
if [ "${ways[0]}" = mount ]; then
  check "a mount keeps the journal mode" [ "$(sql 0 'PRAGMA journal_mode')" = delete ]
else
  check "litefs serve has switched the database to WAL mode" [ "$(sql 0 'PRAGMA journal_mode')" = wal ]
fi
url=http://127.0.0.1:${ports[2]}
export_by_url() { timeout "$patience" "$litefs" export -url "$url" ledger.db "$work/copy.db" 2>&1; }
shown "litefs export -url $url ledger.db copy.db    # as a stranger"
refusal=$(export_by_url)
say "$refusal"
check "a stranger gets no export" grep -q 'needs a token' <<< "$refusal"
shown "LITEFS_TOKEN=\$(litefs token new -config node0/litefs.yml -role read) litefs export -url $url ledger.db copy.db"
token=$("$litefs" token new -config "$work/node0/litefs.yml" -role read 2> /dev/null)
say "$(LITEFS_TOKEN=$token export_by_url)"
check "a replica's export is the primary's content" \
  [ "$(sqlite3 "$work/copy.db" .sha3sum)" = "$(content $primary)" ]

step "8. Any kind of node can be the primary"
database=kv.db
promote() {
  shown "litefs promote -data node$1/data"
  say "$(on "$1" promote 2>&1)"
  primary=$1
}
promote 1
greet="REPLACE INTO pair VALUES('greeting', 'hello from node1')"
shown "sqlite3 $(files 1)/$database \"$greet\""
sql 1 "$greet"
until_true equal_positions
told 2 "GET greeting"
check "a write to node1's plain file reaches the VFS" [ "$told" = "VALUE hello from node1" ]
promote 2
told 2 "SET greeting hello from node2"
until_true equal_positions
shown "sqlite3 $(files 0)/$database 'SELECT value FROM pair'"
say "$(sql 0 'SELECT value FROM pair')"
check "a write through the VFS reaches the other nodes" \
  [ "$(sql 0 'SELECT value FROM pair'), $(sql 1 'SELECT value FROM pair')" = "hello from node2, hello from node2" ]
