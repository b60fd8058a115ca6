#!/usr/bin/env bash
# fuzz.sh RUNS|SECONDSs [PARSER...]: fuzzes every parser of the node (tests/fuzz/src/parsers.rs), or those named, with this
# number of inputs, or for this number of seconds each (600s). libFuzzer derives the inputs from those in
# tests/fuzz/corpus. `KEEP=1` adds inputs that reached new code to that corpus.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
amount=${1:?the first argument must be a number of inputs or a time in seconds (600s)}
shift

# Only our own crates are instrumented for libFuzzer. Dependencies are built as usual.
export RUSTC_WORKSPACE_WRAPPER="$PWD/tests/fuzz/rustc-with-coverage"
build --bin fuzz --features quorate-fuzz/libfuzzer
unset RUSTC_WORKSPACE_WRAPPER

case $amount in
  *s) limit=(-max_total_time="${amount%s}") ;;
  # A fixed seed, so that each run uses the same inputs.
  *) limit=(-runs="$amount" -seed=1) ;;
esac
parsers=("$@")
if [ ${#parsers[@]} = 0 ]; then
  for folder in tests/fuzz/corpus/*/; do parsers+=("$(basename "$folder")"); done
fi

work=$target/fuzz
mkdir -p "$work"
failed=0
for parser in "${parsers[@]}"; do
  corpus=tests/fuzz/corpus/$parser
  rm -rf "${work:?}/$parser"
  mkdir -p "$work/$parser" "$corpus"
  log=$work/$parser.log
  echo "== fuzzing $parser, $amount"
  if PARSER=$parser "$target/debug/fuzz" "${limit[@]}" -timeout=10 -rss_limit_mb=1024 -print_final_stats=1 -verbosity=1 \
    -artifact_prefix="$work/$parser-" "$work/$parser" "$corpus" >"$log" 2>&1; then
    inputs=$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")
    edges=$(sed -n 's/.* cov: \([0-9]*\) .*/\1/p' "$log" | tail -n 1)
    echo "figure: $parser: $inputs inputs, $edges edges, no failures"
    if [ -n "${KEEP:-}" ]; then
      PARSER=$parser "$target/debug/fuzz" -merge=1 -verbosity=0 "$corpus" "$work/$parser" 2>>"$log"
    fi
  else
    failed=1
    tail -n 40 "$log"
    echo "$parser failed; the input is the artifact above. Reproduce it with: PARSER=$parser $target/debug/fuzz ARTIFACT" >&2
  fi
done
exit "$failed"
