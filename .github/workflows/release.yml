# A tag vX.Y.Z becomes a draft release, which a maintainer reads and publishes.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  check:
    uses: ./.github/workflows/ci.yml

  pack:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build the static program with Debian's C library, try it, and pack it
        run: >
          docker run --rm --init --volume "$PWD:/source" --workdir /source --env GITHUB_REF_NAME rust:1.100-bookworm bash -ec '
          git config --global --add safe.directory /source;
          bash packaging/static.sh;
          target/static/onefold demo;
          bash packaging/release.sh pack target/out target/static/onefold "$GITHUB_REF_NAME";
          chown -R --reference . target/out'
      - run: bash packaging/release.sh image target/out
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.runner }}
          path: target/out

  publish:
    needs: [check, pack]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
          path: target/out
      - uses: actions/download-artifact@v4
        with:
          name: manual
          path: target/onefold-manual
      - run: tar --create --gzip --directory target --file "target/out/onefold-${GITHUB_REF_NAME#v}-manual.tar.gz" onefold-manual
      - uses: azure/setup-helm@v4
      - run: bash packaging/release.sh finish target/out
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "CHANGELOG.md has the changes and the steps of the upgrade." target/out/*
        env:
          GH_TOKEN: ${{ github.token }}
