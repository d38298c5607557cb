name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml
    with:
      full: true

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
      - name: Test the executable
        run: |
          BATUTA_TEST_PROGRAM="$(realpath dist/release/batuta-*-linux-amd64)"
          export BATUTA_TEST_PROGRAM
          npx --yes deno@2.9.6 task test tests/install/packaging_test.ts tests/server/permissions_test.ts
      - name: Take the release notes from the changelog
        run: awk '/^## /{n++; next} n == 1' CHANGELOG.md > dist/notes.md
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            dist/release
            dist/notes.md

  client:
    needs: build
    uses: ./.github/workflows/client.yaml
    with:
      release: true

  publish:
    needs: [ci, build, client]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - name: Create a draft release
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
