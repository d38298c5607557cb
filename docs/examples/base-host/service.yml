name: base-host
description: A hardened Debian or Ubuntu host whose administrators log in with SSH keys
state_schema_version: 1
state_schema:
  type: object
  properties:
    admins: { type: array, items: { type: string } }
destiny:
  - { name: hardening, ref: v1.0.0 }
