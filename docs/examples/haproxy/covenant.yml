# What the scenarios "create" and "converge" share.
input:
  release:
    type: string
    required: true
    pattern: "[a-z0-9][a-z0-9.-]*"
    description: A folder of files/releases
state_changes:
  - { set: release, value: "${ input.release }" }
