# Publishes a version when its tag is pushed. The variable REGISTRY names the registry and the namespace there, and the
# secrets REGISTRY_USER and REGISTRY_TOKEN allow to write to it.
name: Release
on:
  push: {tags: ['v*']}
permissions: {contents: read}

env:
  REGISTRY: ${{ vars.REGISTRY }}
  VERSION: ${{ github.ref_name }}

jobs:
  images:
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, architecture: amd64}
        - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    steps:
    - uses: actions/checkout@v5
    - uses: actions/setup-go@v6
      with: {go-version-file: images/go.mod, cache: false}
    - run: make images
    - name: Push an image for this architecture
      env:
        ARCHITECTURE: ${{ matrix.architecture }}
        USER_AND_TOKEN: ${{ secrets.REGISTRY_USER }}:${{ secrets.REGISTRY_TOKEN }}
      run: |
        for image in ratelimiter operator; do
          skopeo copy --dest-creds "$USER_AND_TOKEN" "docker-archive:target/images/$image.tar" \
            "docker://$REGISTRY/$image:${VERSION#v}-$ARCHITECTURE"
        done
    - name: Build the plugin for kubectl
      run: |
        # Contains the C library, because users may have an older one.
        target=$(rustc --print host-tuple)
        RUSTFLAGS='-C target-feature=+crt-static' \
          cargo build --locked --release --package quorate-kubectl --target "$target"
        tar --create --gzip --file kubectl-quorate-${{ matrix.architecture }}.tar.gz LICENSE \
          --directory "target/$target/release" kubectl-quorate
    - uses: actions/upload-artifact@v5
      with: {name: 'kubectl-quorate-${{ matrix.architecture }}', path: kubectl-quorate-*.tar.gz}

  publish:
    needs: images
    runs-on: ubuntu-24.04
    # The signature names this workflow, by a token that GitHub issues.
    permissions: {contents: write, id-token: write}
    steps:
    - uses: actions/checkout@v5
    - uses: sigstore/cosign-installer@v3
    - name: Log in
      env:
        REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
        REGISTRY_TOKEN: ${{ secrets.REGISTRY_TOKEN }}
      run: |
        docker login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_TOKEN"
        helm registry login --username "$REGISTRY_USER" --password-stdin "${REGISTRY%%/*}" <<<"$REGISTRY_TOKEN"
    - name: Publish and sign the images
      run: |
        for image in ratelimiter operator; do
          name=$REGISTRY/$image:${VERSION#v}
          docker buildx imagetools create --tag "$name" "$name-amd64" "$name-arm64"
          digest=$(docker buildx imagetools inspect "$name" --format '{{.Manifest.Digest}}')
          cosign sign --yes --recursive "$REGISTRY/$image@$digest"
        done
    - name: Publish the chart
      run: |
        helm package helm/quorate --version "${VERSION#v}" --app-version "${VERSION#v}"
        helm push "quorate-${VERSION#v}.tgz" "oci://$REGISTRY/charts"
    - uses: actions/download-artifact@v6
      with: {pattern: kubectl-quorate-*, merge-multiple: true}
    - name: Publish the plugin for kubectl
      env: {GH_TOKEN: '${{ github.token }}'}
      run: |
        releases=${{ github.server_url }}/${{ github.repository }}/releases/download
        kubectl/krew "${VERSION#v}" "$releases/$VERSION" kubectl-quorate-*.tar.gz >quorate.yaml
        gh release create "$VERSION" --generate-notes kubectl-quorate-*.tar.gz quorate.yaml
