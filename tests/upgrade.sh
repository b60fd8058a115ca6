#!/usr/bin/env bash
# Replaces nodes of the previous release by those of this one, under load. PREVIOUS=0.1.0, 0.2.0 or 0.3.0 selects
# an older one. A test named from_… needs exactly that release, and one named since_… that release or a later one.
# shellcheck source=common.sh
source "$(dirname "$0")/common.sh"

previous=$(tests/previous-release.sh)
tests=$(test_program upgrade)
export RELEASE_BEFORE=$previous/ratelimiter
case ${PREVIOUS:-} in
0.1.0) exec "$tests" from_0_1_ "$@" ;;
0.2.0) exec "$tests" --skip from_0_1_ --skip from_0_3_ --skip from_0_4_ --skip since_0_ "$@" ;;
0.3.0) exec "$tests" --skip from_0_1_ --skip from_0_2_ --skip from_0_4_ --skip since_0_4_ "$@" ;;
*) exec "$tests" --skip from_0_1_ --skip from_0_2_ --skip from_0_3_ "$@" ;;
esac
