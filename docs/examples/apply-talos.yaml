# A GitHub workflow that rolls each merged change out to the Talos nodes.
# It needs the secret TALOS_SECRETS (your secrets.yaml), and a runner that reaches ports 50000 and
# 6443 and has batuta and talosctl.
name: Apply Talos
on:
  push:
    branches: [main]
    paths: ["talos/**"]
  workflow_dispatch:
    inputs:
      retry:
        description: Try the same files again after a stop
        type: boolean
permissions:
  contents: read
# A new commit waits for the running rollout.
concurrency:
  group: apply-talos
  cancel-in-progress: false
jobs:
  apply:
    runs-on: self-hosted
    environment: production
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Use your own generator here. The runner empties RUNNER_TEMP after the job.
      - name: Render
        env:
          TALOS_SECRETS: ${{ secrets.TALOS_SECRETS }}
        run: |
          umask 077
          printf '%s\n' "$TALOS_SECRETS" > "$RUNNER_TEMP/secrets.yaml"
          talosctl gen config prod https://192.0.2.1:6443 --force \
            --with-secrets "$RUNNER_TEMP/secrets.yaml" --output "$RUNNER_TEMP/rendered" \
            --talos-version v1.12 --kubernetes-version 1.34.1 \
            --install-image ghcr.io/siderolabs/installer:v1.12.11 \
            --config-patch @talos/patch.yaml
          talosctl --talosconfig "$RUNNER_TEMP/rendered/talosconfig" config endpoint 192.0.2.1
      # With exec, the command itself gets the signal of a canceled job.
      - name: Apply
        env:
          RETRY: ${{ inputs.retry && '--retry' || '' }}
        run: |
          exec batuta apply --talosconfig "$RUNNER_TEMP/rendered/talosconfig" \
            --config "$RUNNER_TEMP/rendered" --yes $RETRY
