#!/usr/bin/env bash
# Replaces nodes of the previous release by those of this one, under load. With PREVIOUS=0.1.0 it starts from that one.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

previous=$(tests/previous-release.sh)
tests=$(test_program upgrade)
if [[ ${PREVIOUS:-} == 0.1.0 ]]; then
  RELEASE_0_1=$previous/ratelimiter exec "$tests" from_0_1_ "$@"
fi
RELEASE_BEFORE=$previous/ratelimiter exec "$tests" --skip from_0_1_ "$@"
