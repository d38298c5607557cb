name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      shard:
        description: Run this shard of a long run, and keep its report
        type: string
        default: ""
      search:
        description: Run the randomized tests with a fresh seed
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests install Debian packages and create namespaces, so they need root on Debian.
    container:
      image: node:22-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests check out earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Cache the tools, the Go programs and the packages
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ~/.cache/batuta
            ~/.cache/deno/npm
            ~/.cache/go-build
            ~/go/pkg/mod
            /tmp/batuta-*
          key: ci-${{ hashFiles('.ci/run', 'deno.lock', 'tests/**/*.go', 'tests/**/*.mod') }}
          restore-keys: ci-
      - run: git config --system --add safe.directory '*'
      - run: .ci/run ${SHARD:+--shard=$SHARD} ${{ inputs.search && '--search' || '' }}
        env:
          SHARD: ${{ inputs.shard }}
      - name: Keep the report of a shard
        if: always() && inputs.shard != ''
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: report-${{ inputs.shard }}
          path: dist/test-reports
          overwrite: true
      - name: Keep the logs of a failure
        if: failure() || cancelled()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ci-logs-${{ inputs.shard }}-${{ github.run_attempt }}
          path: /tmp/ci-logs.*/*.log
