name: Release

on:
  push:
    tags: ["v*"]
  # These runs are rehearsals: they skip only the attestation and the draft.
  schedule:
    - cron: "11 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/shards.yaml

  build:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The images take their C library from this system.
    container:
      image: node:22-bookworm
      # The test of the image creates namespaces.
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
      - name: Install the tools and the current C libraries
        run: |
          apt-get update
          apt-get install -y --no-install-recommends rpm libc6 libgcc-s1 libsodium23 \
            libc6-arm64-cross libgcc-s1-arm64-cross jq umoci iproute2
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: report-*
          merge-multiple: true
          path: dist/test-reports
      - run: >
          npx --yes deno@2.9.6 task release:rehearse --out dist
          --source-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/tree/$GITHUB_SHA"
          ${{ github.event_name == 'push' && '--tag "$GITHUB_REF_NAME"' || '' }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: |
            dist/release
            dist/notes.md

  arm64:
    needs: build
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.6
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: dist
      - name: Test the executable of the release
        run: |
          file=$(ls "$GITHUB_WORKSPACE"/dist/release/batuta-*-linux-arm64)
          chmod +x "$file"
          BATUTA_TEST_PROGRAM="$file" deno task test tests/install/packaging_test.ts \
            tests/server/permissions_test.ts tests/cli/client_test.ts

  client:
    needs: build
    uses: ./.github/workflows/client.yaml
    with:
      release: true

  audit:
    uses: ./.github/workflows/audit.yaml

  publish:
    needs: [build, ci, arm64, client, audit]
    # A failure on macOS or Windows leaves out only that executable.
    if: >-
      !cancelled() && needs.ci.result == 'success' && needs.arm64.result == 'success' &&
      needs.audit.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      # To sign the provenance with the workflow's identity, and to store it.
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: tested-*
          merge-multiple: true
          path: tested
      - name: Leave out the clients that have not passed their tests
        run: |
          for system in darwin-amd64 darwin-arm64 windows-amd64.exe; do
            if [ -e "tested/$system" ]; then continue; fi
            rm -f release/batuta-*-"$system"
            sed -i "/-$system$/d" release/SHA256SUMS
            printf '\nThis release has no executable for %s.\n' "${system%.exe}" | tee -a notes.md
          done
      - run: cd release && sha256sum --check SHA256SUMS
      - name: Attest the provenance of every file
        if: github.event_name == 'push'
        uses: actions/attest-build-provenance@96278af6caaf10aea03fd8d33a09a777ca52d62f # v3.2.0
        with:
          subject-path: release/*
      - name: Create a draft release
        if: github.event_name == 'push'
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
