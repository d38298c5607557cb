name: converge
description: Applies a changed input or repairs drift; a drift check is its dry run
extends: covenant
tasks:
  - include: setup.yml
