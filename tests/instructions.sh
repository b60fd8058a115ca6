#!/usr/bin/env bash
# Counts the instructions of a decision in the replicated state: matching, encoding, decoding, applying. Unlike its time,
# their number hardly depends on the machine. Fails if it is over 5 % above the recorded one. Record a new one with:
#   RECORD=1 tests/instructions.sh
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
recorded=tests/instructions.txt

tests/tools.sh instructions
"$cargo" build --locked --release --package quorate-limits --example decide

# count REQUESTS CLIENTS
count() {
  valgrind --tool=callgrind --callgrind-out-file=/dev/null "$target/release/examples/decide" "$@" 2>&1 |
    sed -n 's/^==.*Collected : //p' | grep -x '[0-9]\+' ||
    { echo "valgrind counted no instructions of: $target/release/examples/decide $*" >&2 && return 1; }
}

result=0
lines=()
for clients in 100 20000; do
  # The difference leaves out the start, and the first request of each client.
  many=$(count 60000 "$clients")
  few=$(count 20000 "$clients")
  now=$(((many - few) / 40000))
  ((now > 0)) || { echo "more requests took no more instructions: $few, $many" >&2 && exit 1; }
  lines+=("$clients clients: $now")
  [[ ${RECORD:-} != 1 ]] || continue
  before=$(sed -n "s/^$clients clients: //p" "$recorded" | grep -x '[0-9]\+') ||
    { echo "$recorded has no figure for $clients clients; record one with RECORD=1" >&2 && exit 1; }
  echo "figure: instructions per decision, $clients clients: $now (recorded: $before)"
  if ((now * 100 > before * 105)); then
    echo "a decision takes over 5 % more instructions than recorded in $recorded" >&2
    result=1
  fi
done
[[ ${RECORD:-} != 1 ]] || printf '%s\n' "${lines[@]}" | tee "$recorded"
exit "$result"
