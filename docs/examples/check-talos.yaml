# A GitHub workflow that comments on each pull request with what it does to the Talos nodes.
# It needs no secrets. Set BATUTA_URL below to your copy of the executable.
name: Check Talos
on:
  pull_request:
    paths: ["talos/**"]
permissions:
  contents: read
  pull-requests: write
jobs:
  check:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
        with:
          path: new
          persist-credentials: false
      - uses: actions/checkout@v7
        with:
          path: old
          ref: ${{ github.event.pull_request.base.sha }}
          persist-credentials: false
      - name: Install
        env:
          # A fork's pull request gets no repository variables.
          BATUTA_URL: https://downloads.example.org/batuta
        run: |
          mkdir bin
          curl -fsSL -o bin/batuta "$BATUTA_URL"
          curl -fsSL -o bin/talosctl https://github.com/siderolabs/talos/releases/download/v1.12.6/talosctl-linux-amd64
          chmod +x bin/*
          echo "$PWD/bin" >> "$GITHUB_PATH"
      # Use your own generator here. Each run may make up new secrets.
      - name: Render
        run: |
          for side in old new; do
            talosctl gen config prod https://192.0.2.1:6443 --output "rendered/$side" \
              --config-patch "@$side/talos/patch.yaml"
          done
      - name: Check
        env:
          GH_TOKEN: ${{ github.token }}
          PR: ${{ github.event.pull_request.html_url }}
        run: |
          status=0
          batuta check --base rendered/old --config rendered/new -o markdown > comment.md || status=$?
          if [ -s comment.md ]; then
            cat comment.md >> "$GITHUB_STEP_SUMMARY"
            # The token of a fork's pull request may not comment.
            gh pr comment "$PR" --body-file comment.md --edit-last --create-if-none || true
          fi
          exit "$status"
