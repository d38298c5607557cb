name: haproxy
description: A site on nginx back ends behind HAProxy, with rolling updates, on Debian or Ubuntu
state_schema_version: 1
state_schema:
  type: object
  properties:
    release: { type: string }
