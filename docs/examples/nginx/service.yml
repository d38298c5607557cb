name: nginx
description: A static site behind nginx with TLS, on Debian or Ubuntu
state_schema_version: 1
state_schema:
  type: object
  properties:
    domain: { type: string }
