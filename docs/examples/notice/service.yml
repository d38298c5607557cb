name: notice
description: One text on every host, below a folder with the host's name
fail_on_exit_code: true
protect_dependents: true
state_schema_version: 1
state_schema:
  type: object
  properties:
    root: { type: string }
    text: { type: string }
