# Starting a node in each of the three ways, and talking to it. Sourced by run; not a program.
#   mount  `litefs mount`: applications open the databases on a FUSE mount
#   serve  `litefs serve`: applications open the plain files in the data directory
#   vfs    the key-value service of examples/cpp/kv.cc, with the node inside
# Expects: ways, with a word for each node.
connections=("" "" "")

# Where applications find a node's databases, below the demo's directory. Those of a VFS node are only read there.
files() { if [ "${ways[$1]}" = mount ]; then echo "node$1/mount"; else echo "node$1/data/db"; fi; }

# configure NODE PORT: the other keys come from standard input. Only a mount uses fuse.dir.
configure() {
  mkdir -p "$work/node$1/mount"
  cat > "$work/node$1/litefs.yml" << END
fuse:
  dir: "$work/node$1/mount"
data:
  dir: "$work/node$1/data"
http:
  addr: "127.0.0.1:$2"
security:
  secret-file: "$work/secret"
$(cat)
END
}

launch() {
  local node=$work/node$1
  if [ "${ways[$1]}" = vfs ]; then
    shown "kv node$1/litefs.yml 0"
    : > "$node/serving"
    "$kv" "$node/litefs.yml" 0 > "$node/serving" 2>> "$node/log" < /dev/null &
  else
    shown "litefs ${ways[$1]} -config node$1/litefs.yml"
    "$litefs" "${ways[$1]}" -config "$node/litefs.yml" >> "$node/log" 2>&1 < /dev/null &
  fi
  pids[$1]=$!
  # Or bash reports each kill by itself.
  disown
}

# on NODE COMMAND [ARGUMENT…]: a command of litefs for that node.
on() { timeout "$patience" "$litefs" "$2" -data "$work/node$1/data" "${@:3}"; }

up() { on "$1" status > /dev/null 2>&1 && { [ "${ways[$1]}" != vfs ] || [ -s "$work/node$1/serving" ]; }; }
up_or_ended() { up "$1" || ended "${pids[$1]}"; }

# Whether the node has started. It is not asked twice: during an election it may be up, and then not.
starts() { until_true up_or_ended "$1" && ! ended "${pids[$1]}"; }

await() {
  if ! starts "$1"; then
    show_log "$1" >&2
    die "node$1 does not start"
  fi
  [ "${ways[$1]}" != vfs ] || connect "$1"
}

connect() {
  local fd line
  read -r line < "$work/node$1/serving"
  line=${line%%,*}
  [ -z "${connections[$1]}" ] || exec {connections[$1]}>&-
  exec {fd}<> "/dev/tcp/127.0.0.1/${line##*:}" || die "node$1 does not answer"
  connections[$1]=$fd
}

# ask NODE LINE: what the key-value service answers.
ask() {
  local line
  printf '%s\n' "$2" >&"${connections[$1]}"
  read -r -t "$patience" line <&"${connections[$1]}" && printf '%s\n' "$line"
}
told() {
  shown "node$1> $2"
  told=$(ask "$1" "$2")
  say "$told"
}

# sql NODE [STATEMENT…]: SQLite's own shell on the database that `database` names.
sql() {
  local options=(-cmd '.timeout 10000')
  [ "${ways[$1]}" != vfs ] || options+=(-readonly)
  timeout "$patience" sqlite3 "${options[@]}" "$work/$(files "$1")/$database" "${@:2}"
}

# The table of the key-value service, which SQLite's shell can write as well.
pair_table='CREATE TABLE IF NOT EXISTS pair(key PRIMARY KEY, value NOT NULL) WITHOUT ROWID'
