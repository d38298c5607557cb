name: postgresql
description: A PostgreSQL server with a database for each user, on Debian or Ubuntu
state_schema_version: 1
state_schema:
  type: object
  properties:
    users: { type: array, items: { type: string } }
