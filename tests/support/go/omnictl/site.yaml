kind: Cluster
name: site
labels:
  region: north
annotations:
  contact: on-call
kubernetes:
  version: v1.34.1
talos:
  version: v1.12.11
patches:
  - file: patches/registries.yaml
  - name: kubelet
    inline:
      machine:
        kubelet:
          extraArgs:
            rotate-server-certificates: "true"
---
kind: ControlPlane
machines:
  - da201591-b193-433d-a24b-5f76d2aa46ca
upgradeStrategy:
  type: Rolling
---
kind: Workers
machines:
  - ce271307-2791-406f-a42f-4f4d3695e308
updateStrategy:
  type: Rolling
  rolling:
    maxParallelism: 2
deleteStrategy:
  type: Rolling
  rolling:
    maxParallelism: 1
labels:
  pool: general
---
kind: Workers
name: storage
machineClass:
  name: storage
  size: 1
patches:
  - idOverride: 450-site-storage
    annotations:
      why: the disks are here
    inline:
      machine:
        nodeLabels:
          disks: many
---
kind: Machine
name: da201591-b193-433d-a24b-5f76d2aa46ca
install:
  disk: /dev/vda
patches:
  - name: hostname
    inline:
      apiVersion: v1alpha1
      kind: HostnameConfig
      auto: "off"
      hostname: north-1
---
kind: Machine
name: ce271307-2791-406f-a42f-4f4d3695e308
labels:
  rack: "4"
locked: true
