#!/usr/bin/env bash
# Counts the instructions of a decision in the replicated state: matching, encoding, decoding, applying, and reading its
# limits for the response. limits/examples/decide.rs describes the cases. Unlike the time, the number of instructions hardly
# depends on the machine. Fails if it is over 5 % above the recorded one. Record a new one with:
#   RECORD=1 tests/instructions.sh
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
recorded=tests/instructions.txt

tests/tools.sh instructions
"$cargo" build --locked --release --package quorate-limits --example decide

# count CASE REQUESTS CLIENTS
count() {
  local output
  output=$(valgrind --tool=callgrind --callgrind-out-file=/dev/null "$target/release/examples/decide" "$@" 2>&1) ||
    { echo "$output" >&2 && return 1; }
  sed -n 's/^==.*Collected : //p' <<<"$output" | grep -x '[0-9]\+' ||
    { echo "valgrind counted no instructions of: $target/release/examples/decide $*" >&2 && return 1; }
}

result=0
lines=()
for run in single:100 batch:100 batch:20000 calendar:1000 override:1000 fixed-override:1000 account:1000; do
  kind=${run%:*}
  clients=${run#*:}
  name="$kind, $clients clients"
  # The difference leaves out the start, and the first request of each client.
  many=$(count "$kind" 40000 "$clients")
  few=$(count "$kind" 20000 "$clients")
  now=$(((many - few) / 20000))
  ((now > 0)) || { echo "more requests took no more instructions: $few, $many" >&2 && exit 1; }
  lines+=("$name: $now")
  [[ ${RECORD:-} != 1 ]] || continue
  before=$(sed -n "s/^$name: //p" "$recorded" | grep -x '[0-9]\+') ||
    { echo "$recorded has no figure for $name; record one with RECORD=1" >&2 && exit 1; }
  echo "figure: instructions per decision, $name: $now (recorded: $before)"
  if ((now * 100 > before * 105)); then
    echo "a decision ($name) takes over 5 % more instructions than recorded in $recorded" >&2
    result=1
  fi
done
[[ ${RECORD:-} != 1 ]] || printf '%s\n' "${lines[@]}" | tee "$recorded"
exit "$result"
