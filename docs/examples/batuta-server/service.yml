name: batuta-server
description: A Batuta server behind nginx, on a hardened Debian host with a firewall
state_schema_version: 1
state_schema:
  type: object
  properties:
    domain: { type: string }
    package: { type: string }
destiny:
  - { name: hardening, ref: v1.0.0 }
