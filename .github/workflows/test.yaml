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
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # `make e2e` needs Debian's packages, and starts container engines as root. Their stores are in /tmp, which must not be
    # an overlay file system itself. The init process reaps the orphans of the nodes that tests kill.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of upgrades run the code of earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Prepare the container
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          apt-get -qq update
          apt-get -qq install --yes --no-install-recommends python3-venv iproute2
      - name: Run the README's test commands
        run: .ci/run
