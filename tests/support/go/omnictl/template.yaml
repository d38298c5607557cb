kind: Cluster
name: second
labels:
  purpose: compat
kubernetes:
  version: v1.34.1
talos:
  version: v1.12.11
patches:
  - name: sysctls
    inline:
      machine:
        sysctls:
          net.core.somaxconn: "65535"
---
kind: ControlPlane
machines:
  - ce271307-2791-406f-a42f-4f4d3695e308
---
kind: Workers
machines:
  - f6c54098-d9b0-4161-a3af-ab6aa763269d
patches:
  - name: labels
    inline:
      machine:
        nodeLabels:
          rack: a
