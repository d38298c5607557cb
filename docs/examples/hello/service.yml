name: hello
description: A small static site, with everything below one folder
state_schema_version: 1
state_schema:
  type: object
  required: [root]
  properties:
    root: { type: string }
    pages: { type: array, items: { type: string } }
destiny:
  - { name: page, ref: v1.0.0 }
