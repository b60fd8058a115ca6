# Sourced by tests that are written in Bash: runs and counts their cases, and reads commands from the documentation.
# shellcheck shell=bash
repository=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")
passed=0 failed=0

# check FUNCTION [ARGUMENT…]: runs it until its first failing command. In a condition, Bash would ignore `set -e`.
check() {
  local log status
  log=$(mktemp)
  set +e
  (set -e; "$@") >"$log" 2>&1 </dev/null
  status=$?
  set -e
  if [[ $status == 0 ]]; then
    passed=$((passed + 1))
    echo "ok      $*"
  else
    failed=$((failed + 1))
    echo "FAILED  $*"
    sed 's/^/        /' "$log"
  fi
  rm "$log"
}

# summary NAME: prints the counts, and fails if a case has failed or none has run.
summary() {
  echo "$1: $passed passed, $failed failed"
  ((passed > 0 && failed == 0))
}

fail() { echo "$*" >&2; exit 1; }

# same ACTUAL EXPECTED
same() { [[ $1 == "$2" ]] || fail "expected:"$'\n'"$2"$'\n'"found:"$'\n'"$1"; }

# prints TEXT COMMAND…: the command succeeds, and its output contains the text.
prints() {
  local output
  output=$("${@:2}") || fail "failed: ${*:2}"
  [[ $output == *"$1"* ]] || fail "expected '$1' in: $output"
}

# refused MESSAGE COMMAND…
refused() {
  local output
  if output=$("${@:2}" 2>&1); then fail "accepted: ${*:2}"; fi
  [[ $output == *"$1"* ]] || fail "expected '$1' in: $output"
}

# eventually COMMAND…: waits up to two minutes for a condition.
eventually() {
  local output deadline=$((SECONDS + 120))
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "timed out: $*: $output"
    sleep 0.2
  done
}

# code_block PAGE TEXT: prints the block of code that contains the text. The page must have exactly one.
code_block() {
  awk -v RS='```' -v text="$2" '
    NR % 2 == 0 && index($0, text) { sub(/^[a-z]*\n/, ""); block = $0; found++ }
    END { if (found != 1) exit 1; printf "%s", block }
  ' "$repository/$1" || fail "$1 must have exactly one block with '$2'"
}
