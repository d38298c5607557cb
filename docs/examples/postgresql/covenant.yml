# What the scenarios "create" and "converge" share.
input:
  version: {
    type: integer,
    default: 15,
    min: 15,
    description: A version that the host's repositories offer,
  }
  clients: { type: string, required: true, format: cidr, description: The network that may connect }
  users:
    type: array
    required: true
    items:
      type: object
      required: [name, password]
      properties:
        name: { type: string, pattern: "[a-z][a-z0-9_]*" }
        password: { type: string, secret: true, min_length: 12, vault_scope: "secret/postgresql/*" }
state_changes:
  - { set: users, value: "${ input.users.map(user, user.name) }" }
