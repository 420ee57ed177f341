name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests use Debian's packages, and need root to create network and mount namespaces.
    container:
      image: node:20-bookworm
      options: --privileged --init --shm-size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let root use the checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Let tests keep their files in memory
        run: mount -o remount,exec /dev/shm
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Test
        if: github.event_name == 'push' || github.event_name == 'pull_request'
        run: .ci/run
      - name: Test everything
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: npm ci && npm run release:check
