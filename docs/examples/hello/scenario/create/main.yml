name: create
description: Makes the site with its front page
create: true
extends: covenant
tasks:
  - include: setup.yml
