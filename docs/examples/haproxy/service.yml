name: haproxy
description: A site on nginx back ends behind HAProxy, with rolling updates, on Debian or Ubuntu
fail_on_exit_code: true
protect_dependents: true
state_schema_version: 1
state_schema:
  type: object
  properties:
    release: { type: string }
