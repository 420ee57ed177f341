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
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    # The tests use Debian's packages, and need root to create network and mount namespaces.
    container: &debian
      image: node:26-bookworm
      options: --privileged --init --shm-size=6g
    steps:
      - &checkout
        uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - &prepare
        name: Let root use the checkout, and let tests keep their files in memory
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          mount -o remount,exec /dev/shm
      - &micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run

  release:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    env:
      SHARD: ${{ matrix.shard }}
    container: *debian
    steps:
      - *checkout
      - *prepare
      - *micromamba
      - run: npm ci && npm run release:check -- --shard "$SHARD"

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container: *debian
    steps:
      - *checkout
      - run: npm ci && npm run test:soak -- --minutes 30

  # The result depends on the registry's current state, so this job never runs for a commit.
  dependencies:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: node:26-bookworm
    defaults:
      run:
        # Naming the shell sets pipefail, so that `tee` does not hide a failure.
        shell: bash
    steps:
      - *checkout
      - run: npm ci --no-audit
      - name: Outdated Node.js and runtime packages
        run: npm run release:outdated | tee -a "$GITHUB_STEP_SUMMARY"
      - name: Advisories for runtime packages
        if: ${{ !cancelled() }}
        run: npm audit --omit=dev
      - name: Outdated packages and advisories, including development tools
        if: ${{ !cancelled() }}
        continue-on-error: true
        run: |
          npm outdated || status=$?
          npm audit
          exit "${status:-0}"
