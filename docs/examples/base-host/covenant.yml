# What the scenarios "create" and "converge" share.
input:
  admins:
    type: array
    required: true
    min_items: 1
    items:
      type: object
      required: [name, keys]
      properties:
        name: { type: string, pattern: "[a-z][a-z0-9-]*" }
        keys: { type: array, min_items: 1, items: { type: string } }
state_changes:
  - { set: admins, value: "${ input.admins.map(admin, admin.name) }" }
