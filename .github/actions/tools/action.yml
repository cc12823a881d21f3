name: Tools
description: What .ci/tools expects beside Rust and a C compiler
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, and the container runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: rustup component add clippy rustfmt
      shell: bash
    - uses: actions/setup-go@v5
      with:
        go-version-file: tests/clients/go/go.mod
        cache: false
    - uses: actions/setup-python@v5
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
