name: hardening
description: Hardens a Debian or Ubuntu host, whose administrators then log in with SSH keys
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
