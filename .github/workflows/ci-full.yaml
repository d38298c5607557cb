name: Full CI

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/shards.yaml

  vm:
    name: Kernel WireGuard and network boot
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The VMs boot Debian's kernel, and network boot needs a network namespace.
    container:
      image: node:22-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - name: Install QEMU and the programs of the VMs
        run: |
          apt-get update
          apt-get install -y --no-install-recommends qemu-system-x86 busybox-static iproute2 \
            wireguard-tools util-linux kmod dnsmasq-base ipxe ipxe-qemu ovmf
      - run: npx --yes deno@2.9.6 task test:vm
