name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # The images take their C library from this system.
    container: node:22-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - uses: azure/setup-helm@v4
      - name: Install the tools and the current C libraries
        run: |
          apt-get update
          apt-get install -y --no-install-recommends rpm libc6 libgcc-s1 libsodium23 \
            libc6-arm64-cross libgcc-s1-arm64-cross
      - run: >
          npx --yes deno@2.9.6 task release --out dist/release --way compile
          --source-url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/tree/$GITHUB_REF_NAME"
      - name: Take the release notes from the changelog
        run: awk '/^## /{n++; next} n == 1' CHANGELOG.md > dist/notes.md
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            dist/release
            dist/notes.md

  ci:
    needs: build
    uses: ./.github/workflows/ci.yaml
    with:
      full: true
      release: true

  arm64:
    needs: build
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: 2.9.6
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: dist
      - name: Test the executable of the release
        run: |
          file="$GITHUB_WORKSPACE/dist/release/batuta-${GITHUB_REF_NAME#v}-linux-arm64"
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
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      # To sign the provenance with the workflow's identity, and to store it.
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: cd release && sha256sum --check SHA256SUMS
      - name: Attest the provenance of every file
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: release/*
      - name: Create a draft release
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
