name: create
create: true
extends: covenant
tasks:
  - include: setup.yml
