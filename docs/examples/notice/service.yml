name: notice
description: One text on every host, below a folder with the host's name
state_schema_version: 1
state_schema:
  type: object
  properties:
    root: { type: string }
    text: { type: string }
