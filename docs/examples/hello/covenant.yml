# What the scenarios "create" and "converge" share.
input:
  root:
    type: string
    required: true
    pattern: "/.+"
    description: An absolute path; nothing outside of it is touched
  title: { type: string, default: Hello, max_length: 80 }
  password: { type: string, secret: true, min_length: 8, vault_scope: "secret/hello/*" }
state_changes:
  - { set: root, value: "${ input.root }" }
  - { add: pages, value: index }
