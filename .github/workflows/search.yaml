name: Search with fresh seeds

on:
  schedule:
    - cron: "37 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/ci.yaml
    with:
      search: true

  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.6
      - id: list
        run: |
          names=$(deno task -q simulate --list)
          echo "names=$(jq -Rnc '[inputs]' <<<"$names")" >> "$GITHUB_OUTPUT"

  simulate:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.list.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.6
      - name: Simulate for an hour
        shell: bash
        env:
          NAME: ${{ matrix.name }}
        run: deno task simulate "$NAME" --seed random --minutes 60 --keep-going | tee simulation.log
      - name: Show the failed seeds
        if: failure()
        run: |
          # A seed gives the same run only on the same code.
          echo "Check out $GITHUB_SHA, then replay:" >> "$GITHUB_STEP_SUMMARY"
          sed -n 's/.*Replay it with: /- /p' simulation.log | head -n 100 >> "$GITHUB_STEP_SUMMARY"
      - name: Keep the logs of a failure
        if: failure() || cancelled()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: simulation-${{ matrix.name }}-${{ github.run_attempt }}
          path: simulation.log
