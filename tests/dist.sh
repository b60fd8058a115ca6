#!/usr/bin/env bash
# Packages programs that are already built as a release does, checks the files, and installs them with tests/install.sh.
# PROGRAMS is their directory; default: target/debug. Needs binutils, and what that script needs.
# shellcheck disable=SC2329 # `check` calls the cases
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/checks.sh
tests/tools.sh helm python tsc
PATH=$(realpath "${CARGO_TARGET_DIR:-target}")/tools/bin:$PATH
programs=$(realpath "${PROGRAMS:-${CARGO_TARGET_DIR:-target}/debug}")
version=$(release/version)
registry=registry.example:5000/acme
url=https://git.example/acme/quorate
names=(ratelimiter quorate-operator kubectl-quorate)

work=$(mktemp -d)
dist=$work/dist
trap 'rm -rf "$work"' EXIT
cd "$work"
unset PYTHONPATH NODE_PATH ARCHIVES "${!GIT_@}"

# Prints the distinct names of our images in the standard input.
images() { grep -oE '[a-z0-9.:/-]*/(operator|ratelimiter)(:[0-9][0-9a-z.-]*)?("|$)' | tr -d '"' | sort -u; }

release_has_all_files_and_none_of_an_earlier_one() {
  local expected=("${names[@]/%/-$architecture.tar.gz}" "quorate-$version.tgz" "quorate_client-$version-py3-none-any.whl"
    "quorate-client-$version.tgz" "quorate-client-go-$version.tar.gz" install.yaml quorate.yaml SHA256SUMS)
  same "$(find "$dist" -type f -printf '%f\n' | sort)" "$(printf '%s\n' "${expected[@]}" | sort)"
}

checksums_match_and_cover_every_file() {
  cd "$dist"
  sha256sum --check --strict SHA256SUMS
  same "$(cut -c 67- SHA256SUMS | sort)" "$(find . -type f ! -name SHA256SUMS -printf '%f\n' | sort)"
}

archives_contain_a_stripped_program_and_the_licence() {
  local name sections
  for name in "${names[@]}"; do
    same "$(tar --extract --verbose --file "$dist/$name-$architecture.tar.gz")" "LICENSE"$'\n'"$name"
    sections=$(readelf --section-headers --wide "$name")
    [[ $sections != *.symtab* && $sections != *.debug_info* ]] || fail "$name is not stripped"
    [[ $("./$name" --version) == *" $version" ]] || fail "$name does not report version $version"
  done
}

krew_manifest_names_the_archive_of_the_plugin() {
  local archive=kubectl-quorate-$architecture.tar.gz
  same "$(sed -n 's/^ *uri: //p' "$dist/quorate.yaml")" "$url/releases/download/v$version/$archive"
  same "$(sed -n 's/^ *sha256: //p' "$dist/quorate.yaml")  -" "$(sha256sum <"$dist/$archive")"
}

chart_and_its_crd_use_only_images_of_the_registry() {
  same "$(helm template quorate "$dist/quorate-$version.tgz" | images)" \
    "$registry/operator:$version"$'\n'"$registry/ratelimiter"
  # Also what `helm template` does not print, such as the notes.
  tar --extract --file "$dist/quorate-$version.tgz"
  if grep -rE 'quorate/(operator|ratelimiter)\b' quorate; then fail "the chart names an image without the registry"; fi
}

install_yaml_uses_only_images_of_the_registry() {
  same "$(images <"$dist/install.yaml")" "$registry/operator:$version"$'\n'"$registry/ratelimiter"
  diff <(sed "s|$registry/|quorate/|; /^#/d" "$dist/install.yaml") <(sed '/^#/d' "$repository/manifests/install.yaml")
}

tag_must_match_the_version() {
  same "$("$repository/release/version" "v$version")" "$version"
  refused "the tag is" "$repository/release/version" "v$version-rc.1"
  refused "the tag is" "$repository/release/version" "$version"
}

