name: base-host
description: A hardened Debian or Ubuntu host whose administrators log in with SSH keys
fail_on_exit_code: true
protect_dependents: true
state_schema_version: 1
state_schema:
  type: object
  properties:
    admins: { type: array, items: { type: string } }
destiny:
  - { name: hardening, ref: v1.0.0 }
