# A cluster "lab" of one control plane, as `batuta lab` creates it.
# Apply it with `batuta ctl apply -f docs/examples/cluster.yaml`.
metadata:
  namespace: default
  type: Clusters.omni.sidero.dev
  id: lab
spec:
  kubernetesversion: 1.34.1
  talosversion: 1.15.0
---
# Every cluster has one set of control planes; sets of workers are as many as are wanted.
metadata:
  namespace: default
  type: MachineSets.omni.sidero.dev
  id: lab-control-planes
  labels:
    omni.sidero.dev/cluster: lab
    omni.sidero.dev/role-controlplane: ""
spec:
  updatestrategy: 1
---
# The ID is the UUID of the machine: here the first one of the lab.
metadata:
  namespace: default
  type: MachineSetNodes.omni.sidero.dev
  id: da201591-b193-433d-a24b-5f76d2aa46ca
  labels:
    omni.sidero.dev/cluster: lab
    omni.sidero.dev/machine-set: lab-control-planes
    omni.sidero.dev/role-controlplane: ""
spec: {}
