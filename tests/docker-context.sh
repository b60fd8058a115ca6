#!/usr/bin/env bash
# docker-context.sh [--build] DIR: copies the files that `docker build .` would send into DIR, which must be new or empty.
# The files keep their modes and times. With --build it then runs the Dockerfile's RUN commands there, which are release
# builds, and starts the program of each image. Needs no Docker.
set -euo pipefail

fail() { echo "$*" >&2; exit 1; }

build=false
directories=()
for argument in "$@"; do
  if [[ $argument == --build ]]; then build=true; else directories+=("$argument"); fi
done
[[ ${#directories[@]} == 1 && ${directories[0]} != -* ]] || { echo "usage: tests/docker-context.sh [--build] DIR" >&2; exit 2; }
copy=$(realpath --canonicalize-missing "${directories[0]}")
cd -P "$(dirname "$0")/.."

[[ ! -e Dockerfile.dockerignore ]] || fail "Docker reads Dockerfile.dockerignore instead of .dockerignore; remove it"

# Accepts only patterns for which tar and Docker exclude the same files: no wildcards, no exceptions, no `.` or `..`.
name='\.?[A-Za-z0-9_][A-Za-z0-9._-]*'
excludes=()
is_copy_excluded=false
while IFS= read -r pattern || [[ -n $pattern ]]; do
  if [[ -z $pattern || $pattern == '#'* ]]; then
    continue
  elif [[ $pattern =~ ^$name(/$name)*$ ]]; then
    excludes+=(--anchored "--exclude=./$pattern")
    [[ $copy/ != "$PWD/$pattern"/* ]] || is_copy_excluded=true
  elif [[ $pattern =~ ^\*\*/$name$ ]]; then
    excludes+=(--no-anchored "--exclude=${pattern#'**/'}")
  else
    fail ".dockerignore: the pattern '$pattern' is not supported; use a path from the root, or **/NAME"
  fi
done <.dockerignore

[[ $copy/ != "$PWD"/* ]] || $is_copy_excluded || fail "$copy is part of the context; use a directory below target, or elsewhere"
mkdir -p "$copy"
[[ -z $(ls -A "$copy") ]] || fail "$copy is not empty; remove it first"
# The POSIX format keeps fractions of seconds, which Cargo compares. Status 1 means that a file or a directory changed
# while tar read it, which Docker accepts too.
{ tar --create --format posix --no-wildcards "${excludes[@]}" . || [[ $? == 1 ]]; } |
  tar --extract --preserve-permissions --no-same-owner --directory "$copy"
$build || exit 0

cd "$copy"
# The build container does not have these.
unset CARGO_TARGET_DIR RUSTFLAGS
mapfile -t instructions < <(grep -v '^ *#' Dockerfile | sed -e ':join' -e '/\\$/{N;s/\\\n//;b join' -e '}')
workdir='' image='' started=0
for instruction in "${instructions[@]}"; do
  read -r keyword arguments <<<"$instruction"
  case $keyword in
  '' | LABEL | USER) ;;
  FROM) image='' ;;
  WORKDIR) workdir=$arguments ;;
  RUN)
    [[ $arguments != [-\[]* ]] || fail "Dockerfile: only the shell form without flags is supported: $instruction"
    echo "== $instruction"
    sh -c "$arguments" || fail "Dockerfile: this command failed: $instruction"
    ;;
  COPY)
    [[ $arguments != '. .' ]] || continue
    [[ $arguments =~ ^--from=[a-z-]+\ "$workdir"/([^ ]+)\ /$ ]] || fail "Dockerfile: not supported: $instruction"
    image=${BASH_REMATCH[1]}
    [[ -s $image/sbom.cdx.json ]] || fail "Dockerfile: no RUN command has written the image for: $instruction"
    ;;
  ENTRYPOINT)
    [[ -n $image && $arguments =~ ^\[\"(/[^\"]+)\"\]$ ]] || fail "Dockerfile: not supported: $instruction"
    "$image${BASH_REMATCH[1]}" --version || fail "Dockerfile: $image has no program that starts for: $instruction"
    started=$((started + 1))
    ;;
  *) fail "Dockerfile: not supported: $instruction" ;;
  esac
done
[[ $started -gt 0 ]] || fail "Dockerfile: no image has an ENTRYPOINT"
echo "docker-context: $started passed, 0 failed"
