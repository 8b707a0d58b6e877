# shellcheck shell=bash disable=SC2154  # the variables are those of tools.sh and run
# A part of the demo: examples/cpp/orders.cc as three nodes, without any configuration file. Sourced by run.

launch_orders() {
  LITEFS_SECRET=$(cat "$work/orders.secret") LITEFS_WITNESS=$litefs \
    "$orders" "$work/orders$1" 0 "file://$work/orders-backup" "${order_peers[$1]}" "${order_peers[@]}" \
    > "$work/node$1/log" 2>&1 &
  pids[$1]=$!
}

# ask_orders NODE LINE: sets `told`, and succeeds if that begins with OK.
ask_orders() {
  local port socket
  port=$(sed -n 's/^serving on 127.0.0.1://p' "$work/node$1/log")
  told=''
  if [ -z "$port" ] || ! { exec {socket}<> "/dev/tcp/127.0.0.1/$port"; } 2> /dev/null; then return 1; fi
  printf '%s\n' "$2" >&"$socket"
  read -r -t "$patience" told <&"$socket"
  exec {socket}<&-
  [[ $told == OK* ]]
}

# tell_orders LINE: to whichever node takes it, which is the primary.
tell_orders() {
  for primary in $nodes; do
    if [ -n "${pids[$primary]}" ] && ask_orders "$primary" "$1"; then return 0; fi
  done
  return 1
}

has_orders() { ask_orders "$1" LIST && [[ $told == "OK tea "*cake ]]; }

# show_linking NUMBER-OF-THE-STEP
show_linking() {
  local i mistake
  step "$1. A C++ service of a hundred lines links the library, and needs no other process"
  order_peers=()
  "$litefs" secret new "$work/orders.secret" > /dev/null 2>&1
  for i in $nodes; do
    if [ -n "${pids[$i]}" ]; then kill -TERM "${pids[$i]}" 2> /dev/null && wait "${pids[$i]}"; fi
    order_peers+=("127.0.0.1:$(free_port "$i")")
  done
  for i in $nodes; do launch_orders "$i"; done
  check "three nodes elect a primary, which takes an order" until_true tell_orders "ADD tea"
  check "all orders are deleted by mistake" until_true tell_orders CLEAR
  mistake=${told#OK }
  check "the backup has that" until_true "$litefs" backup sync -data "$work/orders$primary"
  { kill -KILL "${pids[$primary]}" && wait "${pids[$primary]}"; } 2> /dev/null
  pids[primary]=''
  check "the primary is killed, and another node takes an order" until_true tell_orders "ADD cake"
  check "the mistake is undone" until_true tell_orders "UNDO $mistake"
  for i in $nodes; do
    [ -n "${pids[$i]}" ] || continue
    check "node$i has both orders" until_true has_orders "$i"
    check "node$i's subscription has told of the new row" until_true grep -q -x '+ cake' "$work/node$i/log"
  done
}
