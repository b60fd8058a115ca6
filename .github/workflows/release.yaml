# Publishes a version when its tag is pushed. The variable REGISTRY names the registry and the namespace there, such as
# ghcr.io/acme, and the secrets REGISTRY_USER and REGISTRY_TOKEN allow to write to it.
name: Release
on:
  push: {tags: ['v*']}
permissions: {contents: read}

env:
  REGISTRY: ${{ vars.REGISTRY }}
  TAG: ${{ github.ref_name }}
defaults:
  run: {shell: bash}

jobs:
  programs:
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, architecture: amd64}
        - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    # The programs need at most the glibc of the system that builds them. Debian 12 has 2.36, older than the runner's.
    container: rust:1.95.0-bookworm
    steps:
    - uses: actions/checkout@v5
    - name: Compare the tag with the version
      run: |
        release/version "$TAG"
        : "${REGISTRY:?set this variable of the repository to HOST/NAMESPACE}"
    - name: Install Rust and skopeo
      run: |
        rustup toolchain install 1.95.0 --profile minimal --component clippy,rustfmt
        rustup default 1.95.0
        apt-get update
        apt-get install --yes --no-install-recommends skopeo
    - uses: actions/setup-go@v6
      with: {go-version-file: images/go.mod, cache: false}
    - run: release/dist --programs-only
    - run: images/build
    - name: Push an image for this architecture
      env:
        ARCHITECTURE: ${{ matrix.architecture }}
        USER_AND_TOKEN: ${{ secrets.REGISTRY_USER }}:${{ secrets.REGISTRY_TOKEN }}
      run: |
        for image in ratelimiter operator; do
          skopeo copy --dest-creds "$USER_AND_TOKEN" "docker-archive:target/images/$image.tar" \
            "docker://$REGISTRY/$image:${TAG#v}-$ARCHITECTURE"
        done
    - uses: actions/upload-artifact@v7
      with: {name: 'programs-${{ matrix.architecture }}', path: target/dist/*.tar.gz, if-no-files-found: error}

  publish:
    needs: programs
    runs-on: ubuntu-24.04
    # The signature names this workflow, by a token that GitHub issues.
    permissions: {contents: write, id-token: write}
    steps:
    - uses: actions/checkout@v5
    - uses: sigstore/cosign-installer@v3
    # The oldest version that the TypeScript client supports.
    - uses: actions/setup-node@v6
      with: {node-version: 20}
    - uses: actions/download-artifact@v8
      with: {pattern: programs-*, merge-multiple: true, path: target/archives}
    - run: release/dist
      env:
        ARCHIVES: target/archives
        REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
    - name: Log in
      env:
        REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
        REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
      run: |
        host=${REGISTRY%%/*}
        docker login --username "$REGISTRY_USER" --password-stdin "$host" <<<"$REGISTRY_TOKEN"
        helm registry login --username "$REGISTRY_USER" --password-stdin "${host/#docker.io/registry-1.docker.io}" \
          <<<"$REGISTRY_TOKEN"
    - name: Publish and sign the images
      run: |
        for image in ratelimiter operator; do
          name=$REGISTRY/$image:${TAG#v}
          docker buildx imagetools create --tag "$name" "$name-amd64" "$name-arm64"
          digest=$(docker buildx imagetools inspect "$name" --format '{{json .Manifest}}' | jq --raw-output .digest)
          cosign sign --yes --recursive "$REGISTRY/$image@$digest"
        done
    - name: Publish and sign the chart
      run: |
        chart=$(release/publish-chart "target/dist/quorate-${TAG#v}.tgz")
        cosign sign --yes "$chart"
    - name: Sign the checksums, and publish all files
      env: {GH_TOKEN: '${{ github.token }}'}
      run: |
        cosign sign-blob --yes --bundle target/dist/SHA256SUMS.bundle target/dist/SHA256SUMS
        gh release create "$TAG" --verify-tag --generate-notes \
          --notes "The images and the chart are in \`$REGISTRY\`." target/dist/*
    - name: Publish the Go client
      run: release/publish-go
