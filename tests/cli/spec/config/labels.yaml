machine:
  nodeLabels:
    pool: blue
    zone: "1"
---
apiVersion: v1alpha1
kind: HostnameConfig
hostname: node-1
