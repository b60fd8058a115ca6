#!/usr/bin/env bash
# durations.sh [GROUP…]: runs the tests that depend on the speed of the host, one at a time and with optimized programs.
# Here they fail if something takes longer than documented, and the gateways run with the timeouts of their recipes.
# Other runs only print these durations, because a busy machine makes them longer.
#
# The groups are cluster, doors, redis, python, clients, faults and kubernetes; the default is all. The last two need root.
# A group also fails if its sources have a check that its tests have not reached. Then add the test to `run_tests`.
# shellcheck source=../common.sh
source "$(dirname "$0")/../common.sh"

groups=(cluster doors redis python clients faults kubernetes)
# The directories whose checks each group must reach.
declare -A sources=(
  [cluster]="tests/system/cluster tests/harness"
  [doors]=tests/system/doors
  [redis]=tests/system/redis
  [python]=client/python/tests
  [clients]=tests/clients
  [faults]=tests/system/faults
  [kubernetes]=tests/kubernetes
)

# run_tests GROUP: runs only the tests that have a check.
run_tests() {
  local tests others wanted
  case $1 in
  cluster)
    tests=$(test_program cluster) || return
    "$tests" \
      accounts::failures::nodes_fail_while_a_day_ends \
      commands::status_says_why_a_node_is_not_ready \
      failover::idle_leader_killed \
      failover::leader_killed_under_load \
      gateway_apis::leader_killed_under_load \
      largest_requests::largest_batches_are_decided \
      locks::client_that_disconnects_or_whose_node_is_killed \
      locks::commands_run_one_after_the_other \
      lost_quorum::last_running_node_reports \
      paused_node::node_paused_for_ten_seconds \
      redis::availability::no_leader \
      security::tokens_decide_who_may_do_what \
      windows::window_under_load
    ;;
  doors) tests/doors.sh --include-ignored fail_open::outage_ failover:: shared_quota::leader_killed ;;
  redis) tests/redis.sh ratelimit::leader_and_then_all_nodes_killed ;;
  python)
    tests/python.sh --capture=no \
      tests/test_failures.py::test_slow_answer_does_not_exceed_the_timeout \
      tests/test_lock.py::test_nodes_unreachable_raise_after_the_wait
    ;;
  # With CHECK_DURATIONS, it runs only the load under faults.
  clients) tests/clients.sh ;;
  faults) tests/faults.sh clocks:: partitions::node_ partitions::partially_connected_nodes partitions::leaders_link_is_slow ;;
  kubernetes)
    wanted=(
      install::readme_commands_start_a_cluster
      policies::policy_created_changed_and_deleted
      delete::deleted_cluster_removes_its_objects
      delete::namespace_
      losses::second_operator_takes_over
    )
    tests=$(test_program kubernetes) || return
    # The suite accepts only one word to select scenarios, but any number to skip them.
    mapfile -t others < <("$tests" --list | sed -n 's/: test$//p' | grep -vFf <(printf '%s\n' "${wanted[@]}"))
    NIGHTLY=1 tests/kubernetes/test --exact "${others[@]/#/--skip=}"
    ;;
  esac
}

# checks PATHSPEC…: prints `file:line` of each check in these sources. Code that reads the variable itself counts too: it
# is never recorded as reached, so it fails until it uses one of the functions.
checks() {
  git grep --untracked --no-color --no-column -nE "\b(documented_duration|checks_durations)\(|[\"']CHECK_DURATIONS[\"']" \
    -- "$@" ':!*.md' ':!tests/harness/src/cluster/durations.rs' ':!client/python/tests/durations.py' |
    sed -nE '/^[^:]*:[0-9]+:\s*(\/\/|#)/!s/^([^:]*:[0-9]+):.*/\1/p' | sort
}

# run_group NAME: runs its tests, and verifies that they have reached all of its checks.
run_group() {
  local status=0 directories expected missed
  read -ra directories <<<"${sources[$1]}"
  export REACHED_CHECKS=$target/durations/$1
  : >"$REACHED_CHECKS"
  run_tests "$1" || status=1
  expected=$(checks "${directories[@]}") || { echo "cannot find any check in ${sources[$1]}" >&2 && return 1; }
  missed=$(comm -23 - <(sort -u "$REACHED_CHECKS") <<<"$expected")
  [[ -z $missed ]] || { printf 'no test of the group %s has reached these checks:\n%s\n' "$1" "$missed" >&2 && return 1; }
  return "$status"
}

(($#)) || set -- "${groups[@]}"
for group; do
  [[ -n $group && -v sources[$group] ]] || { echo "$group is not a group; use some of: ${groups[*]}" >&2 && exit 2; }
done

result=0
results=()
read -ra covered <<<"${sources[*]}"
if uncovered=$(checks . "${covered[@]/#/:!}") && [[ -n $uncovered ]]; then
  results+=("FAILED: these checks belong to no group; add one to $0:" "$uncovered")
  result=1
fi

# The programs of a release, so that `make dist` and these tests share one build.
unset PROGRAMS ARCHIVES
DIST=$target/durations release/dist --programs-only
# The tests start RATELIMITER_BIN, and tests/kubernetes/scenarios builds its images from PROGRAMS.
export CHECK_DURATIONS=1 PROGRAMS=$target/release RATELIMITER_BIN=$target/release/ratelimiter
for group; do
  echo "== durations: $group"
  started=$SECONDS verdict=passed
  run_group "$group" || verdict=FAILED result=1
  results+=("$(printf '%-12s%5d s  %s' "$group" $((SECONDS - started)) "$verdict")")
done
printf '%s\n' "== durations: results" "${results[@]}"
exit "$result"
