name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      # Some tests read released commits.
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: ./.github/actions/tools
      - run: .ci/run

  other-systems:
    if: github.event_name != 'schedule'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: actions/setup-node@v7
        with: { node-version: 26, cache: npm }
      - run: npm ci
      - run: npm test

  all:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: ./.github/actions/tools
      - run: sudo apt-get install -y --no-install-recommends buildah prometheus wine wine64 binutils
      - name: Install the validators of deploy/
        run: |
          micromamba create -y -q -p "$RUNNER_TEMP/tools" -c conda-forge \
            actionlint docker-compose etcd kubernetes-client kubernetes-server
          echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"
      - run: npm ci
      # Some specs mount file systems or build an image, which needs root.
      - run: sudo --preserve-env env "PATH=$PATH" HOME=/root npm run test:all -- --shard=${{ matrix.shard }}/4
      - uses: actions/upload-artifact@v4
        with:
          name: shard-${{ matrix.shard }}
          path: reports/all/${{ github.sha }}/*.jsonl

  # Every spec has a result, so this run only checks the evidence tags.
  evidence:
    needs: all
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: ./.github/actions/tools
      - uses: actions/download-artifact@v4
        with: { path: reports/shards }
      - name: Join the results of the shards
        run: |
          mkdir -p "reports/all/$GITHUB_SHA"
          for file in reports/shards/*/*.jsonl; do cat "$file" >>"reports/all/$GITHUB_SHA/${file##*/}"; done
      - run: npm ci
      - run: npm run test:all

  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with: { persist-credentials: false }
      - uses: actions/setup-node@v7
        with: { node-version: 26 }
      - run: npm run check:audit