clients_must_match_the_version() {
  local file
  for file in client/python/pyproject.toml client/typescript/package{,-lock}.json client/go/go.mod; do
    rm -rf changed
    cp -R clone changed
    sed -i "s/\"$version\"/\"0.0.1\"/; s|^module .*|&/v9|" "changed/$file"
    refused "in $file is" changed/release/version
  done
}

go_tag_is_pushed_to_the_commit_of_the_release() {
  clone/release/publish-go
  same "$(git -C origin.git rev-parse "client/go/v$version")" "$(git -C clone rev-parse "v$version^{commit}")"
  export GIT_CONFIG_GLOBAL=$work/gitconfig GOMODCACHE=$work/modules GOFLAGS=-modcacherw GOPROXY=direct GOSUMDB=off
  git config --global "url.file://$work/origin.git.insteadOf" https://example.com/quorate
  same "$(go list -m -f '{{.Version}}' example.com/quorate.git/client/go@latest)" "v$version"
}

invalid_settings_are_refused() {
  export DIST=$work/refused PROGRAMS=$work/old
  refused "use HOST/NAMESPACE" env REGISTRY=acme "$repository/release/dist"
  refused "use HOST/NAMESPACE" env REGISTRY=registry.example/Acme "$repository/release/dist"
  refused "nested path" env REGISTRY=docker.io/acme/charts "$repository/release/dist"
  refused "does not exist" env REGISTRY= "$repository/release/dist"
  mkdir old
  printf '#!/bin/sh\necho ratelimiter 0.0.1\n' >old/ratelimiter
  chmod +x old/ratelimiter
  refused "not version $version" env REGISTRY= "$repository/release/dist"
}

programs_need_no_newer_glibc_than_promised() {
  local host
  host=$(getconf GNU_LIBC_VERSION | cut -d ' ' -f 2)
  # Releases are built with 2.36. With a newer one, the linker chooses newer symbols.
  printf '%s\n' "$host" 2.36 | sort -V -C || export GLIBC=$host
  "$repository/release/glibc" ratelimiter quorate-operator
  refused "but 2.9 is promised" env GLIBC=2.9 "$repository/release/glibc" ratelimiter
}

images_are_refused_on_macos() {
  printf '#!/bin/sh\necho Darwin\n' | install -D /dev/stdin macos/uname
  refused "use 'docker build'" env PATH="$work/macos:$PATH" "$repository/images/build"
}

# A repository of its own with a tagged release, so that changes are tested before they are committed.
create_repository() {
  local git=(git -C clone -c user.name=test -c user.email=test@example.com -c commit.gpgSign=false -c tag.gpgSign=false)
  mkdir clone
  (cd "$repository" && cp -R --parents LICENSE Cargo.toml release helm/quorate/Chart.yaml client/{go,python} \
    client/typescript/package{,-lock}.json "$work/clone")
  git init --quiet --bare origin.git
  "${git[@]}" init --quiet
  "${git[@]}" remote add origin "$work/origin.git"
  "${git[@]}" add .
  "${git[@]}" commit --quiet --message test
  "${git[@]}" tag --message test "v$version"
  "${git[@]}" push --quiet origin HEAD --tags
}

architecture=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')

# In two steps, as the release workflow does.
DIST=$work/archives PROGRAMS=$programs REGISTRY='' "$repository/release/dist" --programs-only
mkdir "$dist"
touch "$dist"/quorate-{0.0.1.tgz,client-0.0.1.tgz,client-go-0.0.1.tar.gz}
DIST=$dist ARCHIVES=$work/archives REGISTRY=$registry REPOSITORY_URL=$url "$repository/release/dist"
create_repository

check release_has_all_files_and_none_of_an_earlier_one
check checksums_match_and_cover_every_file
check archives_contain_a_stripped_program_and_the_licence
check krew_manifest_names_the_archive_of_the_plugin
check chart_and_its_crd_use_only_images_of_the_registry
check install_yaml_uses_only_images_of_the_registry
check tag_must_match_the_version
check clients_must_match_the_version
check go_tag_is_pushed_to_the_commit_of_the_release
check invalid_settings_are_refused
check programs_need_no_newer_glibc_than_promised
check images_are_refused_on_macos
summary dist

"$repository/tests/install.sh" "$dist"
