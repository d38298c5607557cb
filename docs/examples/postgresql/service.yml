name: postgresql
description: A PostgreSQL server with a database for each user, on Debian or Ubuntu
fail_on_exit_code: true
protect_dependents: true
state_schema_version: 1
state_schema:
  type: object
  properties:
    users: { type: array, items: { type: string } }
