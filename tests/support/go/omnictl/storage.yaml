metadata:
  namespace: default
  type: MachineClasses.omni.sidero.dev
  id: storage
spec:
  matchlabels:
    - purpose = storage
---
metadata:
  namespace: default
  type: MachineLabels.omni.sidero.dev
  id: f6c54098-d9b0-4161-a3af-ab6aa763269d
  labels:
    purpose: storage
spec: {}
