name: Client on macOS and Windows

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      release:
        description: Also test the executables in the artifact "release"
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: macos-15, executable: darwin-arm64 }
          - { runner: macos-15-intel, executable: darwin-amd64 }
          - { runner: windows-2025, executable: windows-amd64.exe }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 22
      - uses: denoland/setup-deno@667a34cdef165d8d2b2e98dde39547c9daac7282 # v2.0.4
        with:
          deno-version: 2.9.6
      - name: Test the sources
        run: >
          deno test -A --no-check cli/platform_test.ts cli/replace_file_test.ts
          cli/ctl/login/contexts_test.ts tests/cli/client_test.ts
      - name: Install the npm package
        run: npm install --global "./$(npm pack --silent)"
      - name: Run its commands through the scripts of npm
        shell: pwsh
        run: |
          $PSNativeCommandUseErrorActionPreference = $true
          batuta ctl version --client
          batutactl context create test https://batuta.example.org
          if ((batuta ctl context list -o name) -ne "test") { exit 1 }
      - if: inputs.release
        uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: dist
      - name: Test the executable of the release
        if: inputs.release
        run: |
          file=$(ls dist/release/batuta-*-${{ matrix.executable }})
          chmod +x "$file"
          BATUTA_TEST_PROGRAM="$GITHUB_WORKSPACE/$file" deno test -A --no-check tests/cli/client_test.ts
          echo "$file" > "dist/${{ matrix.executable }}"
      - name: Mark the executable as tested
        if: inputs.release
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: tested-${{ matrix.executable }}
          path: dist/${{ matrix.executable }}
