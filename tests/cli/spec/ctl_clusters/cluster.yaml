metadata:
  namespace: default
  type: Clusters.omni.sidero.dev
  id: one
spec:
  kubernetesversion: 1.34.1
  talosversion: 1.12.11
