name: Vulnerability scan

on:
  schedule:
    - cron: "43 4 * * *"
  pull_request:
    paths: [deno.lock, .github/workflows/audit.yaml]
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The Go modules are not scanned: they are peers of tests, and no release contains them.
  npm:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.6
      - name: Look up every package of deno.lock in npm's advisories
        run: deno audit
