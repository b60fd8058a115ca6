#!/usr/bin/env bash
# Mutation testing of the accounts: cargo-mutants makes one small mistake at a time, and a test must notice it.
# MUTANTS is the size of the sample, and SEED selects it. Mutants that do not compile are replaced by others.
# A mutant that changes nothing goes into tests/equivalent-mutants.txt, with the reason.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"
wanted=${MUTANTS:-100}
seed=${SEED:-1}
work=$target/mutants
files=(--file 'limits/src/**/accounts/**' --file 'limits/src/decide/{accounts,catch_up,denials,late,latest_keys,opening,terms,unknown_keys}.rs'
  --file 'limits/src/tables/statements.rs' --file 'limits/src/tables/statements/**')
slow=(statements::survey:: lag::bill_does_not full_share_refuses_ across_many_changes many_open_reservations events_are_bounded)

tests/tools.sh mutants
# A copy, so that an interrupted run leaves no mutant in the work tree.
rm -rf "$work/source" "$work/results"
mkdir -p "$work/source" "$work/results"
git ls-files -z --cached --others --exclude-standard | tar --create --null --ignore-failed-read --files-from - |
  tar --extract --touch --directory "$work/source"
cd "$work/source"
export CARGO_TARGET_DIR=$work/target CARGO_INCREMENTAL=1 PROPTEST_CASES=16 PROPTEST_MAX_SHRINK_ITERS=0 STEPS=2000
# A mutant may allocate in an endless loop.
ulimit -d $((8 << 20))

# A weakened assertion changes nothing while the code is right.
mutants() { "$cargo" mutants --package quorate-limits "${files[@]}" --exclude-re debug_assert_ "$@"; }

without_position() { sed -E 's/:[0-9]+:[0-9]+:/:/'; }

# The order ignores line numbers, so that an edit leaves most of the sample as it is.
shuffled() {
  python3 -c '
import collections, hashlib, re, sys
seen = collections.Counter()
def rank(line):
    name = re.sub(r":\d+:\d+:", ":", line)
    seen[name] += 1
    return hashlib.sha256(f"{sys.argv[1]} {seen[name]} {name}".encode()).digest()
sys.stdout.writelines(sorted(sys.stdin, key=rank))' "$seed"
}

# try NAME PACKAGE FILTER…: runs these tests with each mutant on standard input. The outcomes are in results/NAME/mutants.out.
try() {
  local output=$work/results/$1 package=$2 status=0
  shift 2
  # cargo-mutants applies `--re` to only some kinds of mutants. With `--iterate` it skips all that are in this file.
  mkdir -p "$output/mutants.out"
  grep --invert-match --fixed-strings --line-regexp --file - "$work/results/all" >"$output/mutants.out/caught.txt" || true
  # Its own baseline would test only the mutated package.
  "$cargo" test --quiet --profile mutants --package "$package" --lib -- "$@"
  mutants --iterate --in-place --baseline skip --timeout 600 --profile mutants --output "$output" --caught \
    --test-package "$package" --cargo-arg --lib -- -- "$@" || status=$?
  # 2 and 3 say that mutants were missed, or hung.
  [[ $status == [023] ]]
}

# Tests that take longer get only the mutants that the others have missed.
try_missed() {
  [[ -s $work/results/missed ]] || return 0
  try "$@" <"$work/results/missed"
  cp "$work/results/$1/mutants.out/missed.txt" "$work/results/missed"
}

mutants --list | shuffled >"$work/results/all"
total=$(wc -l <"$work/results/all")
tried=0
compiled=0
while ((compiled < wanted)); do
  ((tried < total)) || { echo "only $compiled of $total mutants compile; lower MUTANTS" >&2 && exit 1; }
  last=$((tried + wanted - compiled))
  sed -n "$((tried + 1)),${last}p" "$work/results/all" | try "quick-$tried" quorate-limits accounts statements "${slow[@]/#/--skip=}"
  tried=$last
  compiled=$(cat "$work"/results/quick-*/mutants.out/{caught,missed,timeout}.txt | wc -l)
done

cat "$work"/results/quick-*/mutants.out/missed.txt >"$work/results/missed"
try_missed model quorate-model leads_to_the_recorded_states random_histories_with_ random_histories_of_
try_missed slow quorate-limits "${slow[@]}"
missed=$(wc -l <"$work/results/missed")
echo "figure: of $compiled mutants, sampled from $total, the tests catch $((compiled - missed))"
if without_position <"$work/results/missed" | grep --invert-match --fixed-strings --line-regexp --file tests/equivalent-mutants.txt; then
  echo "no test notices these mutants; add a test, or explain in tests/equivalent-mutants.txt why they change nothing" >&2
  exit 1
fi
echo "the other $missed change nothing"
