name: Test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: ${{ matrix.stages }}
    strategy:
      fail-fast: false
      matrix:
        stages: # together, these are `.ci/run all`
          - test test-future
          - lint-workflow test-docs dist test-newest
          - test-slow
          - e2e
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # `make e2e` needs Debian's packages, and starts container engines as root. Their stores are in /tmp, which must not be
    # an overlay file system itself. The init process reaps the orphans of the nodes that tests kill.
    container:
      image: python:3.15-bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests of upgrades run the code of earlier releases
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Cache the compiled control plane
        if: matrix.stages == 'e2e'
        uses: actions/cache@v6
        with:
          path: ~/.cache/slimjobs-test-cluster
          key: control-plane-${{ hashFiles('tests/cluster/go/*', 'tests/cluster/helm/*', 'tests/cluster/binary.py') }}
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.stages }}
