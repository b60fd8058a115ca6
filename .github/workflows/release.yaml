# Publishes a version when its tag is pushed. The variable REGISTRY names the registry and the namespace there, such as
# ghcr.io/acme, and the secrets REGISTRY_USER and REGISTRY_TOKEN allow to write to it.
# Only the last job publishes, after CI and the tests of the files themselves.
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
  ci:
    uses: ./.github/workflows/ci.yaml

  programs:
    needs: ci
    strategy:
      matrix:
        include:
        - {runner: ubuntu-24.04, architecture: amd64}
        - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    # The programs need at most the glibc of the system that builds them. Debian 12 has 2.36, older than the runner's.
    container: rust:1.100.1-bookworm
    steps:
    - uses: actions/checkout@v5
    - name: Compare the tag with the version
      run: |
        release/version "$TAG"
        : "${REGISTRY:?set this variable of the repository to HOST/NAMESPACE}"
    - run: rustup toolchain install 1.100.1 --profile minimal && rustup default 1.100.1
    - uses: actions/setup-go@v6
      with: {go-version-file: images/go.mod, cache: false}
    - run: release/dist --programs-only
    - run: release/glibc target/release/ratelimiter target/release/quorate-operator
    - run: images/build
    - uses: actions/upload-artifact@v7
      with: {name: 'programs-${{ matrix.architecture }}', path: target/dist/*.tar.gz, if-no-files-found: error}
    - uses: actions/upload-artifact@v7
      with: {name: 'images-${{ matrix.architecture }}', path: target/images/*.tar, if-no-files-found: error}

  package:
    needs: programs
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v5
    - run: rustup toolchain install 1.100.1 --profile minimal && rustup default 1.100.1
    - uses: actions/setup-go@v6
      with: {go-version-file: images/go.mod, cache: false}
    - uses: actions/setup-node@v6
      with: {node-version: 26}
    - uses: actions/setup-python@v6
      with: {python-version: '3.15'}
    - uses: actions/download-artifact@v8
      with: {pattern: programs-*, merge-multiple: true, path: target/archives}
    - run: release/dist
      env:
        ARCHIVES: target/archives
        REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
    - name: Get a decision through each client
      run: tests/tools.sh tsc && PATH=$PWD/target/tools/bin:$PATH tests/install.sh target/dist
    - uses: actions/upload-artifact@v7
      with: {name: dist, path: target/dist, if-no-files-found: error}

  decide:
    needs: package
    strategy:
      matrix:
        architecture: [amd64, arm64]
        installer: [helm, kubectl]
        include:
        - {runner: ubuntu-24.04, architecture: amd64}
        - {runner: ubuntu-24.04-arm, architecture: arm64}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@v5
    - uses: actions/download-artifact@v8
      with: {name: dist, path: target/dist}
    - uses: actions/download-artifact@v8
      with: {name: 'images-${{ matrix.architecture }}', path: target/images}
    - name: Get a decision from the archive
      run: |
        for archive in target/dist/*-${{ matrix.architecture }}.tar.gz; do tar --extract --file "$archive" --directory target; done
        target/quorate-operator --version
        release/first-decision target/ratelimiter
    - uses: azure/setup-helm@v4
    - uses: helm/kind-action@v1
      with: {cluster_name: kind}
    - name: Load the images
      run: |
        for image in ratelimiter operator; do
          docker load --input "target/images/$image.tar"
          docker tag "quorate/$image:${TAG#v}" "$REGISTRY/$image:${TAG#v}"
          kind load docker-image "$REGISTRY/$image:${TAG#v}"
        done
    - if: matrix.installer == 'helm'
      run: helm install quorate "target/dist/quorate-${TAG#v}.tgz" --namespace quorate-system --create-namespace
    - if: matrix.installer == 'kubectl'
      run: kubectl apply --server-side -f target/dist/install.yaml
    - name: Get a decision from the images, and through the plugin
      run: |
        kubectl wait deployment --all --namespace quorate-system --for condition=Available --timeout 5m
        kubectl apply -f manifests/samples/kubernetes/cluster.yaml
        kubectl wait ratelimitcluster edge --for condition=Ready --timeout 5m
        release/first-decision kubectl port-forward service/edge 20001:8080
        target/kubectl-quorate explain edge first | grep Admitted

  publish:
    needs: decide
    runs-on: ubuntu-24.04
    # The signature names this workflow, by a token that GitHub issues.
    permissions: {contents: write, id-token: write}
    steps:
    - uses: actions/checkout@v5
    - uses: sigstore/cosign-installer@v3
    # Each artifact goes to a directory with its name.
    - uses: actions/download-artifact@v8
      with: {path: target}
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
          for architecture in amd64 arm64; do
            skopeo copy "docker-archive:target/images-$architecture/$image.tar" "docker://$name-$architecture"
          done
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
