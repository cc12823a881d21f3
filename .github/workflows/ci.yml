# .ci/run for every change, and .ci/long every night.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  run:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tools are Debian's. Tests make namespaces and mount file systems.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      # Tests read earlier releases from the history.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: bash .ci/run
      - uses: actions/upload-artifact@v4
        with:
          name: manual
          path: target/manual/site

  # Apart from `run`, since a new advisory should not hold up a change that has nothing to do with it.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    # Most of it is for the builds.
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        step: [demo, torture_sizes, torture_faults, torture_workloads, explore, planted, coverage, released,
          ignored_clients, ignored_jobs, ignored_security, ignored_mounts, ignored_clusters, ignored_models, ignored_others,
          languages, frameworks, relay, zones, kernel, upgrade, packages, console, manual, simulators, properties, fuzz]
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: bash .ci/long ${{ matrix.step }}
